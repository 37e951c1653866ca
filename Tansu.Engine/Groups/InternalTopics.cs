using System.Diagnostics.CodeAnalysis;
using Microsoft.FSharp.Collections;
using Tansu.Domain;

namespace Tansu.Engine.Groups;

/// <summary>
/// Kafka's internal topics, as clients see them. They are in no catalog, and their records are not stored: those of
/// <c>__consumer_offsets</c> are made from the groups (<see cref="GroupRecords"/>), and <c>__transaction_state</c> has
/// none. Older versions of Tansu could create ordinary topics of these names, which are hidden now.
/// </summary>
public sealed class InternalTopics
{
    /// <summary>Name of the topic with committed offsets and groups.</summary>
    public const string ConsumerOffsetsName = "__consumer_offsets";

    /// <summary>Name of the topic with transactions.</summary>
    public const string TransactionStateName = "__transaction_state";

    /// <summary>
    /// Kafka's default of <c>offsets.topic.num.partitions</c> and <c>transaction.state.log.num.partitions</c>.
    /// </summary>
    private const int DefaultPartitionCount = 50;

    private static readonly TopicId ConsumerOffsetsId = TopicId.NewTopicId(new Guid("5f5f636f-6e73-756d-6572-5f6f66667365"));
    private static readonly TopicId TransactionStateId = TopicId.NewTopicId(new Guid("5f5f7472-616e-7361-6374-696f6e5f7374"));

    private readonly int _shardCount;

    /// <summary>Makes the internal topics of a cluster.</summary>
    /// <param name="shardCount">Number of shards of the cluster.</param>
    public InternalTopics(int shardCount)
    {
        _shardCount = shardCount;
        ConsumerOffsets = Make(ConsumerOffsetsId, ConsumerOffsetsName, shardCount);
        TransactionState = Make(TransactionStateId, TransactionStateName, shardCount);
    }

    /// <summary>The topic <c>__consumer_offsets</c>.</summary>
    public Topic ConsumerOffsets { get; }

    /// <summary>The topic <c>__transaction_state</c>.</summary>
    public Topic TransactionState { get; }

    /// <summary>Whether a topic of this name is internal.</summary>
    public static bool IsInternal([NotNullWhen(true)] string? name) => name is ConsumerOffsetsName or TransactionStateName;

    /// <summary>Whether a topic is <c>__consumer_offsets</c>.</summary>
    public static bool IsConsumerOffsets(TopicId topicId) => topicId.Value == ConsumerOffsetsId.Value;

    /// <summary>
    /// The partition of <c>__consumer_offsets</c> with a group's records. Kafka's hash picks it among those on the
    /// group's shard.
    /// </summary>
    public static int PartitionOf(string groupId, int shard, int shardCount)
    {
        var onShard = (PartitionCount(shardCount) - shard + shardCount - 1) / shardCount;
        return shard + (shardCount * (HashOf(groupId) % onShard));
    }

    /// <summary>The partitions of <c>__consumer_offsets</c> with the groups of a transaction, ascending.</summary>
    public int[] PartitionsOf(Transaction transaction) =>
        [.. transaction.Groups.Select(group => PartitionOf(group.Key, group.Value, _shardCount)).Distinct().Order()];

    /// <summary>Finds an internal topic by its id or its name; null if there is none.</summary>
    public Topic? Find(bool byId, Guid topicId, string? name)
    {
        if (byId)
        {
            return topicId == ConsumerOffsetsId.Value ? ConsumerOffsets : topicId == TransactionStateId.Value ? TransactionState : null;
        }

        return name switch
        {
            ConsumerOffsetsName => ConsumerOffsets,
            TransactionStateName => TransactionState,
            _ => null,
        };
    }

    private static int PartitionCount(int shardCount) => Math.Max(DefaultPartitionCount, shardCount);

    /// <summary>Java's hash code of a string, made positive, as Kafka's coordinators use it.</summary>
    private static int HashOf(string text)
    {
        var hash = 0;
        foreach (var letter in text)
        {
            hash = unchecked((31 * hash) + letter);
        }

        return hash == int.MinValue ? 0 : Math.Abs(hash);
    }

    private static Topic Make(TopicId id, string name, int shardCount) => new(
        id,
        name,
        PartitionCount(shardCount),
        firstShard: 0,
        replicationFactor: 1,
        MapModule.OfSeq<string, string>(
        [
            Tuple.Create("cleanup.policy", "compact"),
            Tuple.Create("compression.type", name == ConsumerOffsetsName ? "producer" : "uncompressed"),
            Tuple.Create("segment.bytes", "104857600"),
        ]),
        createdAtMs: 0,
        spreads: [],
        assignedReplicas: MapModule.Empty<int, int[]>());
}
