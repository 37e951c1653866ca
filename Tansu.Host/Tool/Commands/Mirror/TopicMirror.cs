using System.IO.Enumeration;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Host.CommandLine;
using Tansu.Host.Configs;

namespace Tansu.Host.Commands.Mirror;

/// <summary>Chooses topics, creates them at the target, and gives them their partitions and configurations.</summary>
internal sealed class TopicMirror(MirrorSide source, MirrorSide target, MirrorTask task, CommandOutput output)
{
    /// <summary>
    /// Configurations that decide which records stay. Even the source's defaults of these are copied.
    /// </summary>
    private static readonly string[] Essential =
        ["cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms", "max.message.bytes", "message.timestamp.type"];

    /// <summary>Patterns of configurations that depend on the brokers and disks of a cluster.</summary>
    private static readonly string[] Local = ["*.replicas", "remote.*", "local.retention.*"];

    private List<MirroredTopic> _topics = [];

    /// <summary>The partitions of the topics that have not failed, in order.</summary>
    public List<MirroredPartition> Partitions => [.. _topics.Where(topic => !topic.HasFailed).SelectMany(topic => topic.Partitions)];

    /// <summary>The names of the topics that have failed.</summary>
    public HashSet<string> Failed => [.. _topics.Where(topic => topic.HasFailed).Select(topic => topic.Name)];

    /// <summary>Finds new topics and partitions at the source, and creates missing topics at the target.</summary>
    public async Task DiscoverAsync()
    {
        var (from, to) = (await source.MetadataAsync(null), await target.MetadataAsync(null));
        if (from.ClusterId == to.ClusterId && from.Nodes.Values.Any(to.Nodes.Values.Contains))
        {
            throw new KafkaClientException("source and target are the same cluster, or advertise the same address", isRetriable: false);
        }

        Choose(from);
        await ForEachAsync(async topic =>
        {
            if (topic.Configs.Length == 0)
            {
                topic.Configs = await source.Admin.DescribeConfigsAsync(ConfigResourceType.Topic, topic.Name, CancellationToken.None);
            }

            if (to.Topics.TryGetValue(topic.TargetName, out var existing))
            {
                Extend(topic, existing.Partitions.Length);
                return;
            }

            topic.TargetConfigs = null;
            var created = await target.Admin.CreateTopicsAsync(
                [new() { Name = topic.TargetName, NumPartitions = topic.PartitionCount, ReplicationFactor = -1 }], CancellationToken.None);
            Require(created[0], doneByAnother: ErrorCode.TopicAlreadyExists);
            Extend(topic, topic.PartitionCount);
        });
    }

    /// <summary>Copies configurations, and adds partitions. A topic with records of its own stays as it is.</summary>
    public Task AdjustAsync() => ForEachAsync(async topic =>
    {
        var isInUse = topic.Partitions.Exists(partition => partition.HasOwnRecords);
        topic.TargetConfigs ??= await CopyConfigsAsync(topic, isInUse);
        if (topic.Partitions.Count < topic.PartitionCount)
        {
            if (isInUse)
            {
                topic.Fail(output, "the target has fewer partitions, and records of its own");
                return;
            }

            var added = await target.Admin.CreatePartitionsAsync([topic.TargetName], topic.PartitionCount, CancellationToken.None);
            Require(added[0], doneByAnother: ErrorCode.InvalidPartitions);
            Extend(topic, topic.PartitionCount);
        }
    });

    /// <summary>Makes the next round copy the configurations again.</summary>
    public void ForgetConfigs() => _topics.ForEach(topic => (topic.Configs, topic.TargetConfigs) = ([], null));

    /// <summary>Reports the patterns that no topic fits.</summary>
    public void ReportUnusedPatterns()
    {
        foreach (var pattern in task.Patterns.Where(pattern => !_topics.Exists(topic => Fits(pattern, topic.Name))))
        {
            output.Fail($"the source has no topic {pattern}");
        }
    }

    private static bool Fits(string pattern, string name) => FileSystemName.MatchesSimpleExpression(pattern, name, ignoreCase: false);

    private void Choose(ClusterMetadata metadata)
    {
        var known = _topics.ToDictionary(topic => topic.Name);
        var byTargetName = new Dictionary<string, MirroredTopic>();
        foreach (var (name, found) in metadata.Topics)
        {
            var isChosen = task.Patterns.Length == 0 ? !Fits("__*", name) : Array.Exists(task.Patterns, pattern => Fits(pattern, name));
            if (!isChosen || found.IsInternal)
            {
                continue;
            }

            var topic = known.TryGetValue(name, out var old) && old.Id == found.TopicId ? old : new MirroredTopic(name, found.TopicId, task.TargetNameOf(name));
            topic.PartitionCount = found.Partitions.Length;
            if (!byTargetName.TryAdd(topic.TargetName, topic))
            {
                throw new KafkaClientException($"the topics {byTargetName[topic.TargetName].Name} and {name} would both become {topic.TargetName}", isRetriable: false);
            }
        }

        _topics = [.. byTargetName.Values];
        _topics.Sort((one, other) => string.CompareOrdinal(one.Name, other.Name));
    }

    private async Task ForEachAsync(Func<MirroredTopic, Task> act)
    {
        foreach (var topic in _topics.FindAll(topic => !topic.HasFailed))
        {
            try
            {
                await act(topic);
            }
            catch (KafkaClientException failure) when (failure is { Error: not null, Code: not ErrorCode.UnknownTopicOrPartition })
            {
                topic.Fail(output, failure.Message);
            }
        }
    }

    private static void Require(Outcome<string> outcome, ErrorCode doneByAnother)
    {
        if (outcome.Error is { } error && error.Code != doneByAnother)
        {
            throw new KafkaClientException(error with { Message = $"at the target: {error.Message}" });
        }
    }

    private void Extend(MirroredTopic topic, int targetCount)
    {
        if (topic.Partitions.Count == 0 && targetCount > topic.PartitionCount)
        {
            output.Notice($"topic {topic.Name}: the target has more partitions, so producers will place keys differently");
        }

        while (topic.Partitions.Count < Math.Min(topic.PartitionCount, targetCount))
        {
            topic.Partitions.Add(new MirroredPartition(topic, topic.Partitions.Count));
        }
    }

    private async Task<Dictionary<string, string?>> CopyConfigsAsync(MirroredTopic topic, bool isInUse)
    {
        var described = await target.Admin.DescribeConfigsAsync(ConfigResourceType.Topic, topic.TargetName, CancellationToken.None);
        var present = described.ToDictionary(config => config.Name, config => config.Value);
        var wanted = new Dictionary<string, ConfigChange>();
        foreach (var config in topic.Configs.Where(config => config.ConfigSource == (sbyte)ConfigSource.DynamicTopic || Essential.Contains(config.Name)))
        {
            if (present.ContainsKey(config.Name) && !Array.Exists(Local, pattern => Fits(pattern, config.Name)))
            {
                wanted[config.Name] = new ConfigChange(config.Name, config.Value);
            }
            else
            {
                output.Notice($"topic {topic.Name}: {config.Name}={config.Value} is left out");
            }
        }

        Array.ForEach(task.Overrides, change => wanted[change.Name] = change);
        ConfigChange[] changes = [.. wanted.Values.Where(change => present.GetValueOrDefault(change.Name) != change.Value)];
        if (changes.Length > 0 && !isInUse)
        {
            await target.Admin.AlterConfigsAsync(
                ConfigResourceType.Topic, topic.TargetName, changes.ToPairs(), CancellationToken.None);
            Array.ForEach(changes, change => present[change.Name] = change.Value);
        }

        return present;
    }
}
