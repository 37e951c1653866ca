namespace Tansu.Adapters.Stores;

/// <summary>
/// The share of the heap for a Memory store, which the cluster's state uses too once it is large. No other program can
/// fill it, so it needs no reserve.
/// </summary>
internal sealed class MemoryVolume(MemorySpace space, long capacityBytes) : IVolume
{
    /// <summary>Returns the memory that the state uses.</summary>
    public Func<long> StateBytes { get; set; } = static () => 0;

    /// <summary>The most memory that the state may use beside the store's present content.</summary>
    public long RoomForState => SpareStateBytes + Math.Max(0, capacityBytes - space.Usage.Bytes);

    private long SpareStateBytes => MemoryStore.SpareStateBytesOf(capacityBytes);

    public string Name => "memory://";

    public string Remedy => "use more memory or another store";

    public long? FindReserve() => 0;

    public long WantedReserve(long totalBytes) => 0;

    public long? ResizeReserve(long bytes) => 0;

    public (long TotalBytes, long FreeBytes)? Measure() =>
        (capacityBytes, capacityBytes - space.Usage.Bytes - Math.Max(0, StateBytes() - SpareStateBytes));

    public void ReleaseSpare()
    {
        // The store allocates nothing in advance.
    }

    public Task SettleAsync() => Task.CompletedTask;
}
