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
    /// <summary>The original is close to where a search begins, so each ends after these chunks or bytes.</summary>
    private const int MaxChunks = 256;
    private const long MaxBytes = 32 * 1024 * 1024;

    private readonly Partition _partition = shard.Partition(key);
    private readonly RecordBatchHeader _header = RecordBatchHeader.TryRead(batch.Span, out var read) ? read : default;

    /// <summary>Whether the partition has the same records, under the same producer and sequences.</summary>
    /// <exception cref="Adapters.Stores.StoreException">The records cannot be read.</exception>
    public async Task<bool> IsStoredAsync() =>
        await SearchAsync(BeforeNewerBatchesAsync()) ?? await SearchAsync(SinceCreationAsync()) ?? false;

    /// <summary>Returns null if the batch's first sequence was not found.</summary>
    private async Task<bool?> SearchAsync(IAsyncEnumerable<Chunk> chunks)
    {
        // The stored copy of a batch with LogAppendTime has an earlier time.
        var timestampMs = _header.TimestampType == TimestampType.CreateTime ? _header.MaxTimestamp : long.MinValue;
        var count = 0;
        var bytes = 0L;
        await foreach (var chunk in chunks)
        {
            if (chunk.MaxTimestampMs >= timestampMs)
            {
                var found = await budget.SearchAsync(
                    shard.Reader, chunk, caches: false, Compare, CancellationToken.None);
                if (found is not null)
                {
                    return found;
                }

                bytes += chunk.Length;
            }

            if (++count == MaxChunks || bytes >= MaxBytes)
            {
                break;
            }
        }

        return null;
    }

    /// <summary>Goes backwards from the producer's remembered batches.</summary>
    private async IAsyncEnumerable<Chunk> BeforeNewerBatchesAsync()
    {
        var offset = PartitionModule.highestOffsetOf(_header.ProducerId, _header.BaseSequence, _partition);
        while (await ChunkAtAsync(offset) is { } chunk)
        {
            yield return chunk;
            offset = chunk.BaseOffset - 1;
        }
    }

    /// <summary>
    /// Goes forwards from the batch's creation. Other producers may have written much between the original and the
    /// remembered batches, while the producer waited for a dead broker.
    /// </summary>
    private async IAsyncEnumerable<Chunk> SinceCreationAsync()
    {
        var index = shard.Reader.Index;
        bool IsNewer(Chunk chunk) => chunk.MaxTimestampMs >= _header.BaseTimestamp;
        bool HasNewer(IndexPage page) => page.MaxTimestampMs >= _header.BaseTimestamp;
        await foreach (var page in index.WalkAsync(_partition.Pages, HasNewer, CancellationToken.None))
        {
            foreach (var chunk in (await index.ListAsync(page, CancellationToken.None)).Where(IsNewer))
            {
                yield return chunk;
            }
        }

        foreach (var chunk in _partition.Chunks.Where(IsNewer))
        {
            yield return chunk;
        }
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
