using Tansu.Domain;

namespace Tansu.Engine.Background;

/// <summary>Ends the pauses that are over by the wall clock, since timers ignore the time of a sleep.</summary>
/// <param name="runner">The jobs.</param>
/// <param name="checkClockAsync">Gets the store's time within a timeout; false if that fails.</param>
/// <param name="options">The clocks.</param>
internal sealed class CalendarWatch(JobRunner runner, Func<TimeSpan, Task<bool>> checkClockAsync, CommonOptions options)
{
    private static readonly Pause Tick = Pause.Of(TimeSpan.FromSeconds(1));

    /// <summary>The time for a wall clock to be corrected. A lasting lead may be the fault of the store.</summary>
    private static readonly TimeSpan MaxCorrectionTime = TimeSpan.FromMinutes(1);

    /// <summary>Whether the store was asked about the clock's lead. A wrong clock must not cause polling.</summary>
    private bool _hasAsked;

    /// <summary>The timestamp at which the wall clock was last trusted; negative if never.</summary>
    private long _trustedAt = -1;

    public Job Job => field ??= new("calendar", RunAsync);

    /// <summary>Whether the wall clock has just jumped ahead of the store's, so that nothing may expire.</summary>
    public bool DoubtsClock => Volatile.Read(ref _trustedAt) is >= 0 and var trustedAt
        && options.TimeProvider.GetElapsedTime(trustedAt) < MaxCorrectionTime
        && !TrustsClock;

    private long NowMs => options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    private bool TrustsClock =>
        options.StoreClock?.StoreTime is not { } time || Duties.trustsClock(NowMs, time.ToUnixTimeMilliseconds());

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        if (!TrustsClock && !_hasAsked)
        {
            // After a suspension, the store's time is old until its first response.
            _hasAsked = await checkClockAsync(options.StoreTimeout).WaitAsync(stopping);
        }

        if (!TrustsClock)
        {
            return Tick;
        }

        _hasAsked = false;
        Volatile.Write(ref _trustedAt, options.TimeProvider.GetTimestamp());
        var nowMs = NowMs;
        if (runner.FindOverdue(nowMs).Length > 0)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(Duties.WakeDelayMs), options.TimeProvider, stopping);
            Array.ForEach(runner.FindOverdue(nowMs), static job => job.EndPause());
        }

        return Tick;
    }
}
