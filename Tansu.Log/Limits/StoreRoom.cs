using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>
/// Whether the store has room, judged by the last writes. All replicas of one store share it. May be used from any
/// thread.
/// </summary>
public sealed class StoreRoom
{
    private volatile StoreUnavailableException? _failure;
    private volatile bool _isFull;

    /// <summary>
    /// The reason why the store refused the last write; null if it accepted it. May be out of date until the next
    /// write.
    /// </summary>
    public StoreUnavailableException? Failure => _failure;

    /// <summary>Whether the store has been full for so long that writes fail at once.</summary>
    public bool IsFull => _isFull;

    /// <summary>The room on the disk of a directory; null for stores that tell nothing before they are full.</summary>
    public DiskRoom? Disk { get; init; }

    /// <summary>The size of the write that the store refused.</summary>
    internal long RefusedBytes { get; private set; }

    /// <summary>
    /// Notes a successful write. One that is smaller than the refused write proves nothing, since a full store has room
    /// for small ones now and then.
    /// </summary>
    /// <returns>Whether clients had been told that the store is full, and it no longer is.</returns>
    internal bool Succeeded(long bytes)
    {
        if (_failure is not { } failure || (failure.IsFull && bytes < RefusedBytes))
        {
            return false;
        }

        var wasFull = _isFull;
        _isFull = false;
        _failure = null;
        return wasFull;
    }

    internal void Failed(StoreUnavailableException failure, long bytes)
    {
        RefusedBytes = bytes;
        _failure = failure;
    }

    internal void TellClients() => _isFull = true;
}
