using System.Runtime;
using Tansu.Adapters.Memory;

namespace Tansu.Host.Memory;

/// <summary>
/// Stops the garbage collector while the broker reads its state. Nearly all objects made then stay, and marking them
/// again and again took two thirds of a start with a large state. If the state fits into three quarters of the heap,
/// the first collection comes after reading, and before the first request.
/// </summary>
/// <param name="heapBytes">The limit of the heap.</param>
public sealed class StartHeap(long heapBytes)
{
    /// <summary>Snapshots below this size, in bytes, do not stop the collector.</summary>
    public const long LeastSnapshotBytes = 4 * 1024 * 1024;

    /// <summary>
    /// The heap's bytes for each byte of a snapshot: 8 for the snapshot's state, 6 for the events that may follow it,
    /// and some to spare.
    /// </summary>
    private const int HeapBytesPerSnapshotByte = 18;

    /// <summary>
    /// Arrays of 85 KB and more, such as the snapshots themselves, have a heap of their own. Its share of the memory is
    /// 1 in this many.
    /// </summary>
    private const int LargeShare = 6;

    private readonly Lock _lock = new();
    private readonly GCLatencyMode _modeAfter = GCSettings.LatencyMode;
    private bool _mayPause;
    private bool _hasPaused;

    private static bool IsPaused => GCSettings.LatencyMode == GCLatencyMode.NoGCRegion;

    /// <summary>
    /// Notes that reading begins. Until it ends, collections stop the program: one beside it, on another thread, would
    /// take longer.
    /// </summary>
    public void Begin()
    {
        _mayPause = true;
        GCSettings.LatencyMode = GCLatencyMode.Batch;
    }

    /// <summary>
    /// Notes the size of snapshots that are about to be read into states. Only the first large ones count. May be
    /// called from any thread and at any time.
    /// </summary>
    public void Expect(long snapshotBytes)
    {
        lock (_lock)
        {
            if (!_mayPause || snapshotBytes < LeastSnapshotBytes)
            {
                return;
            }

            _mayPause = false;
            var bytes = Math.Min(snapshotBytes * HeapBytesPerSnapshotByte, (heapBytes / 4 * 3) - GC.GetTotalMemory(forceFullCollection: false));
            if (bytes < LeastSnapshotBytes * HeapBytesPerSnapshotByte)
            {
                return;
            }

            try
            {
                _hasPaused = GC.TryStartNoGCRegion(bytes, bytes / LargeShare);
            }
            catch (ArgumentOutOfRangeException)
            {
                // The collector cannot promise as much memory on this machine. It collects as usual.
            }

            if (!_hasPaused)
            {
                GiveBack();
            }
        }
    }

    /// <summary>Notes that the state was read, or will not be.</summary>
    public void End()
    {
        lock (_lock)
        {
            _mayPause = false;
            if (IsPaused)
            {
                try
                {
                    GC.EndNoGCRegion();
                }
                catch (InvalidOperationException)
                {
                    // The collector has just started again by itself, since the promised memory was used up.
                }
            }

            if (_hasPaused)
            {
                GiveBack();
            }

            GCSettings.LatencyMode = _modeAfter;
        }
    }

    /// <summary>
    /// Frees the memory that was set aside for a pause, also if the pause was refused or has ended by itself. The
    /// collector would keep it for small objects, and then find no room for a large one.
    /// </summary>
    private static void GiveBack() => Heap.FreeUnusedRegions();
}
