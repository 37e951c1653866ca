namespace Tansu.Adapters.Stores;

/// <summary>
/// Notices when a store answers again after an outage, and reports how long the outage was. Safe to use from any
/// thread.
/// </summary>
/// <param name="onEnd">Receives the length of the outage. Must not throw.</param>
/// <param name="clock">The clock for durations.</param>
public sealed class StoreOutage(Action<TimeSpan> onEnd, TimeProvider clock)
{
    /// <summary>
    /// The shortest outage that is reported. Single failures beside requests that succeed are not an outage.
    /// </summary>
    private static readonly TimeSpan Shortest = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private long _since;
    private volatile bool _isAway;
    private volatile bool _isOngoing;

    /// <summary>Whether the last request has failed.</summary>
    public bool IsAway => _isAway;

    /// <summary>Notes that a request failed.</summary>
    /// <param name="begunAt">
    /// Timestamp at which the request was sent: a store that hangs has been away since then.
    /// </param>
    internal void Failed(long begunAt)
    {
        lock (_lock)
        {
            _isAway = true;
            if (!_isOngoing)
            {
                _since = begunAt;
                _isOngoing = true;
            }
        }
    }

    /// <summary>Notes that a request succeeded.</summary>
    /// <param name="hasRecovered">Whether both reads and writes succeed. Only that ends an outage.</param>
    internal void Succeeded(bool hasRecovered)
    {
        if (!_isOngoing)
        {
            return;
        }

        TimeSpan away;
        lock (_lock)
        {
            _isAway = false;
            if (!_isOngoing || !hasRecovered)
            {
                return;
            }

            away = clock.GetElapsedTime(_since);
            _isOngoing = false;
        }

        if (away >= Shortest)
        {
            onEnd(away);
        }
    }
}
