using Tansu.Domain;

namespace Tansu.Engine.Background;

/// <summary>Ends the pauses that are over by the wall clock, since timers ignore the time of a sleep.</summary>
/// <param name="runner">The jobs.</param>
/// <param name="checkClockAsync">Gets the store's time within a timeout; false if that fails.</param>
/// <param name="options">The clocks.</param>
internal sealed class CalendarWatch(JobRunner runner, Func<TimeSpan, Task<bool>> checkClockAsync, CommonOptions options)
{
    private static readonly Pause Tick = Pause.Of(TimeSpan.FromSeconds(1));

    /// <summary>Whether the store was asked about the overdue jobs. A wrong clock must not cause polling.</summary>
    private bool _hasAsked;

    public Job Job => field ??= new("calendar", RunAsync);

    private long NowMs => options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    private bool TrustsClock =>
        options.StoreClock?.StoreTime is not { } time || Duties.trustsClock(NowMs, time.ToUnixTimeMilliseconds());

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        if (runner.FindOverdue(NowMs).Length == 0)
        {
            _hasAsked = false;
            return Tick;
        }

        await Task.Delay(TimeSpan.FromMilliseconds(Duties.WakeDelayMs), options.TimeProvider, stopping);
        if (!TrustsClock && !_hasAsked)
        {
            // After a suspension, the store's time is old until its first response.
            _hasAsked = await checkClockAsync(options.StoreTimeout).WaitAsync(stopping);
        }

        if (TrustsClock)
        {
            Array.ForEach(runner.FindOverdue(NowMs), static job => job.EndPause());
        }

        return Tick;
    }
}
