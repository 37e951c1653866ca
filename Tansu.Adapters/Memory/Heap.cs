using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Memory;

/// <summary>
/// Allocates the arrays of records, which can fill the heap within milliseconds, so that optional memory gives way
/// first. Static, since a process has one heap. Thread-safe.
/// </summary>
public static class Heap
{
    private static volatile Watcher? _watcher;

    /// <summary>Calls <paramref name="makeRoom"/> with each array's length, until the result is disposed.</summary>
    public static IDisposable Watch(Action<long> makeRoom) => _watcher = new Watcher(makeRoom);

    /// <summary>Allocates an array with undefined content.</summary>
    public static byte[] Allocate(int length)
    {
        _watcher?.MakeRoom(length);
        return AllocateWithRetry(length);
    }

    /// <summary>Like <see cref="Allocate"/>, but releases optional memory only if the array does not fit.</summary>
    public static byte[] AllocateWithRetry(int length)
    {
        ThisThread.HandlesOutOfMemory = true;
        try
        {
            return GC.AllocateUninitializedArray<byte>(length);
        }
        catch (OutOfMemoryException)
        {
            // The limit also counts the free regions that the collector keeps, which can be a quarter of the heap.
        }
        finally
        {
            ThisThread.HandlesOutOfMemory = false;
        }

        _watcher?.MakeRoom(int.MaxValue);
        FreeUnusedRegions();
        return GC.AllocateUninitializedArray<byte>(length);
    }

    /// <summary>Collects all garbage, and returns the free regions that the collector would otherwise keep.</summary>
    public static void FreeUnusedRegions() =>
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);

    /// <summary>Measures the heap of the process against the garbage collector's limit.</summary>
    public static HeapUsage Measure(long limitBytes) =>
        new(limitBytes, GC.GetTotalMemory(forceFullCollection: false), GC.CollectionCount(GC.MaxGeneration));

    private sealed record Watcher(Action<long> MakeRoom) : IDisposable
    {
        public void Dispose() => _watcher = null;
    }
}

/// <summary>A measurement of the heap.</summary>
/// <param name="LimitBytes">The size at which the process runs out of memory.</param>
/// <param name="UsedBytes">The size of all objects, including uncollected garbage.</param>
/// <param name="FullCollections">The number of garbage collections of the oldest generation so far.</param>
public readonly record struct HeapUsage(long LimitBytes, long UsedBytes, int FullCollections);
