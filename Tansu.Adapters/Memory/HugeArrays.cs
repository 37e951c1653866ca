namespace Tansu.Adapters.Memory;

/// <summary>
/// Announces the arrays of huge records. Each may exceed its budget, and a record has several copies at a time, so
/// optional memory must go first. Static, since a process has one heap. Thread-safe.
/// </summary>
public static class HugeArrays
{
    /// <summary>A shorter array is never announced. 16 MiB.</summary>
    private const int LeastBytes = 16 * 1024 * 1024;

    /// <summary>An array is huge above the heap divided by this.</summary>
    private const int HeapDivisor = 32;

    private static volatile Watcher? _watcher;

    /// <summary>Calls <paramref name="makeRoom"/> before each huge array, until the result is disposed.</summary>
    public static IDisposable Watch(long heapBytes, Action makeRoom) =>
        _watcher = new Watcher(Math.Max(LeastBytes, heapBytes / HeapDivisor), makeRoom);

    /// <summary>Announces that an array of this length is about to be used.</summary>
    internal static void Announce(long length)
    {
        if (length > LeastBytes && _watcher is { } watcher && length > watcher.Bytes)
        {
            watcher.MakeRoom();
        }
    }

    private sealed record Watcher(long Bytes, Action MakeRoom) : IDisposable
    {
        public void Dispose() => _watcher = null;
    }
}
