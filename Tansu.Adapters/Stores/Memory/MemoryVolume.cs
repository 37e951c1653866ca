namespace Tansu.Adapters.Stores;

/// <summary>The share of the heap for a Memory store. No other program can fill it, so it needs no reserve.</summary>
internal sealed class MemoryVolume(MemorySpace space, long capacityBytes) : IVolume
{
    public string Name => "memory://";

    public string Remedy => "use more memory or another store";

    public long? FindReserve() => 0;

    public long WantedReserve(long totalBytes) => 0;

    public long? ResizeReserve(long bytes) => 0;

    public (long TotalBytes, long FreeBytes)? Measure() => (capacityBytes, capacityBytes - space.Usage.Bytes);

    public void ReleaseSpare()
    {
        // The store allocates nothing in advance.
    }

    public Task SettleAsync() => Task.CompletedTask;
}
