using Tansu.Adapters.Threads;

namespace Tansu.Broker.Network;

/// <summary>
/// Limits the unanswered requests of one connection and their bytes. The reader waits here at the limit, and unread
/// requests stay with the client, which is the back-pressure. One thread waits and one releases.
/// </summary>
internal sealed class InFlightLimit(long maxBytes)
{
    private readonly Lock _lock = new();
    private TaskCompletionSource? _waiter;
    private int _requests;
    private int _maxRequests;
    private long _bytes;
    private long _wantedBytes;

    /// <summary>The number of unanswered requests.</summary>
    public int Requests => Volatile.Read(ref _requests);

    /// <summary>Waits until the limit allows one more request of this length, and counts it.</summary>
    public ValueTask EnterAsync(int bytes, int maxRequests, CancellationToken cancellationToken)
    {
        TaskCompletionSource waiter;
        lock (_lock)
        {
            _maxRequests = maxRequests;
            if (Fits(bytes))
            {
                Count(bytes);
                return ValueTask.CompletedTask;
            }

            Invariant.Require(_waiter is null, "only one request of a connection waits for room");
            _wantedBytes = bytes;
            waiter = _waiter = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }

        return new ValueTask(waiter.Task.WaitAsync(cancellationToken));
    }

    /// <summary>Stops counting a request that was answered and whose memory was given back.</summary>
    public void Leave(int bytes)
    {
        lock (_lock)
        {
            _requests--;
            _bytes -= bytes;
            Invariant.Require(_requests > 0 || (_requests, _bytes) is (0, 0), "requests leave once, with their bytes");
            if (_waiter is { } waiter && Fits(_wantedBytes))
            {
                _waiter = null;
                Count(_wantedBytes);
                waiter.SetResult();
            }
        }
    }

    private bool Fits(long bytes) => _requests == 0 || (_requests < _maxRequests && _bytes + bytes <= maxBytes);

    private void Count(long bytes)
    {
        _requests++;
        _bytes += bytes;
    }
}
