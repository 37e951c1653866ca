using Tansu.Adapters.Threads;

namespace Tansu.Broker.Network;

/// <summary>
/// Counts the requests and replies of one connection, so that a request can wait until all earlier ones have their
/// reply. One thread starts requests and waits; another one counts replies.
/// </summary>
internal sealed class AnswerOrder
{
    private readonly Lock _lock = new();
    private TaskCompletionSource? _waiter;
    private long _started;
    private long _answered;

    /// <summary>Counts a request. Not to be called while <see cref="UntilAllAnsweredAsync"/> waits.</summary>
    public void Start() => _started++;

    /// <summary>Counts the reply to the oldest request without one.</summary>
    public void Answer()
    {
        TaskCompletionSource? waiter = null;
        lock (_lock)
        {
            _answered++;
            Invariant.Require(_answered <= _started, "a connection has no more replies than requests");
            if (_waiter is not null && _answered == _started)
            {
                (waiter, _waiter) = (_waiter, null);
            }
        }

        waiter?.SetResult();
    }

    /// <summary>Waits until every started request has its reply.</summary>
    /// <exception cref="OperationCanceledException">The token was cancelled first.</exception>
    public ValueTask UntilAllAnsweredAsync(CancellationToken cancellationToken)
    {
        TaskCompletionSource waiter;
        lock (_lock)
        {
            if (_answered == _started)
            {
                return ValueTask.CompletedTask;
            }

            Invariant.Require(_waiter is null, "only one request of a connection waits for earlier replies");
            waiter = _waiter = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }

        return new ValueTask(waiter.Task.WaitAsync(cancellationToken));
    }
}
