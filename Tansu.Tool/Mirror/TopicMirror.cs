using System.IO.Enumeration;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Tool.Admin;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>Chooses topics, creates them at the target, and gives them their partitions and configurations.</summary>
internal sealed class TopicMirror(MirrorSide source, MirrorSide target, MirrorTask task, CommandOutput output)
{
    /// <summary>
    /// Configurations that decide which records stay. Even the source's defaults of these are copied.
    /// </summary>
    public static readonly string[] Essential =
        ["cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms", "max.message.bytes", "message.timestamp.type"];

    /// <summary>Patterns of configurations that depend on the brokers and disks of a cluster.</summary>
    private static readonly string[] Local = ["*.replicas", "remote.*", "local.retention.*"];

    /// <summary>Stands for "for ever". A broker adds the value to a time, so the largest one would overflow.</summary>
    private const string HundredYearsMs = "3153600000000";

    private readonly Dictionary<string, MirroredTopic> _deleted = [];
    private List<MirroredTopic> _topics = [];

    /// <summary>All topics of this run, also failed and deleted ones, in order.</summary>
    public List<MirroredTopic> All =>
        [.. _topics.Concat(_deleted.Values).OrderBy(topic => topic.Name, StringComparer.Ordinal)];

    /// <summary>The topics of the source that are not chosen, without its internal ones.</summary>
    public List<string> Unchosen { get; } = [];

    /// <summary>The topics of the target that fit the choice, but have no topic at the source.</summary>
    public List<string> OnlyAtTarget { get; private set; } = [];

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
            throw new KafkaClientException(
                "source and target are the same cluster, or advertise the same address. To copy a topic within a "
                + "Tansu cluster, run `tansu topic restore TOPIC --at now --as COPY`",
                isRetriable: false);
        }

        Choose(from);
        var patterns = Array.ConvertAll(task.Patterns, task.TargetNameOf);
        var strangers = to.Topics.Keys.Except(All.Select(topic => topic.TargetName));
        OnlyAtTarget = [.. strangers.Where(name => IsChosen(patterns, name)).Order(StringComparer.Ordinal)];
        await ForEachAsync(async topic =>
        {
            if (topic.Configs.Length == 0)
            {
                topic.Configs = await source.Admin.DescribeConfigsAsync(ConfigResourceType.Topic, topic.Name, CancellationToken.None);
            }

            if (to.Topics.TryGetValue(topic.TargetName, out var existing))
            {
                topic.PresentCount = existing.Partitions.Length;
                Extend(topic, existing.Partitions.Length);
                return;
            }

            topic.TargetConfigs = null;
            if (task.OnlyPlans)
            {
                return;
            }

            // Confluent Cloud refuses to change the policy from `delete` to `compact,delete`.
            var policy = WantedConfigs(topic, _ => true).GetValueOrDefault("cleanup.policy")?.Value;
            var creation = new CreateTopicsRequest.CreatableTopic
            {
                Name = topic.TargetName,
                NumPartitions = topic.PartitionCount,
                ReplicationFactor = -1,
                Configs = policy is null or "delete" ? [] : [new() { Name = "cleanup.policy", Value = policy }],
            };
            var created = await target.Admin.CreateTopicsAsync([creation], CancellationToken.None);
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

            if (!task.OnlyPlans)
            {
                var added = await target.Admin.CreatePartitionsAsync(
                    [topic.TargetName], topic.PartitionCount, CancellationToken.None);
                Require(added[0], doneByAnother: ErrorCode.InvalidPartitions);
            }

            Extend(topic, topic.PartitionCount);
        }
    });

    /// <summary>Makes the next round copy the configurations again.</summary>
    public void ForgetConfigs() => _topics.ForEach(topic => (topic.Configs, topic.TargetConfigs) = ([], null));

    /// <summary>Reports the patterns that no topic fits.</summary>
    public void ReportUnusedPatterns()
    {
        var all = All;
        foreach (var pattern in task.Patterns.Where(pattern => !all.Exists(topic => Fits(pattern, topic.Name))))
        {
            output.Fail($"the source has no topic {pattern}");
        }
    }

    private static bool Fits(string pattern, string name) => FileSystemName.MatchesSimpleExpression(pattern, name, ignoreCase: false);

    private static bool IsChosen(string[] patterns, string name) =>
        patterns.Length == 0 ? !Fits("__*", name) : Array.Exists(patterns, pattern => Fits(pattern, name));

    private void Choose(ClusterMetadata metadata)
    {
        var known = _topics.Concat(_deleted.Values).ToDictionary(topic => topic.Name);
        var byTargetName = new Dictionary<string, MirroredTopic>();
        Unchosen.Clear();
        foreach (var (name, found) in metadata.Topics.Where(topic => !topic.Value.IsInternal))
        {
            if (!IsChosen(task.Patterns, name))
            {
                Unchosen.Add(name);
                continue;
            }

            var topic = known.Remove(name, out var old) && old.Id == found.TopicId && !old.IsDeleted
                ? old
                : new MirroredTopic(name, found.TopicId, task.TargetNameOf(name)) { IsCreatedAnew = old is not null };
            _deleted.Remove(name);
            topic.PartitionCount = found.Partitions.Length;
            if (!byTargetName.TryAdd(topic.TargetName, topic))
            {
                throw new KafkaClientException($"the topics {byTargetName[topic.TargetName].Name} and {name} would both become {topic.TargetName}", isRetriable: false);
            }
        }

        foreach (var topic in known.Values.Where(topic => !topic.IsDeleted))
        {
            (topic.IsDeleted, _deleted[topic.Name]) = (true, topic);
            output.Notice($"topic {topic.Name}: deleted at the source; the target keeps its copy");
        }

        _topics = [.. byTargetName.Values];
        (source.Topics, target.Topics) = (_topics.ToDictionary(topic => topic.Name), byTargetName);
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
            output.Notice(
                $"topic {topic.Name}: the target has more partitions, so producers will partition keys differently");
        }

        while (topic.Partitions.Count < Math.Min(topic.PartitionCount, targetCount))
        {
            topic.Partitions.Add(new MirroredPartition(topic, topic.Partitions.Count));
        }
    }

    /// <summary>The configurations that the source has set, and its essential defaults.</summary>
    private static IEnumerable<ConfigChange> OwnConfigs(MirroredTopic topic) => topic.Configs
        .Where(config => config.ConfigSource == ConfigWords.TopicSource || Essential.Contains(config.Name))
        .Select(config => new ConfigChange(config.Name, config.Value));

    private Dictionary<string, ConfigChange> WantedConfigs(MirroredTopic topic, Func<string, bool> isKnown)
    {
        var wanted = OwnConfigs(topic)
            .Where(config => isKnown(config.Name) && !Array.Exists(Local, pattern => Fits(pattern, config.Name)))
            .ToDictionary(config => config.Name);
        void Set(string name, string value) => wanted[name] = new ConfigChange(name, value);

        // Redpanda has two values for keeping things for ever, which Kafka and Tansu refuse.
        if (wanted.GetValueOrDefault("delete.retention.ms")?.Value == "-1")
        {
            Set("delete.retention.ms", HundredYearsMs);
        }

        if (wanted.GetValueOrDefault("cleanup.policy")?.Value == "none")
        {
            Set("cleanup.policy", "delete");
            Set("retention.ms", "-1");
            Set("retention.bytes", "-1");
        }

        Array.ForEach(task.Overrides, change => wanted[change.Name] = change);
        return wanted;
    }

    private async Task<Dictionary<string, string?>> CopyConfigsAsync(MirroredTopic topic, bool isInUse)
    {
        // A dry run cannot ask which configurations a topic would know.
        var isMissing = task.OnlyPlans && topic.PresentCount == 0;
        var described = isMissing
            ? []
            : await target.Admin.DescribeConfigsAsync(
                ConfigResourceType.Topic, topic.TargetName, CancellationToken.None);
        var present = described.ToDictionary(config => config.Name, config => config.Value);
        var wanted = WantedConfigs(topic, name => isMissing || present.ContainsKey(name));
        ConfigChange[] changes = [.. wanted.Values.Where(change => present.GetValueOrDefault(change.Name) != change.Value)];
        topic.LeftOut.Clear();
        topic.LeftOut.AddRange(OwnConfigs(topic)
            .Where(config => !wanted.ContainsKey(config.Name))
            .Concat(isInUse ? changes : [])
            .Select(config => $"{config.Name}={config.Value}"));
        if (changes.Length > 0 && !isInUse)
        {
            if (!task.OnlyPlans)
            {
                await target.Admin.AlterConfigsAsync(
                    ConfigResourceType.Topic, topic.TargetName, changes.ToPairs(), CancellationToken.None);
            }

            Array.ForEach(changes, change => present[change.Name] = change.Value);
        }

        return present;
    }
}
