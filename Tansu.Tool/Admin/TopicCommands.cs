using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;
using MetadataTopic = Tansu.Codec.Messages.MetadataResponse.MetadataResponseTopic;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu topic`.</summary>
internal sealed class TopicCommands(KafkaClient client, CommandOutput output)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Writes a listed topic for programs, as the properties of a JSON object.</summary>
    public static void WriteJson(Utf8JsonWriter json, TopicOutline topic, long? bytes)
    {
        json.WriteString("name", topic.Name);
        json.WriteString("id", IdOf(topic.Id));
        json.WriteNumber("partitions", topic.Partitions);
        json.WriteNumber("replicationFactor", topic.Replicas);
        json.WriteBoolean("internal", topic.IsInternal);
        json.WriteNumberOrNull("bytes", bytes);
    }

    /// <summary>Writes a topic's cleanup settings, or nulls if they are unknown.</summary>
    public static void WriteCleanup(Utf8JsonWriter json, TopicCleanup? cleanup)
    {
        json.WriteString("cleanupPolicy", cleanup?.Policy);
        json.WriteNumberOrNull("retentionMs", cleanup?.RetentionMs);
        json.WriteNumberOrNull("retentionBytes", cleanup?.RetentionBytes);
    }

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The task failed completely.</exception>
    public Task RunAsync(TopicTask task, CancellationToken cancellationToken) => task switch
    {
        TopicTask.CreateTopics create => CreateAsync(create.topics, create.settings, cancellationToken),
        TopicTask.DescribeTopics describe => DescribeAsync(describe.topics, cancellationToken),
        TopicTask.AlterTopics alter => AlterAsync(alter, cancellationToken),
        TopicTask.DeleteTopics delete => DeleteAsync(delete.topics, delete.ifExists, cancellationToken),
        TopicTask.DeleteRecordsBefore delete => new RecordDeletion(client, output).RunAsync(delete, cancellationToken),
        TopicTask.ListTopics list => ListAsync(list.patterns, unused: null, cancellationToken),
        TopicTask.ListUnusedTopics list =>
            ListAsync(list.patterns, new(client, output, list.idleMs), cancellationToken),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    private async Task CreateAsync(string[] names, NewTopicSettings settings, CancellationToken cancellationToken)
    {
        var index = 0;
        var assignments = Array.ConvertAll(settings.Assignments, brokers =>
            new CreateTopicsRequest.CreatableReplicaAssignment { PartitionIndex = index++, BrokerIds = brokers });
        var topics = Array.ConvertAll(names, name => new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = settings.Partitions,
            ReplicationFactor = (short)settings.ReplicationFactor,
            Assignments = assignments,
            Configs = Array.ConvertAll(settings.Configs, config =>
                new CreateTopicsRequest.CreatableTopicConfig { Name = config.Name, Value = config.Value }),
        });
        var outcomes = await _admin.CreateTopicsAsync(topics, cancellationToken);
        Report.Write(output, "topic", outcomes, "created", "exists", error =>
            settings.IfNotExists && error.Code == ErrorCode.TopicAlreadyExists);
    }

    private async Task DeleteAsync(string[] names, bool ifExists, CancellationToken cancellationToken)
    {
        var outcomes = await _admin.DeleteTopicsAsync(names, cancellationToken);
        Report.Write(output, "topic", outcomes, "deleted", "missing", error =>
            ifExists && error.Code == ErrorCode.UnknownTopicOrPartition);
    }

    private async Task AlterAsync(TopicTask.AlterTopics alter, CancellationToken cancellationToken)
    {
        var (names, configs) = (alter.topics, alter.configs);
        var outcomes = Array.ConvertAll(names, name => new Outcome<string>(name, null));
        if (alter.adds)
        {
            for (var i = 0; i < names.Length; i++)
            {
                // The broker reports a missing topic, and a total beyond its limit.
                string[] one = [names[i]];
                var metadata = await client.RetryAsync(token => client.MetadataAsync(one, token), cancellationToken);
                var present = metadata.Topics.GetValueOrDefault(names[i])?.Partitions.Length ?? 0;
                var total = int.CreateSaturating((long)present + alter.partitions);
                outcomes[i] = (await _admin.CreatePartitionsAsync(one, total, cancellationToken))[0];
            }
        }
        else if (alter.partitions > 0)
        {
            outcomes = await _admin.CreatePartitionsAsync(names, alter.partitions, cancellationToken);
        }

        if (configs.Length > 0)
        {
            string[] left = [.. outcomes.Where(static one => one.Error is null).Select(static one => one.Key)];
            var altered = (await _admin.AlterTopicConfigsAsync(left, configs.ToPairs(), cancellationToken))
                .ToDictionary(static one => one.Key);
            outcomes = Array.ConvertAll(outcomes, one => altered.GetValueOrDefault(one.Key, one));
        }

        Report.Write(output, "topic", outcomes, "altered");
    }

    private async Task ListAsync(string[] patterns, UnusedNames? unused, CancellationToken cancellationToken)
    {
        var outline = await client.RetryAsync(client.OutlineAsync, cancellationToken);
        var topics = Array.FindAll(
            outline.Topics, topic => patterns.Length == 0 || Array.Exists(patterns, one => Fits(one, topic.Name)));
        topics = unused is null ? topics : await unused.AmongAsync(topics, cancellationToken);
        var sizes = topics.Length == 0 ? [] : await _admin.TopicBytesAsync(outline, topics, cancellationToken);
        long? BytesOf(TopicOutline topic) => sizes.TryGetValue(topic.Name, out var bytes) ? bytes : null;
        var cleanups = await _admin.CleanupsAsync(topics.Select(static topic => topic.Name), cancellationToken);
        string[] headings = ["TOPIC", "PARTITIONS", "REPLICAS", "ID", "SIZE", "RETENTION", "CLEANUP"];
        var table = new TextTable(unused is null ? headings : [.. headings, UnusedNames.Heading]);
        foreach (var topic in output.IsJson ? [] : topics)
        {
            var cleanup = cleanups.GetValueOrDefault(topic.Name);
            string?[] cells =
            [
                topic.Name,
                Number(topic.Partitions),
                Number(topic.Replicas),
                IdOf(topic.Id),
                SizeOf(BytesOf(topic)),
                RetentionOf(cleanup),
                cleanup?.Policy,
            ];
            table.Add(unused is null ? cells : [.. cells, unused.TextOf(topic.Name)]);
        }

        output.Table(table);
        output.Document(json =>
        {
            json.WriteObjects("topics", topics, topic =>
            {
                WriteJson(json, topic, BytesOf(topic));
                WriteCleanup(json, cleanups.GetValueOrDefault(topic.Name));
                unused?.Write(json, topic.Name);
            });
            unused?.WriteUndetermined(json);
        });
    }

    /// <summary>Describes the limits that apply. Without the <c>delete</c> policy, none does.</summary>
    private static string? RetentionOf(TopicCleanup? cleanup) => cleanup switch
    {
        null => null,
        _ when !cleanup.Policy.Contains("delete", StringComparison.Ordinal) => "forever",
        { RetentionMs: < 0, RetentionBytes: < 0 } => "forever",
        { RetentionMs: < 0 } => SizeOf(cleanup.RetentionBytes),
        { RetentionBytes: < 0 } => HistoryText.Length(cleanup.RetentionMs),
        _ => $"{HistoryText.Length(cleanup.RetentionMs)},{SizeOf(cleanup.RetentionBytes)}",
    };

    private async Task DescribeAsync(string[] names, CancellationToken cancellationToken)
    {
        var asked = names.Length == 0 ? null : names;
        var metadata = await client.RetryAsync(token => client.MetadataAsync(asked, token), cancellationToken);
        var described = new List<DescribedTopic>();
        if (asked is null)
        {
            names = [.. metadata.Topics.Keys];
            Array.Sort(names, StringComparer.Ordinal);
        }

        var reads = client.PipelineAsync(names, name => DescribeAsync(metadata, name, cancellationToken));
        await foreach (var (name, read) in reads)
        {
            try
            {
                described.Add(await read);
            }
            catch (KafkaClientException failure) when (failure.Code != ErrorCode.NetworkException)
            {
                var hint = failure.Code == ErrorCode.UnknownTopicOrPartition ? await NameHints.ForTopicAsync(client, name, cancellationToken) : "";
                output.Fail($"topic {name}: {failure.Message}", hint);
            }
        }

        for (var i = 0; i < described.Count; i++)
        {
            if (i > 0)
            {
                output.Line();
            }

            described[i].WriteText(output);
        }

        output.Document(json => json.WriteObjects("topics", described, topic => topic.WriteJson(json)));
    }

    private async Task<DescribedTopic> DescribeAsync(
        ClusterMetadata metadata, string name, CancellationToken cancellationToken)
    {
        var topic = metadata.Topic(name);
        var partitions = Array.ConvertAll(topic.Partitions, partition => new TopicPartition(name, partition.PartitionIndex));
        var earliest = await _admin.ListOffsetsAsync(partitions, KafkaAdmin.Earliest, cancellationToken);
        var latest = await _admin.ListOffsetsAsync(partitions, KafkaAdmin.Latest, cancellationToken);
        foreach (var (partition, found) in latest)
        {
            if (found.Error is { } failure)
            {
                output.Fail($"topic {name}, partition {partition.Partition}: {failure}");
            }
        }

        var configs = await _admin.DescribeConfigsAsync(ConfigResourceType.Topic, name, cancellationToken);
        Array.Sort(topic.Partitions, (one, other) => one.PartitionIndex.CompareTo(other.PartitionIndex));
        return new DescribedTopic(topic, earliest, latest, Array.FindAll(configs, ConfigWords.IsSet));
    }

    /// <summary>The number of replicas of the topic's partitions.</summary>
    internal static int ReplicasOf(MetadataTopic topic) => topic.Partitions.Length == 0 ? 0 : topic.Partitions[0].ReplicaNodes.Length;
}
