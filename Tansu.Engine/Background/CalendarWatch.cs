using Tansu.Domain;

namespace Tansu.Engine.Background;

/// <summary>Ends the pauses that are over by the wall clock, since timers ignore the time of a sleep.</summary>
/// <param name="runner">The jobs.</param>
/// <param name="clock">The broker's uptime.</param>
/// <param name="checkClockAsync">Gets the store's time within a timeout; false if that fails.</param>
/// <param name="options">The clocks.</param>
internal sealed class CalendarWatch(
    JobRunner runner, WakeClock clock, Func<TimeSpan, Task<bool>> checkClockAsync, CommonOptions options)
{
    private static readonly Pause Tick = Pause.Of(TimeSpan.FromSeconds(1));

    /// <summary>Whether the store was asked about the clock's lead. A wrong clock must not cause polling.</summary>
    private bool _hasAsked;
    private int _suspensions;

    /// <summary>Runs once after each suspension, when the wall clock agrees with the store's.</summary>
    public required Action OnResumed { get; init; }

    public Job Job => field ??= new("calendar", RunAsync);

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        if (clock.Read().Leading.IsSome && !_hasAsked)
        {
            // After a suspension, the store's time is old until its first response.
            _hasAsked = await checkClockAsync(options.StoreTimeout).WaitAsync(stopping);
        }

        var uptime = clock.Read();
        if (uptime.Leading.IsSome)
        {
            return Tick;
        }

        _hasAsked = false;
        if (uptime.Suspensions != _suspensions)
        {
            _suspensions = uptime.Suspensions;
            OnResumed();
        }

        if (runner.FindOverdue(uptime.ReadAtMs).Length > 0)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(Duties.WakeDelayMs), options.TimeProvider, stopping);
            Array.ForEach(runner.FindOverdue(uptime.ReadAtMs), static job => job.EndPause());
        }

        return Tick;
    }
}
