namespace Tansu.Adapters.Stores;

/// <summary>
/// The machine's clocks, plus the time that they have missed according to the store's responses. Both clocks of a
/// virtual machine may freeze while it is suspended. Safe to use from any thread.
/// </summary>
/// <remarks>
/// Use this clock to expire leases and caches, never to delete data: a store whose clock jumps ahead looks the same as
/// a suspension. The clock follows the store's foremost server. Timers are the machine's.
/// <c>docs/internals/clocks.md</c> bounds the error.
/// </remarks>
/// <param name="machine">The machine's clocks.</param>
public sealed class StoreClock(TimeProvider machine) : TimeProvider
{
    /// <summary>The resolution of HTTP's Date header.</summary>
    private static readonly TimeSpan Resolution = TimeSpan.FromSeconds(1);

    /// <summary>Smaller differences come from rounding and latency.</summary>
    private static readonly TimeSpan MinFreeze = TimeSpan.FromSeconds(2);

    /// <summary>Request signatures allow this skew. A time that is further ahead of a later one was wrong.</summary>
    private static readonly TimeSpan MaxServerSkew = TimeSpan.FromMinutes(15);

    /// <summary>A server that lags by more could hide a freeze as long as the grace period of trims.</summary>
    private static readonly TimeSpan HarmlessSkew = TimeSpan.FromSeconds(20);

    /// <summary>The clock follows a server for this long after its last response.</summary>
    private static readonly TimeSpan Memory = TimeSpan.FromMinutes(10);

    private readonly Lock _gate = new();

    /// <summary>A timestamp of this clock, and a lower bound of the store's time at that timestamp.</summary>
    private (long Timestamp, DateTimeOffset Time)? _anchor;

    /// <summary>The machine's timestamp of the last response that agreed with the anchor.</summary>
    private long _agreedAt;

    /// <summary>The distance from that lower bound to the upper bound.</summary>
    private TimeSpan _uncertainty;

    /// <summary>The store's lead over the wall clock in the first response, which no suspension explains.</summary>
    private TimeSpan? _initialLead;

    /// <summary>The time that the monotonic clock has missed, in the unit of timestamps.</summary>
    private long _missed;

    private long _freezeSeenAt = long.MinValue;

    /// <inheritdoc/>
    public override long TimestampFrequency => machine.TimestampFrequency;

    /// <summary>The machine's timestamp when a response last revealed a freeze; null if none has.</summary>
    public long? FreezeSeenAt => Volatile.Read(ref _freezeSeenAt) is > long.MinValue and var seenAt ? seenAt : null;

    /// <summary>A lower bound of the store's current time; null before the first report.</summary>
    public DateTimeOffset? StoreTime
    {
        get
        {
            lock (_gate)
            {
                return _anchor is var (timestamp, time) ? time + GetElapsedTime(timestamp) : null;
            }
        }
    }

    /// <summary>How far the wall clock has fallen behind the store's. Zero again once the wall clock is set.</summary>
    public TimeSpan WallClockLag =>
        StoreTime - machine.GetUtcNow() - _initialLead is { } lag && lag >= MinFreeze ? lag : TimeSpan.Zero;

    /// <inheritdoc/>
    public override long GetTimestamp() => machine.GetTimestamp() + Volatile.Read(ref _missed);

    /// <inheritdoc/>
    public override DateTimeOffset GetUtcNow() => machine.GetUtcNow() + WallClockLag;

    /// <inheritdoc/>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        machine.CreateTimer(callback, state, dueTime, period);

    /// <summary>
    /// Returns an upper bound of the time that the machine has missed since a timestamp of its own clock. Zero if no
    /// response has revealed a freeze since then.
    /// </summary>
    public TimeSpan MissedSince(long machineTimestamp) => FreezeSeenAt > machineTimestamp
        ? GetElapsedTime(0, Volatile.Read(ref _missed))
        : TimeSpan.Zero;

    /// <summary>Records the time in a response. A store calls this before it returns the response's result.</summary>
    /// <param name="sentAt">The result of this clock's <see cref="GetTimestamp"/> before the request was sent.</param>
    /// <param name="storeTime">The store's time while it handled the request, possibly cut to whole seconds.</param>
    /// <returns>False if the time lags so far that it cannot rule out a freeze.</returns>
    public bool Report(long sentAt, DateTimeOffset storeTime)
    {
        lock (_gate)
        {
            var now = GetTimestamp();
            var uncertainty = GetElapsedTime(sentAt, now) + Resolution;
            _initialLead ??= Positive(storeTime - machine.GetUtcNow());

            // A response that waited in the socket during a freeze is old, but so is its request: it is no reset.
            var lag = StoreTime - storeTime - uncertainty ?? TimeSpan.MaxValue;
            if (lag > MaxServerSkew || (lag > MinFreeze && machine.GetElapsedTime(_agreedAt) > Memory))
            {
                (_anchor, _uncertainty, _agreedAt) = ((now, storeTime), uncertainty, machine.GetTimestamp());
                return lag == TimeSpan.MaxValue || lag <= HarmlessSkew;
            }

            var lead = -lag - uncertainty;
            _agreedAt = lag > MinFreeze ? _agreedAt : machine.GetTimestamp();
            if (lead > _uncertainty)
            {
                Skip(lead - _uncertainty);
            }

            if (lead > TimeSpan.Zero)
            {
                _anchor = (GetTimestamp(), storeTime);
            }

            var upperBound = lead + uncertainty < _uncertainty ? lead + uncertainty : _uncertainty;
            _uncertainty = Positive(upperBound - Positive(lead));
            return lag <= HarmlessSkew;
        }
    }

    private static TimeSpan Positive(TimeSpan time) => time > TimeSpan.Zero ? time : TimeSpan.Zero;

    private void Skip(TimeSpan missed)
    {
        // No lease lasts more than a year, and an absurd date must not make timestamps overflow.
        var seconds = Math.Min(missed.TotalSeconds, TimeSpan.FromDays(366).TotalSeconds);
        Volatile.Write(ref _missed, _missed + (long)(seconds * TimestampFrequency));
        if (missed >= MinFreeze)
        {
            Volatile.Write(ref _freezeSeenAt, machine.GetTimestamp());
        }
    }
}
