using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Work;

namespace Tansu.Broker.Producing;

/// <summary>
/// Compares a batch with the stored one that has its sequences. Sequences alone prove no retry: processes that were
/// restored from one snapshot share a producer id.
/// </summary>
/// <param name="budget">Limits the memory of the reads.</param>
/// <param name="shard">The partition's shard.</param>
/// <param name="key">The batch's partition.</param>
/// <param name="batch">The batch, as it would be stored.</param>
internal sealed class RetriedBatch(
    LookupBudget budget, ClusterShard shard, TopicPartition key, ReadOnlyMemory<byte> batch)
{
    /// <summary>A retry follows its original closely, so the search ends after these chunks or bytes.</summary>
    private const int MaxChunks = 256;
    private const long MaxBytes = 32 * 1024 * 1024;

    private readonly Partition _partition = shard.Partition(key);
    private readonly RecordBatchHeader _header = RecordBatchHeader.TryRead(batch.Span, out var read) ? read : default;

    /// <summary>Whether the partition has the same records, under the same producer and sequences.</summary>
    /// <exception cref="Adapters.Stores.StoreException">The records cannot be read.</exception>
    public async Task<bool> IsStoredAsync()
    {
        // The stored copy of a batch with LogAppendTime has an earlier time.
        var timestampMs = _header.TimestampType == TimestampType.CreateTime ? _header.MaxTimestamp : long.MinValue;
        var offset = PartitionModule.highestOffsetOf(_header.ProducerId, _header.BaseSequence, _partition);
        var bytes = 0L;
        for (var count = 0; count < MaxChunks && bytes < MaxBytes && await ChunkAtAsync(offset) is { } chunk; count++)
        {
            if (chunk.MaxTimestampMs >= timestampMs)
            {
                var found = await budget.SearchAsync(
                    shard.Reader, chunk, caches: false, Compare, CancellationToken.None);
                if (found is { } isEqual)
                {
                    return isEqual;
                }

                bytes += chunk.Length;
            }

            offset = chunk.BaseOffset - 1;
        }

        return false;
    }

    /// <summary>Returns null if the offset has been deleted or compacted.</summary>
    private async Task<Chunk?> ChunkAtAsync(long offset)
    {
        var (chunks, index) = (_partition.Chunks, shard.Reader.Index);
        if (_partition.Pages.Find(page => page.BaseOffset <= offset && offset <= page.LastOffset) is { } found)
        {
            var leaf = await index.DescendAsync(found, offset, CancellationToken.None);
            chunks = await index.ListAsync(leaf, CancellationToken.None);
        }

        var at = chunks.IndexOf(offset);
        return at < chunks.Count && chunks[at].BaseOffset <= offset ? chunks[at] : null;
    }

    /// <summary>Returns null if the chunk does not have the batch's first sequence.</summary>
    private bool? Compare(ReadOnlyMemory<byte> chunk)
    {
        foreach (var (position, stored) in new RecordBatches(chunk))
        {
            if ((stored.ProducerId, stored.ProducerEpoch) == (_header.ProducerId, _header.ProducerEpoch)
                && !stored.IsControl
                && Sequence.distance(stored.BaseSequence, _header.BaseSequence) <= stored.LastOffsetDelta)
            {
                // The broker may have changed the rest of the header.
                var records = chunk.Span.Slice(position, stored.TotalLength)[RecordBatchHeader.Length..];
                return (stored.BaseSequence, stored.BaseTimestamp) == (_header.BaseSequence, _header.BaseTimestamp)
                    && records.SequenceEqual(batch.Span[RecordBatchHeader.Length..]);
            }
        }

        return null;
    }
}
