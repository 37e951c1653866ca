namespace Tansu.Adapters.Threads;

/// <summary>
/// A task with a deadline. The deadline is a timer and not <c>Task.WaitAsync</c>, which would use the thread pool and
/// could not be simulated.
/// </summary>
/// <param name="isBrief">
/// Whether code that awaits the task is brief enough to run inside of the call that completes it.
/// </param>
internal class Pending<TResult>(bool isBrief = false)
    : TaskCompletionSource<TResult>(isBrief ? TaskCreationOptions.None : TaskCreationOptions.RunContinuationsAsynchronously)
{
    private ITimer? _deadline;

    /// <summary>Whether code that awaits the task runs on the thread that completes it.</summary>
    public bool IsBrief => (Task.CreationOptions & TaskCreationOptions.RunContinuationsAsynchronously) == 0;

    /// <summary>Fails the task with <see cref="TimeoutException"/> if it has not completed in time.</summary>
    public void SetDeadline(TimeSpan timeout, TimeProvider timeProvider)
    {
        if (timeout == Timeout.InfiniteTimeSpan || Task.IsCompleted)
        {
            return;
        }

        // Store the timer before it starts, so that the thread that completes the task can dispose it.
        var deadline = timeProvider.CreateTimer(
            static pending => ((Pending<TResult>)pending!).Expire(),
            this,
            Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan);
        Volatile.Write(ref _deadline, deadline);
        deadline.Change(timeout, Timeout.InfiniteTimeSpan);
        if (Task.IsCompleted)
        {
            deadline.Dispose();
        }
    }

    /// <summary>Completes the task with a result, unless it has completed before.</summary>
    public void Succeed(TResult result)
    {
        TrySetResult(result);
        Volatile.Read(ref _deadline)?.Dispose();
    }

    /// <summary>Fails the task, unless it has completed before. Many tasks may get the same reason.</summary>
    public virtual void Fail(Exception reason)
    {
        TrySetException(SharedFailure.Copy(reason));
        Volatile.Read(ref _deadline)?.Dispose();
    }

    /// <summary>Completes a task that nothing awaits. False if it has completed before.</summary>
    protected bool TryEnd()
    {
        var isFirst = TrySetResult(default!);
        Volatile.Read(ref _deadline)?.Dispose();
        return isFirst;
    }

    /// <summary>Called after the deadline has failed the task.</summary>
    protected virtual void OnExpired()
    {
    }

    private void Expire()
    {
        if (Task.IsCompleted)
        {
            return;
        }

        Fail(new TimeoutException("Timed out waiting for storage; the outcome is unknown."));
        OnExpired();
    }
}
