using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <summary>
/// Reads a log's end concurrently with the replica's loop, so that reads and commits do not wait for each other. At
/// most one read is in flight. A read that finds nothing completes its requests at once. Entries and failures are left
/// to the loop, which alone changes the state. Safe to use from any thread, except for <see cref="ApplyAsync"/>.
/// </summary>
internal sealed class EndReader<TState, TCommand, TEvent, TReply>(
    LogFold<TState, TCommand, TEvent, TReply> fold,
    Waiting<TCommand, TReply> waiting,
    ReplicaOptions options,
    CancellationToken stopping)
    where TState : class
{
    private readonly Lock _lock = new();
    private volatile Finding? _finding;
    private volatile bool _isBusy;
    private bool _isPollDue;
    private long _provenOrder;

    /// <summary>Whether a read is in flight, or its result waits for the loop.</summary>
    public bool IsBusy => _isBusy;

    /// <summary>Whether the state includes all that the log had at this <see cref="ReadOrder"/>.</summary>
    public bool Covers(long arrival) => Volatile.Read(ref _provenOrder) > arrival;

    /// <summary>Notes that the state includes the end that a store request has seen, and completes requests.</summary>
    /// <param name="order">The <see cref="ReadOrder"/> of that read or append.</param>
    public void Prove(long order)
    {
        lock (_lock)
        {
            Volatile.Write(ref _provenOrder, Math.Max(order, _provenOrder));
        }

        CompleteCovered();
    }

    /// <summary>Starts a read if a request or a poll needs one. Otherwise it follows the read in flight.</summary>
    public void Start(bool isPoll = false)
    {
        CompleteCovered();
        lock (_lock)
        {
            _isPollDue |= isPoll;
            if (_isBusy || !TakeWork())
            {
                return;
            }
        }

        _ = ReadAsync();
    }

    /// <summary>Applies the entries that a read has found, or handles its failure. Only the loop calls this.</summary>
    public async ValueTask ApplyAsync()
    {
        if (_finding is not var (read, order))
        {
            return;
        }

        _finding = null;
        try
        {
            var (moved, isEnd, _) = await fold.FinishReadAsync(read, stopping);
            if (moved > 0)
            {
                waiting.Followers.Polled(foundSomething: true);
            }

            if (isEnd)
            {
                Prove(order);
            }
        }
        catch (StoreUnavailableException unavailable)
        {
            fold.TellUnreadable(unavailable);
            await RetryAsync();
        }

        _isBusy = false;
        Start();
    }

    /// <summary>Retries with backoff if requests wait. A failed poll is only repeated after its interval.</summary>
    private async Task RetryAsync()
    {
        if (waiting.Reads.Count == 0)
        {
            fold.Postpone(options.TimeProvider.GetTimestamp());
            return;
        }

        var order = ReadOrder.Next();
        await fold.CatchUpAsync(stopping);
        Prove(order);
    }

    private async Task ReadAsync()
    {
        do
        {
            var order = ReadOrder.Next();
            var read = fold.BeginRead(stopping);
            await read.Heads.Settled();
            if (!read.Heads.IsCompletedSuccessfully || (await read.Heads).Count > 0)
            {
                _finding = new Finding(read, order);
                break;
            }

            fold.NoteEnd(read.BegunAt, read.After);
            Prove(order);
        }
        while (TakeWork());
        waiting.Signal.Wake();
    }

    private bool TakeWork()
    {
        lock (_lock)
        {
            var hasWork = _isPollDue || waiting.Reads.Count > 0;
            _isBusy = hasWork;
            _isPollDue = false;
            return hasWork;
        }
    }

    private void CompleteCovered()
    {
        if (waiting.Reads.Count == 0)
        {
            return;
        }

        waiting.Reads.Complete(request => Covers(request.Arrival) || !fold.IsOlderThan(request.MaxAge));
        if (waiting.Reads.IsDrained)
        {
            // A closed loop waits for the last request.
            waiting.Signal.Wake();
        }
    }

    private sealed record Finding(LogRead Read, long Order);
}
