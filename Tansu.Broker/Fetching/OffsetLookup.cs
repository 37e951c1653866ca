using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Work;

namespace Tansu.Broker.Fetching;

/// <summary>A record found by its timestamp, or <see cref="None"/>.</summary>
internal readonly record struct FoundOffset(long Offset, long TimestampMs)
{
    /// <summary>No record was found.</summary>
    public static FoundOffset None => new(-1, -1);
}

/// <summary>
/// Finds records by timestamp. The index leads to a chunk, headers lead to a batch, and then its records are read.
/// </summary>
/// <remarks>Run lookups within <see cref="LookupBudget.ForEachAsync"/>.</remarks>
internal sealed class OffsetLookup(LookupBudget budget, ClusterShard shard, Partition partition)
{
    /// <summary>Larger chunks would quickly evict the records of live consumers from the cache.</summary>
    private const int MaxCachedChunkBytes = 4096;

    /// <summary>Finds the first record, by offset, with at least this timestamp.</summary>
    public Task<FoundOffset> FirstAtOrAfterAsync(long timestampMs, CancellationToken cancellationToken) =>
        FindAsync(new Wanted(timestampMs, partition.LogStartOffset), cancellationToken);

    /// <summary>Finds the first record from an offset on. The marker of a transaction does not count.</summary>
    public Task<FoundOffset> FirstRecordAsync(long offset, CancellationToken cancellationToken) =>
        FindAsync(new Wanted(long.MinValue, offset, SkipsMarkers: true), cancellationToken);

    /// <summary>
    /// Finds the first record with the largest timestamp of the partition (KIP-734). As in Kafka it may be a deleted
    /// record, as long as its chunk is still stored.
    /// </summary>
    public async Task<FoundOffset> MaxTimestampAsync(CancellationToken cancellationToken)
    {
        var largest = -1L;
        foreach (var page in partition.Pages)
        {
            largest = Math.Max(largest, page.MaxTimestampMs);
        }

        foreach (var chunk in partition.Chunks)
        {
            largest = Math.Max(largest, chunk.MaxTimestampMs);
        }

        return largest < 0 ? FoundOffset.None : await FindAsync(new Wanted(largest, 0), cancellationToken);
    }

    /// <summary>The LogAppendTime that consumers see for an acknowledged batch; null if it has to be read.</summary>
    /// <param name="partition">The partition, which already has the batch.</param>
    /// <param name="baseOffset">The offset of the batch's first record.</param>
    /// <param name="isRepeated">Whether the batch is known to have been appended by an earlier attempt.</param>
    public static long? KnownAppendTime(Partition partition, long baseOffset, bool isRepeated)
    {
        var index = partition.Chunks.IndexOf(baseOffset);
        if (!isRepeated
            && index < partition.Chunks.Count
            && partition.Chunks[index] is { Source.IsSegment: false } chunk
            && chunk.BaseOffset <= baseOffset)
        {
            return chunk.MaxTimestampMs;
        }

        return null;
    }

    /// <summary>Reads the LogAppendTime of a stored batch; null if the batch is deleted or cannot be read.</summary>
    public async Task<long?> ReadAppendTimeAsync(long baseOffset)
    {
        try
        {
            var found = await FirstRecordAsync(baseOffset, CancellationToken.None);
            return found.Offset == baseOffset ? found.TimestampMs : null;
        }
        catch (Exception failure) when (failure is StoreException or RecordFormatException)
        {
            // The client mainly wants to know that the batch is stored.
            return null;
        }
    }

    private async Task<FoundOffset> FindAsync(Wanted wanted, CancellationToken cancellationToken)
    {
        bool MayHave(IndexPage page) => page.MaxTimestampMs >= wanted.TimestampMs && page.LastOffset >= wanted.Offset;
        await foreach (var page in shard.Reader.Index.WalkAsync(partition.Pages, MayHave, cancellationToken))
        {
            var chunks = await shard.Reader.Index.ListAsync(page, cancellationToken);
            if (await FindAsync(chunks, wanted, cancellationToken) is { Offset: >= 0 } found)
            {
                return found;
            }
        }

        return await FindAsync(partition.Chunks, wanted, cancellationToken);
    }

    private async Task<FoundOffset> FindAsync(ChunkList chunks, Wanted wanted, CancellationToken cancellationToken)
    {
        for (var index = chunks.IndexOf(wanted.Offset); index < chunks.Count; index++)
        {
            var chunk = chunks[index];
            if (chunk.MaxTimestampMs < wanted.TimestampMs)
            {
                continue;
            }

            var caches = chunk.Length <= MaxCachedChunkBytes;
            var found = await budget.SearchAsync(
                shard.Reader, chunk, caches, bytes => FirstIn(bytes, wanted), cancellationToken);
            if (found.Offset >= 0)
            {
                return found;
            }
        }

        return FoundOffset.None;
    }

    private static FoundOffset FirstIn(ReadOnlyMemory<byte> bytes, Wanted wanted)
    {
        var (timestampMs, fromOffset, skipsMarkers) = wanted;
        foreach (var batch in new RecordBatches(bytes))
        {
            if (batch.Header.MaxTimestamp < timestampMs
                || batch.Header.LastOffset < fromOffset
                || (skipsMarkers && batch.Header.IsControl))
            {
                continue;
            }

            var found = InBatch(bytes.Slice(batch.Position, batch.TotalLength), timestampMs, fromOffset);
            if (found.Offset >= 0)
            {
                return found;
            }
        }

        return FoundOffset.None;
    }

    private static FoundOffset InBatch(ReadOnlyMemory<byte> batch, long timestampMs, long fromOffset)
    {
        using var record = new RecordCursor(batch);
        try
        {
            while (record.MoveNext())
            {
                if (record.TimestampMs >= timestampMs && record.Offset >= fromOffset)
                {
                    return new FoundOffset(record.Offset, record.TimestampMs);
                }
            }
        }
        catch (RecordFormatException) when (record.Outcome == DecompressionOutcome.TooLarge)
        {
            // Releases up to 0.10.0 stored such batches. A consumer that starts at the first offset misses no record.
            return new FoundOffset(Math.Max(record.Header.BaseOffset, fromOffset), record.Header.MaxTimestamp);
        }

        return FoundOffset.None;
    }

    /// <summary>The lowest timestamp and offset of the record to find.</summary>
    private readonly record struct Wanted(long TimestampMs, long Offset, bool SkipsMarkers = false);
}
