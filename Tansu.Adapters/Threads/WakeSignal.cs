using System.Threading.Tasks.Sources;

namespace Tansu.Adapters.Threads;

/// <summary>Wakes a loop that has nothing to do. Any thread wakes it; one loop waits.</summary>
/// <remarks>
/// The wait does not use <c>Task.WaitAsync</c>, which would use the thread pool and could not be simulated.
/// </remarks>
/// <param name="timeProvider">The clock.</param>
internal sealed class WakeSignal(TimeProvider timeProvider) : IValueTaskSource
{
    private readonly Lock _lock = new();
    private ManualResetValueTaskSourceCore<bool> _wait;
    private bool _isLoopWaiting;
    private bool _isGiven;

    /// <summary>Ends a wait that has lasted long enough. Used by the loop only.</summary>
    private ITimer? _timer;

    /// <summary>The id of the thread that was lent to the loop; 0 for none. Used by the loop only.</summary>
    private int _lentThreadId;

    /// <summary>
    /// Whether the loop runs on a lent thread, whose owner goes on when the loop waits. To be read by the loop only.
    /// </summary>
    public bool IsOnLentThread => _lentThreadId == Environment.CurrentManagedThreadId;

    /// <summary>Wakes the loop on a thread of the pool.</summary>
    public void Wake() => Wake(lendsThread: false);

    /// <summary>
    /// Lends the calling thread to the loop until the loop waits for something, which saves waking another thread. A
    /// thread that postpones loops (<see cref="ThisThread"/>) does so later. The caller must hold no lock.
    /// </summary>
    public void RunLoopHere()
    {
        if (!ThisThread.TryPostpone(this))
        {
            Wake(lendsThread: true);
        }
    }

    /// <summary>Wakes the loop if it waits, on the calling thread or on one of the pool.</summary>
    internal void Wake(bool lendsThread)
    {
        lock (_lock)
        {
            _isGiven = true;
            if (!_isLoopWaiting)
            {
                return;
            }

            _isLoopWaiting = false;
        }

        _lentThreadId = lendsThread ? Environment.CurrentManagedThreadId : 0;
        _wait.RunContinuationsAsynchronously = !lendsThread;
        _wait.SetResult(true);
    }

    /// <summary>
    /// Forgets earlier signals. The loop calls this before it looks for work, so that it misses none that comes later.
    /// </summary>
    public void Reset()
    {
        lock (_lock)
        {
            _isGiven = false;
        }
    }

    /// <summary>
    /// Waits for a signal since <see cref="Reset"/>, or until some time has passed. The wait may also end for no
    /// reason.
    /// </summary>
    public ValueTask WaitAsync(TimeSpan atMost)
    {
        _timer ??= timeProvider.CreateTimer(
            static signal => ((WakeSignal)signal!).Wake(),
            this,
            Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan);

        // Timers count whole milliseconds, so the loop would spin through a fraction.
        _timer.Change(TimeSpan.FromMilliseconds(Math.Ceiling(atMost.TotalMilliseconds)), Timeout.InfiniteTimeSpan);
        lock (_lock)
        {
            _lentThreadId = 0;
            if (_isGiven)
            {
                return ValueTask.CompletedTask;
            }

            _wait.Reset();
            _isLoopWaiting = true;
            return new ValueTask(this, _wait.Version);
        }
    }

    /// <summary>Returns a lent thread to its owner: the loop continues on the thread pool.</summary>
    public async ValueTask ContinueElsewhereAsync()
    {
        if (IsOnLentThread)
        {
            await Task.Yield();
            _lentThreadId = 0;
        }
    }

    void IValueTaskSource.GetResult(short token) => _wait.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _wait.GetStatus(token);

    void IValueTaskSource.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _wait.OnCompleted(continuation, state, token, flags);
}
