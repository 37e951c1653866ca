using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <summary>
/// Requests to read a log to its end, which wait for the replica's loop or for a read. Safe to use from any thread.
/// </summary>
/// <param name="timeProvider">The clock of the deadlines.</param>
/// <param name="wakeSignal">Wakes the loop.</param>
internal sealed class CatchUpRequests(TimeProvider timeProvider, WakeSignal wakeSignal)
{
    /// <summary>Requests past their deadline are removed only above this many.</summary>
    private const int FewRequests = 64;

    private readonly Lock _lock = new();
    private readonly List<CatchUpRequest> _waiting = [];

    /// <summary>At this many requests, those past their deadline are removed.</summary>
    private int _cleanUpAt = FewRequests;

    /// <summary>The exception for requests that come too late; null while requests are accepted.</summary>
    private Exception? _refusal;

    /// <summary>The number of waiting requests.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _waiting.Count;
            }
        }
    }

    /// <summary>Whether no request waits and none is accepted any more.</summary>
    public bool IsDrained
    {
        get
        {
            lock (_lock)
            {
                return _refusal is not null && _waiting.Count == 0;
            }
        }
    }

    /// <summary>Adds a request and wakes the loop. The task completes once the loop has seen the log's end.</summary>
    /// <param name="timeout">The deadline of the task.</param>
    /// <param name="maxAge">The time before this call at which the end may have been seen.</param>
    public Task Add(TimeSpan timeout, TimeSpan maxAge) => Add(new CatchUpRequest(maxAge, ReadOrder.Now), timeout);

    /// <summary>Adds a request that may have arrived earlier.</summary>
    public Task Add(CatchUpRequest request, TimeSpan timeout)
    {
        lock (_lock)
        {
            if (_refusal is not null)
            {
                request.Fail(_refusal);
                return request.Task;
            }

            // The loop takes no requests while the store is away, so that they would fill the memory.
            if (_waiting.Count >= _cleanUpAt)
            {
                _waiting.RemoveAll(static pending => pending.Task.IsCompleted);
                _cleanUpAt = Math.Max(FewRequests, _waiting.Count * 2);
            }

            _waiting.Add(request);
        }

        request.SetDeadline(timeout, timeProvider);
        wakeSignal.Wake();
        return request.Task;
    }

    /// <summary>Adds requests that another queue has accepted.</summary>
    public void Adopt(List<CatchUpRequest> requests)
    {
        lock (_lock)
        {
            _waiting.AddRange(requests);
        }
    }

    /// <summary>Completes the requests that need no further read, and removes those past their deadline.</summary>
    public void Complete(Predicate<CatchUpRequest> isCovered)
    {
        lock (_lock)
        {
            // Continuations run asynchronously, so none runs under the lock.
            _waiting.FindAll(isCovered).ForEach(static request => request.Succeed(true));
            _waiting.RemoveAll(static request => request.Task.IsCompleted);
        }
    }

    /// <summary>Takes all waiting requests; null if there is none.</summary>
    public List<CatchUpRequest>? Take()
    {
        lock (_lock)
        {
            if (_waiting.Count == 0)
            {
                return null;
            }

            var taken = new List<CatchUpRequest>(_waiting);
            _waiting.Clear();
            return taken;
        }
    }

    /// <summary>Accepts no more requests. The loop still takes those that wait.</summary>
    /// <param name="refusal">The exception for later requests.</param>
    public void Close(Exception refusal)
    {
        lock (_lock)
        {
            _refusal ??= refusal;
        }
    }

    /// <summary>Fails the waiting requests and all later ones. To be called when the loop has ended.</summary>
    public void Fail(Exception reason)
    {
        lock (_lock)
        {
            _refusal = reason;
        }

        Take()?.ForEach(request => request.Fail(reason));
    }
}

/// <summary>A request to read a log to its end.</summary>
/// <param name="maxAge">The time before the request at which the end may have been seen.</param>
/// <param name="arrival">The <see cref="ReadOrder"/> of the request.</param>
internal sealed class CatchUpRequest(TimeSpan maxAge, long arrival) : Pending<bool>
{
    public TimeSpan MaxAge => maxAge;

    public long Arrival => arrival;
}
