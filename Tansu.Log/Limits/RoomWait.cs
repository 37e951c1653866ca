using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>
/// Limits the time for which one write is tried again at a full store. A short time is needed, since the store may have
/// files to delete (<see cref="SpareLogFiles"/>). Once the store has proved to be full, writes fail at once.
/// </summary>
/// <param name="options">The clock, and whether the store has room.</param>
/// <param name="bytes">The size of the write.</param>
internal struct RoomWait(ReplicaOptions options, long bytes)
{
    private long? _since;

    /// <summary>Notes that the store refused the write.</summary>
    /// <param name="failure">The reason.</param>
    /// <param name="isInDoubt">
    /// Whether an earlier attempt may still succeed. Clients must not be told then that the write has failed.
    /// </param>
    /// <returns>Whether to give the write up and to tell its clients that there is no room.</returns>
    public bool IsOver(StoreUnavailableException failure, bool isInDoubt = false)
    {
        options.Room.Failed(failure, bytes);
        if (!failure.IsFull || isInDoubt)
        {
            _since = null;
            return false;
        }

        _since ??= options.TimeProvider.GetTimestamp();
        if (options.Room.IsFull)
        {
            return true;
        }

        if (options.TimeProvider.GetElapsedTime(_since.Value) < options.RoomPatience)
        {
            return false;
        }

        options.Room.TellClients();
        options.OnNotice?.Invoke(
            $"the store is full; produce requests are rejected until space is freed: {failure.Message}");
        return true;
    }
}
