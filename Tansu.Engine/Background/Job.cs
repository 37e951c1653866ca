using Tansu.Adapters.Threads;

namespace Tansu.Engine.Background;

/// <summary>
/// Work that no request asks for. A part of the engine describes it here, and the <see cref="JobRunner"/> runs it again
/// and again. Two runs of a job never overlap.
/// </summary>
/// <param name="name">Names the job in notices and metrics.</param>
/// <param name="runAsync">Does the work once, and returns the pause until the next run.</param>
internal sealed class Job(string name, Func<CancellationToken, Task<Pause>> runAsync)
{
    private volatile WakeSignal? _signal;
    private volatile TaskCompletionSource? _rest;
    private bool _isWoken;
    private long _runs;
    private long _failures;
    private long _dueMs = long.MaxValue;

    /// <summary>Both clocks at the start of the last run.</summary>
    private (DateTimeOffset Time, long Timestamp)? _begun;

    public string Name => name;

    /// <summary>The pause before the first run.</summary>
    public Pause FirstPause { get; init; }

    /// <summary>Whether the time of a suspension counts towards the job's pauses, which must be finite.</summary>
    public bool FollowsCalendar { get; init; }

    /// <summary>The end of such a pause, in milliseconds since 1970; the maximum if there is none.</summary>
    public long DueMs => Volatile.Read(ref _dueMs);

    /// <summary>The pause after a failed run doubles between these times, unless there is a handler.</summary>
    public (TimeSpan First, TimeSpan Longest) Backoff { get; init; } =
        (TimeSpan.FromSeconds(1), TimeSpan.FromMinutes(1));

    /// <summary>
    /// Replaces the notice and the backoff after a failed run. Gets the failure, and whether the run before had the
    /// same one. Returns the pause.
    /// </summary>
    public Func<Exception, bool, Pause>? OnFailure { get; init; }

    /// <summary>
    /// Whether <see cref="OnFailure"/> does not log a failure, because it is a race or is usually reported elsewhere.
    /// </summary>
    public Predicate<Exception> IsQuiet { get; init; } = static _ => false;

    /// <summary>Whether a failure ends the broker.</summary>
    public Predicate<Exception> IsFatal { get; init; } = static _ => false;

    /// <summary>Whether <see cref="Wake"/> was called between the start of the last run and that of this one.</summary>
    public bool WasWoken { get; private set; }

    /// <summary>Whether the last run that has ended has failed.</summary>
    public bool IsFailing { get; set; }

    /// <summary>Whether the log has a cause for the current series of failures.</summary>
    public bool IsExplained { get; set; }

    /// <summary>The last failure, if the run before it had failed too.</summary>
    public Exception? LastingFailure { get; set; }

    public JobCounts Counts => new(name, Volatile.Read(ref _runs), Volatile.Read(ref _failures));

    /// <summary>Asks for a run soon. A run under way does not count. Any thread may call this at any time.</summary>
    public void Wake()
    {
        Interlocked.Exchange(ref _isWoken, true);
        _signal?.Wake();
    }

    /// <summary>Ends the pause after a failed run, because the cause has gone. Any thread may call this.</summary>
    public void RetryIfFailing()
    {
        if (IsFailing)
        {
            EndPause();
        }
    }

    /// <summary>Ends both parts of the pause of a job that fails or follows the calendar.</summary>
    public void EndPause()
    {
        Wake();
        _rest?.TrySetResult();
    }

    /// <summary>Declares the current pause to be over by the calendar.</summary>
    public void MakeDue() => Volatile.Write(ref _dueMs, 0);

    /// <summary>Lets a pause pass. Never continues on the caller's stack, which may hold a lock.</summary>
    internal async Task WaitAsync(Pause pause, TimeProvider clock, CancellationToken stopping)
    {
        var signal = _signal ??= new WakeSignal(clock);
        if (FollowsCalendar)
        {
            // Count from the start of the last run, during which the machine may have been suspended.
            var now = _begun is var (time, timestamp) ? time + clock.GetElapsedTime(timestamp) : clock.GetUtcNow();
            var due = now + (pause.Rest > TimeSpan.Zero ? pause.Rest : TimeSpan.Zero) + pause.Idle.GetValueOrDefault();
            Volatile.Write(ref _dueMs, due.ToUnixTimeMilliseconds());
        }

        if (pause.Rest > TimeSpan.Zero && (IsFailing || FollowsCalendar))
        {
            _rest = new(TaskCreationOptions.RunContinuationsAsynchronously);
            await _rest.Task.WaitAsync(pause.Rest, clock, stopping).Settled();
        }
        else if (pause.Rest > TimeSpan.Zero)
        {
            await Task.Delay(pause.Rest, clock, stopping).Settled();
        }

        signal.Reset();
        if (pause.Idle is { } idle && !Volatile.Read(ref _isWoken) && !stopping.IsCancellationRequested)
        {
            await signal.WaitAsync(idle);
        }
        else if (pause.Rest <= TimeSpan.Zero)
        {
            await Task.Yield();
        }

        Volatile.Write(ref _dueMs, long.MaxValue);
        _begun = (clock.GetUtcNow(), clock.GetTimestamp());
    }

    internal Task<Pause> RunAsync(CancellationToken stopping)
    {
        WasWoken = Interlocked.Exchange(ref _isWoken, false);
        Interlocked.Increment(ref _runs);
        return runAsync(stopping);
    }

    internal void CountFailure() => Interlocked.Increment(ref _failures);
}
