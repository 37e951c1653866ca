using System.Text.Json;
using Tansu.Client;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;
using Config = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;
using MetadataTopic = Tansu.Codec.Messages.MetadataResponse.MetadataResponseTopic;
using Offsets = System.Collections.Generic.IReadOnlyDictionary<Tansu.Client.TopicPartition, Tansu.Client.FoundOffset>;

namespace Tansu.Tool.Admin;

/// <summary>A topic with everything that `tansu topic describe` shows.</summary>
/// <param name="topic">The topic with its partitions, in order.</param>
/// <param name="earliest">The offset of the first record of each partition.</param>
/// <param name="latest">The offset after the last record of each partition.</param>
/// <param name="configs">The configurations that users have set.</param>
internal sealed class DescribedTopic(
    MetadataTopic topic, Offsets earliest, Offsets latest, Config[] configs)
{
    /// <summary>The sum of the partitions' counts; null if one is unknown.</summary>
    private long? Records => topic.Partitions.Aggregate((long?)0, (sum, one) => sum + RecordsOf(one.PartitionIndex));

    /// <summary>Writes the topic for people.</summary>
    public void WriteText(CommandOutput output)
    {
        var records = Records is { } count ? $", records {(count > 0 ? "at most " : "")}{count}" : "";
        output.Line($"topic {topic.Name}, id {IdOf(topic.TopicId)}, partitions {topic.Partitions.Length}, "
            + $"replicas {TopicCommands.ReplicasOf(topic)}{records}");
        var table = new TextTable("PARTITION", "LEADER", "EPOCH", "REPLICAS", "IN SYNC", "EARLIEST", "LATEST");
        foreach (var partition in topic.Partitions)
        {
            table.Add(
                Number(partition.PartitionIndex),
                Number(partition.LeaderId),
                Number(partition.LeaderEpoch),
                string.Join(',', partition.ReplicaNodes),
                string.Join(',', partition.IsrNodes),
                OffsetText(earliest, partition.PartitionIndex),
                OffsetText(latest, partition.PartitionIndex));
        }

        output.Table(table);
        var set = new TextTable("CONFIG", "VALUE", "SOURCE");
        foreach (var config in configs)
        {
            set.Add(config.Name, config.Value, ConfigWords.Source(config.ConfigSource));
        }

        output.Table(set);
    }

    /// <summary>Writes the topic for programs, as the properties of a JSON object.</summary>
    public void WriteJson(Utf8JsonWriter json)
    {
        json.WriteString("name", topic.Name);
        json.WriteString("id", IdOf(topic.TopicId));
        json.WriteBoolean("internal", topic.IsInternal);
        json.WriteNumber("replicationFactor", TopicCommands.ReplicasOf(topic));
        json.WriteNumberOrNull("records", Records);
        json.WriteObjects("partitions", topic.Partitions, partition =>
        {
            json.WriteNumber("partition", partition.PartitionIndex);
            json.WriteNumber("leader", partition.LeaderId);
            json.WriteNumber("leaderEpoch", partition.LeaderEpoch);
            json.WriteNumbers("replicas", partition.ReplicaNodes);
            json.WriteNumbers("inSync", partition.IsrNodes);
            json.WriteNumberOrNull("earliest", OffsetOf(earliest, partition.PartitionIndex));
            json.WriteNumberOrNull("latest", OffsetOf(latest, partition.PartitionIndex));
            json.WriteNumberOrNull("records", RecordsOf(partition.PartitionIndex));
        });
        json.WriteObjects("configs", configs, config =>
        {
            json.WriteString("name", config.Name);
            json.WriteString("value", config.Value);
            json.WriteString("source", ConfigWords.Source(config.ConfigSource));
        });
    }

    // The count is of offsets, and those of internal topics have vast gaps.
    private long? RecordsOf(int partition) =>
        topic.IsInternal ? null : OffsetOf(latest, partition) - OffsetOf(earliest, partition);

    private long? OffsetOf(Offsets offsets, int partition) =>
        offsets.TryGetValue(new TopicPartition(topic.Name ?? "", partition), out var found) && found.Error is null ? found.Offset : null;

    private string? OffsetText(Offsets offsets, int partition) =>
        OffsetOf(offsets, partition) is { } offset ? Number(offset) : null;
}
