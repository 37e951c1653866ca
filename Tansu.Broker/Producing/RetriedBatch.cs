using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Work;

namespace Tansu.Broker.Producing;

/// <summary>
/// Compares a batch with the stored one that has its sequences. Sequences alone prove no retry: processes that were
/// restored from one snapshot share a producer id.
/// </summary>
/// <param name="budget">Limits the memory of the read.</param>
/// <param name="shard">The partition's shard.</param>
/// <param name="key">The batch's partition.</param>
/// <param name="batch">The batch, as it would be stored.</param>
internal sealed class RetriedBatch(
    LookupBudget budget, ClusterShard shard, TopicPartition key, ReadOnlyMemory<byte> batch)
{
    private readonly RecordBatchHeader _header = RecordBatchHeader.TryRead(batch.Span, out var read) ? read : default;

    /// <summary>Whether the partition got the same records, under the same producer and sequences.</summary>
    /// <exception cref="Adapters.Stores.StoreException">The records cannot be read.</exception>
    public async Task<bool> IsStoredAsync()
    {
        var found = shard.RecentBatches?.Find(
            key, _header.ProducerId, _header.ProducerEpoch, _header.BaseSequence, _header.LastOffsetDelta,
            batch.Length);
        if (found is not { } original)
        {
            return false;
        }

        bool? isSame = null;
        if (await ChunkAtAsync(original.BaseOffset) is { } chunk)
        {
            isSame = await budget.SearchAsync(shard.Reader, chunk, caches: false, Compare, CancellationToken.None);
        }

        // After compaction or deletion, only the size and the producer's timestamp are left to compare.
        return isSame
            ?? (_header.TimestampType == TimestampType.CreateTime && _header.MaxTimestamp == original.MaxTimestampMs);
    }

    /// <summary>Returns null if the offset has been deleted or compacted.</summary>
    private async Task<Chunk?> ChunkAtAsync(long offset)
    {
        var partition = shard.Partition(key);
        var (chunks, index) = (partition.Chunks, shard.Reader.Index);
        if (partition.Pages.Find(page => page.BaseOffset <= offset && offset <= page.LastOffset) is { } found)
        {
            var leaf = await index.DescendAsync(found, offset, CancellationToken.None);
            chunks = await index.ListAsync(leaf, CancellationToken.None);
        }

        var at = chunks.IndexOf(offset);
        return at < chunks.Count && chunks[at].BaseOffset <= offset ? chunks[at] : null;
    }

    /// <summary>Returns null if compaction has removed or rewritten the original.</summary>
    private bool? Compare(ReadOnlyMemory<byte> chunk)
    {
        foreach (var (position, stored) in new RecordBatches(chunk))
        {
            if ((stored.ProducerId, stored.ProducerEpoch) == (_header.ProducerId, _header.ProducerEpoch)
                && stored.BaseSequence == _header.BaseSequence
                && stored.RecordCount == _header.RecordCount
                && !stored.HasDeleteHorizon)
            {
                // The broker may have changed the rest of the header.
                var records = chunk.Span.Slice(position, stored.TotalLength)[RecordBatchHeader.Length..];
                return stored.BaseTimestamp == _header.BaseTimestamp
                    && records.SequenceEqual(batch.Span[RecordBatchHeader.Length..]);
            }
        }

        return null;
    }
}
