using Tansu.Domain;
using Tansu.Engine.Archive;
using Tansu.Engine.Compaction;
using Tansu.Engine.Groups;
using Tansu.Engine.Guards;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>
/// A shard as this broker sees it: the replica of its log, and the services that work on that replica.
/// </summary>
/// <param name="Index">The shard's number, from 0.</param>
/// <param name="Replica">The replica of the shard's log.</param>
/// <param name="Reader">Reads record batches from the cache or the store.</param>
/// <param name="Groups">Coordinates the consumer groups of the shard.</param>
/// <param name="Compactor">Applies retention and compaction to the shard.</param>
public sealed record ClusterShard(
    int Index,
    Replica<ShardState, ShardCommand, ShardEvent, ShardReply> Replica,
    RecordsReader Reader,
    GroupCoordinator Groups,
    Compactor Compactor)
{
    /// <summary>The name of a shard's log.</summary>
    /// <param name="index">The shard's number.</param>
    public static string LogName(int index) => $"{ShardNames.Prefix}{index}";

    /// <summary>The records of <c>__consumer_offsets</c> about the shard's groups.</summary>
    public required GroupRecords GroupRecords { get; init; }

    /// <inheritdoc cref="ShardObserver.RecentBatches"/>
    public RecentBatches? RecentBatches => Observer?.RecentBatches;

    /// <summary>Reads the state of idle clients.</summary>
    public required ShardArchive Archive { get; init; }

    /// <summary>Moves the state of idle clients into the store.</summary>
    internal Archiver Archiver { get; init; } = null!;

    /// <summary>Follows the shard's commits.</summary>
    internal ShardObserver? Observer { get; init; }

    /// <summary>Marks the shard's log; null until the log is read, and for a store without marks.</summary>
    internal LogGuard? Guard => Observer?.Guard;

    /// <summary>The partition in the newest committed state; empty if nothing was ever written to it.</summary>
    public Partition Partition(TopicPartition key) => InternalTopics.IsConsumerOffsets(key.TopicId)
        ? WithEnd(PartitionModule.empty, GroupRecords.EndOf(key.Partition))
        : Tansu.Domain.Shard.partition(key, Replica.Current.State);

    private static Partition WithEnd(Partition empty, long end) => new(
        empty.LogStartOffset,
        end,
        empty.Pages,
        empty.Chunks,
        empty.CleanedToOffset,
        empty.Producers,
        empty.OpenTransactions,
        empty.AbortedTransactions,
        empty.AbortedPages);
}
