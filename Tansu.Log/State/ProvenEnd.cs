namespace Tansu.Log;

/// <summary>
/// The newest proof of where a log has ended. It compares timestamps of one clock only by their order, so it holds
/// however long a message was under way or a machine was suspended. Safe to use from any thread.
/// </summary>
/// <remarks>
/// A proof is the answer to a request that this broker has made. A pushed entry is none: it may be of any age.
/// </remarks>
/// <param name="clock">The clock of all timestamps.</param>
internal sealed class ProvenEnd(TimeProvider clock)
{
    private readonly Lock _lock = new();
    private long _askedAt = long.MinValue;
    private long _entryNumber;

    /// <summary>The timestamp to take before a request.</summary>
    public long Now => clock.GetTimestamp();

    /// <summary>Notes that the log had no later entry at some moment since a request was made.</summary>
    /// <param name="askedAt">A timestamp from before the request.</param>
    /// <param name="entryNumber">The entry; 0 if the request has proved nothing.</param>
    public void Note(long askedAt, long entryNumber)
    {
        lock (_lock)
        {
            if (entryNumber > 0 && askedAt > _askedAt)
            {
                (_askedAt, _entryNumber) = (askedAt, entryNumber);
            }
        }
    }

    /// <summary>An entry that had no successor at some moment after a timestamp; 0 if none is known.</summary>
    public long Since(long timestamp)
    {
        lock (_lock)
        {
            return _askedAt > timestamp ? _entryNumber : 0;
        }
    }
}
