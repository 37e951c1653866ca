using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Domain.Writers;

namespace Tansu.Engine.Health;

/// <summary>
/// Watches one kind of this broker's requests to a store, which costs no request, and sends probes of that kind. Safe
/// to use from any thread.
/// </summary>
/// <param name="name">Names the requests for the operator.</param>
/// <param name="keys">The place of the probes, which come and go as the keys of links do.</param>
/// <param name="isWrite">Whether a probe writes. Otherwise it looks for an object that does not exist.</param>
/// <param name="peers">The links. A broker without any has no witness, and watches nothing.</param>
/// <param name="clock">The clock.</param>
internal sealed class StoreWay(string name, StoredKeys keys, bool isWrite, Peers peers, TimeProvider clock)
    : IRequestWatch, IComparedRequests
{
    /// <summary>The time that a request's bytes take at this rate is not held against the store.</summary>
    private const double BytesPerSecond = 4 * 1024 * 1024;

    /// <summary>A store that has answered no request for this long is in doubt.</summary>
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan LongestTrust = TimeSpan.FromMinutes(5);

    private readonly Lock _lock = new();
    private (long, long, long) _latestTicks;

    /// <summary>The time of a request that a comparison has shown to be usual.</summary>
    private long _agreedTicks;
    private long _agreedAt;

    /// <summary>The time for which that comparison counts. It begins short: a witness may be late by chance.</summary>
    private TimeSpan _trust;
    private long? _unansweredSince;
    private int _lateInARow;
    private bool _isLookPlanned;

    public string Name => name;

    /// <summary>Asks for a call of <see cref="UntilDoubt"/>.</summary>
    public Action? OnNews { get; set; }

    /// <summary>The least time of the last three requests, on which a store's tail has no effect.</summary>
    public TimeSpan Recent
    {
        get
        {
            lock (_lock)
            {
                return new(Math.Min(_latestTicks.Item1, Math.Min(_latestTicks.Item2, _latestTicks.Item3)));
            }
        }
    }

    public void OnSent()
    {
        if (peers.Linked.Count == 0)
        {
            return;
        }

        bool isNews;
        lock (_lock)
        {
            _unansweredSince ??= clock.GetTimestamp();
            (isNews, _isLookPlanned) = (!_isLookPlanned, true);
        }

        (isNews ? OnNews : null)?.Invoke();
    }

    public void OnAnswered(TimeSpan took, long bytes)
    {
        if (peers.Linked.Count == 0 && _unansweredSince is null)
        {
            return;
        }

        took -= TimeSpan.FromSeconds(bytes / BytesPerSecond);
        bool isNews;
        lock (_lock)
        {
            _latestTicks = (Math.Max(0, took.Ticks), _latestTicks.Item1, _latestTicks.Item2);
            _trust = took > FitnessModule.limit(TimeSpan.Zero) ? _trust : TimeSpan.Zero;
            _agreedTicks = clock.GetElapsedTime(_agreedAt) < _trust ? Math.Min(_agreedTicks, Recent.Ticks) : 0;
            _lateInARow = took > FitnessModule.limit(new(_agreedTicks)) ? _lateInARow + 1 : 0;
            (isNews, _unansweredSince) = (_lateInARow == 2, null);
        }

        (isNews ? OnNews : null)?.Invoke();
    }

    public TimeSpan? UntilDoubt()
    {
        lock (_lock)
        {
            var patience = FitnessModule.patience(Silence, new(_agreedTicks));
            TimeSpan? left = _lateInARow >= 2 ? TimeSpan.Zero
                : _unansweredSince is { } since ? patience - clock.GetElapsedTime(since)
                : null;
            _isLookPlanned = left is not null;
            return left < TimeSpan.Zero ? TimeSpan.Zero : left;
        }
    }

    /// <summary>Ends the doubt, since other brokers are no quicker. The recent times are then the usual ones.</summary>
    public void Accept()
    {
        lock (_lock)
        {
            (_agreedTicks, _lateInARow, _unansweredSince) = (Recent.Ticks, 0, null);
            _agreedAt = clock.GetTimestamp();
            _trust = _trust < LongestTrust / 2 ? (_trust * 2) + Silence : LongestTrust;
        }
    }

    public Task<bool> ProbeAsync(CancellationToken stopping) => keys.ProbeAsync(isWrite, stopping);
}
