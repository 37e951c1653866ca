namespace Tansu.Engine.Reading;

/// <summary>A copy of record batches in the cache's memory. Readers find it once it is published.</summary>
internal sealed class KeptRecords(RecordCache cache, CacheKey key, RecordCache.Block block, RecordLease lease) : IDisposable
{
    /// <summary>Lets readers find the copy. Call this when the batches are in the store.</summary>
    public void Publish()
    {
        cache.Publish(key, block);
        Dispose();
    }

    /// <summary>Ends the lease of the memory. The cache reuses it once a published copy has been evicted.</summary>
    public void Dispose() => lease.Dispose();
}
