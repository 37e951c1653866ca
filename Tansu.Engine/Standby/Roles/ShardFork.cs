using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Finds the offsets at which the partitions of a shard fork between two stores.</summary>
/// <param name="old">The store whose losses are counted.</param>
/// <param name="current">The store that the cluster continues in.</param>
/// <param name="index">The shard.</param>
/// <param name="ancestry">Whether the old store has everything that the current one was promoted with.</param>
/// <param name="ancestor">The state at the common ancestor; null if it is not needed, or has been trimmed.</param>
internal sealed class ShardFork(
    TrackedStore old, TrackedStore current, int index, Ancestry ancestry, ShardState? ancestor)
{
    public static async Task<ShardFork> FindAsync(
        TrackedStore old, TrackedStore current, int index, CancellationToken token)
    {
        var one = old.Shards[index];
        var other = current.Shards[index];
        var ancestry = PairMachine.isSuperseded(old.Facts, current.Facts)
            ? Lineages.ancestryOfCopy(other.Lineage, one.Lineage)
            : Ancestry.Diverged;
        ShardState? ancestor = null;
        if (ancestry == Ancestry.Diverged
            && Lineages.commonAncestor(one.Lineage, other.Lineage).TryGet(out var shared)
            && shared.AtMs >= Math.Max(one.Lineage.UnknownUntilMs, other.Lineage.UnknownUntilMs))
        {
            ancestor = await ReadAsync(one, shared, token) ?? await ReadAsync(other, shared, token);
        }

        return new ShardFork(old, current, index, ancestry, ancestor);
    }

    /// <summary>The first offset of the old store that the current one lacks, or has aborted.</summary>
    public async Task<long> FirstLostAsync(TopicPartition key, CancellationToken token)
    {
        var shared = StandbyRules.sharedEnd(old.Catalog.Latest.State, current.Catalog.Latest.State, key);
        if (ancestor is not null)
        {
            shared = Math.Min(shared, Shard.partition(key, ancestor).HighWatermark);
        }
        else if (ancestry != Ancestry.Ancestor)
        {
            shared = await BisectAsync(key, Math.Min(shared, PartitionOf(old, key).HighWatermark), token);
        }

        var partition = await new IndexReader(index, current.Blobs, new RecordCache(0))
            .WithAbortedAsync(PartitionOf(current, key), shared, shared, token);
        return StandbyRules.beforeAborted(partition, shared);
    }

    private static async Task<ShardState?> ReadAsync(
        TrackedLog<ShardState, ShardEvent> log, LogPosition position, CancellationToken token)
    {
        try
        {
            return Lineages.isOwn(position, log.Lineage)
                ? (await log.Past.ReadUpToAsync(position.AtEntry, log.Latest, token)).State
                : null;
        }
        catch (EntryMissingException)
        {
            return null;
        }
    }

    private Domain.Partition PartitionOf(TrackedStore store, TopicPartition key) =>
        Shard.partition(key, store.Shards[index].Latest.State);

    /// <summary>Finds the first offset before <paramref name="end"/> at which the stores' batches differ.</summary>
    private async Task<long> BisectAsync(TopicPartition key, long end, CancellationToken token)
    {
        var start = Math.Max(PartitionOf(old, key).LogStartOffset, PartitionOf(current, key).LogStartOffset);
        var low = start;
        var high = end;
        for (var offset = end - 1; low < high; offset = low + ((high - low) / 2))
        {
            if (await IsSharedAsync(key, offset, token))
            {
                low = offset + 1;
            }
            else
            {
                high = offset;
            }
        }

        // Without one equal batch, the fork may lie among the records that retention has deleted.
        return high <= start && (high < end || ancestry == Ancestry.Diverged) ? 0 : high;
    }

    /// <summary>A batch that cannot be compared counts as lost if the stores are known to have diverged.</summary>
    private async Task<bool> IsSharedAsync(TopicPartition key, long offset, CancellationToken token) =>
        await FindCrcAsync(old, key, offset, token) is { } one
        && await FindCrcAsync(current, key, offset, token) is { } other
            ? one == other
            : ancestry == Ancestry.Unknown;

    /// <summary>Reads the CRC of the batch with an offset; null if it is unreadable, deleted or compacted.</summary>
    private async Task<uint?> FindCrcAsync(TrackedStore store, TopicPartition key, long offset, CancellationToken token)
    {
        var partition = PartitionOf(store, key);
        if (offset >= partition.HighWatermark)
        {
            return null;
        }

        try
        {
            var reader = new RecordsReader(index, store.Shards[index].Log, store.Blobs, new RecordCache(0), 0);
            var read = await reader.ReadAsync(partition, offset, maxBytes: 1, atLeastOneBatch: true, token);
            return RecordBatchHeader.TryRead(read.Joined().Span, out var batch) && batch.BaseOffset <= offset
                && batch.RecordCount == batch.LastOffsetDelta + 1 && !batch.HasDeleteHorizon
                ? batch.Crc
                : null;
        }
        catch (Exception failure) when (failure is MissingException or StoreRefusedException)
        {
            return null;
        }
    }
}
