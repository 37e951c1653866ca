using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <content>Gets the chunks that the record cache does not have: from those read ahead, or from the store.</content>
public sealed partial class RecordsReader
{
    /// <summary>The most bytes to read in advance for a partition, and with a request; 0 for none.</summary>
    public int ReadAheadBytes => readAheadBytes;

    /// <summary>The buffer for the records of consumers that are behind.</summary>
    internal ReadAheadBuffer Ahead => cache.Ahead;

    /// <summary>Whether the record cache has a chunk. Counts neither a hit nor a miss.</summary>
    internal bool IsCached(Chunk chunk) => cache.Has(Key(chunk, CacheKey.Whole)) || cache.Has(Key(chunk, chunk.Position));

    /// <summary>The list that has the next chunk from an offset on: that of an index page, or of the state.</summary>
    internal async ValueTask<ChunkList> ChunksAtAsync(Partition partition, long offset, CancellationToken cancellationToken) =>
        PartitionModule.pagesBefore(offset, partition) is var page && page < partition.Pages.Count
            ? await ListAsync(await DescendAsync(partition.Pages[page], offset, cancellationToken), cancellationToken)
            : partition.Chunks;

    /// <summary>Requests the chunks that a read needs.</summary>
    /// <param name="chunks">All chunks.</param>
    /// <param name="first">Index of the first needed chunk.</param>
    /// <param name="endOffset">Chunks that begin at this offset or later are not needed.</param>
    /// <param name="wantedBytes">The number of bytes that this read still needs.</param>
    /// <param name="limits">The limits of the whole read.</param>
    /// <param name="lease">The lease of this read.</param>
    /// <returns>The loads, in order from the first chunk.</returns>
    private Queue<Task<ReadOnlyMemory<byte>>> Load(
        ChunkList chunks, int first, long endOffset, int wantedBytes, ReadLimits limits, RecordLease lease)
    {
        var loads = new Queue<Task<ReadOnlyMemory<byte>>>();
        var end = Math.Min(chunks.Count, first + MaxParallelLoads);
        for (var index = first; index == first || (index < end && wantedBytes > 0 && chunks[index].BaseOffset < endOffset); index++)
        {
            wantedBytes -= chunks[index].Length;
            loads.Enqueue(Request(chunks[index], limits, lease));
        }

        return loads;
    }

    private Task<ReadOnlyMemory<byte>> Request(Chunk chunk, ReadLimits limits, RecordLease lease)
    {
        if (Cached(chunk, lease) is { IsEmpty: false } cached)
        {
            return Task.FromResult(cached);
        }

        if (Ahead.Find(Key(chunk, chunk.Position), chunk.Length, lease) is { } ahead)
        {
            return TakeAsync(ahead, chunk);
        }

        // Old records must not push new ones out of the cache. But a chunk that lasts for many fetches goes there.
        return limits.IsBehind && readAheadBytes > 0 && chunk.Length <= 2L * limits.MaxBytes
            ? ReadPastCacheAsync(chunk)
            : LoadAsync(chunk, lease);
    }

    /// <summary>Waits for a chunk that is read ahead. If it is damaged or missing, another read says why.</summary>
    private async Task<ReadOnlyMemory<byte>> TakeAsync(Task<ReadOnlyMemory<byte>> ahead, Chunk chunk) =>
        await ahead is { IsEmpty: false } bytes ? Placed(bytes, chunk) : await ReadPastCacheAsync(chunk);

    private async Task<ReadOnlyMemory<byte>> ReadPastCacheAsync(Chunk chunk)
    {
        var own = GC.AllocateUninitializedArray<byte>(chunk.Length);
        await ReadFromStoreAsync(chunk, own);
        return own;
    }
}
