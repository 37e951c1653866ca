namespace Tansu.Adapters.Stores;

/// <summary>The limited space that holds a store: a disk, or a share of the heap.</summary>
internal interface IVolume
{
    /// <summary>The name in messages, such as "the disk of /data".</summary>
    string Name { get; }

    /// <summary>The way to get more space, as the end of a sentence.</summary>
    string Remedy { get; }

    /// <summary>The length of the reserve at the start; null if there is none yet.</summary>
    long? FindReserve();

    /// <summary>The length that the reserve should have on a volume of this size.</summary>
    long WantedReserve(long totalBytes);

    /// <summary>Resizes the reserve as far as possible. Returns the new length; null if unknown.</summary>
    long? ResizeReserve(long bytes);

    /// <summary>Returns the size and the free space; null if they are unknown.</summary>
    (long TotalBytes, long FreeBytes)? Measure();

    /// <summary>Gives up space that the store holds only for speed.</summary>
    void ReleaseSpare();

    /// <summary>Waits until deletions have freed their space.</summary>
    Task SettleAsync();
}
