using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>The loop of a replica, which reads other brokers' entries and commits the waiting commands.</summary>
internal sealed class ReplicaLoop<TState, TCommand, TEvent, TReply>(
    LogFold<TState, TCommand, TEvent, TReply> fold,
    Committer<TState, TCommand, TEvent, TReply> committer,
    LogLinks<TState, TCommand, TEvent, TReply>? links,
    EndReader<TState, TCommand, TEvent, TReply> reader,
    Waiting<TCommand, TReply> waiting,
    ParkedCommands<TState, TCommand, TEvent, TReply> parked,
    Turn turn,
    ReplicaOptions options,
    CancellationToken stopping)
    where TState : class
{
    private readonly Company _company = new(options.Peers, options.CompanyEntries);
    private volatile bool _isRead;

    /// <summary>False until the first use has read a log that was opened unread.</summary>
    public bool IsRead => _isRead;

    /// <summary>Whether a broker that is not linked has appended one of the last entries.</summary>
    public bool HasCompany => _company.IsThere(fold.Current.EntryNumber);

    /// <summary>Whether the log is read, and no other broker is known to write it.</summary>
    public bool IsSoleWriter => IsRead && !HasCompany && links?.Router.Writer is null;

    /// <summary>Whether a response of the store or of the writer is outstanding.</summary>
    private bool IsAwaiting => reader.IsBusy || links is { IsBusy: true };

    /// <summary>Whether commands wait for the loop, whether they can go on yet or not.</summary>
    private bool HasCommands => waiting.Commands.Count > 0 || parked.IsDue || links is { Router.HasCommands: true };

    /// <summary>Begins to look out for other brokers, once the log is read.</summary>
    public void NoteRead()
    {
        options.Disruptions?.NoteOpened(fold.Current.TimeMs);
        fold.OnEntryOfOther = (entryNumber, writerId) =>
        {
            options.Disruptions?.NoteEntry(fold.Current.TimeMs);
            links?.Router.Forwarder.OnEntry(entryNumber, writerId);
            if (options.Peers?.Find(fold.WriterId) is null)
            {
                options.OnUnlinkedEntry?.Invoke();
            }

            if (_company.TryNote(entryNumber, writerId))
            {
                options.Peers?.NoteEntry(fold.WriterId, fold.Age);
                links?.MeetWriter();
            }
        };
        links?.Start(_company);
        _isRead = true;
    }

    /// <summary>Takes no more commands and requests. The loop ends when it has finished the waiting ones.</summary>
    public void Close()
    {
        var refusal = new TimeoutException("The broker is stopping.");
        waiting.Commands.Close(refusal);
        waiting.CatchUps.Close(refusal);
        waiting.Reads.Close(refusal);
        links?.Router.Writing.Close();
        waiting.Signal.Wake();
    }

    /// <summary>Runs until the loop is closed and has no work left, is cancelled, or the store refuses.</summary>
    /// <param name="checkAsync">The check of a log that is not read yet; otherwise null.</param>
    public async Task RunAsync(Func<Func<Task>, CancellationToken, Task>? checkAsync)
    {
        stopping.Register(waiting.Signal.Wake);

        // The caller goes on at once, and the loop runs on its scheduler.
        await Task.Yield();
        Round<TState, TCommand, TEvent, TReply>? round = null;
        List<CatchUpRequest>? catchUps = null;
        var clock = options.TimeProvider;
        long? lastCommit = null;
        try
        {
            if (checkAsync is not null && !await ReadAtFirstUseAsync(checkAsync))
            {
                return;
            }

            while (true)
            {
                // Reset before the checks, so that closing and cancelling, which give the signal, are not missed.
                waiting.Signal.Reset();
                await reader.ApplyAsync();
                if (links is not null && !stopping.IsCancellationRequested && await links.HearAsync())
                {
                    await committer.CommitAsync(new(fold.Decider, []) { IsFence = true });
                    continue;
                }

                if (waiting.IsDrained && parked.IsEmpty && !IsAwaiting)
                {
                    return;
                }

                stopping.ThrowIfCancellationRequested();
                catchUps = waiting.CatchUps.Take();
                if (catchUps is not null)
                {
                    await ReadEndAsync(catchUps);
                    catchUps = null;
                }

                var writer = links?.Router.Writer;
                var hasCompany = HasCompany;
                waiting.Commands.IsRacing = hasCompany;
                if (writer is null
                    && ((turn.IsOver(hasCompany) && HasCommands) || links?.Router.Writing.TryPassOn() == true))
                {
                    await turn.GiveWayAsync(stopping);
                    continue;
                }

                var rest = writer is null && lastCommit is { } last ? RestAfter(last) : TimeSpan.Zero;
                if (rest <= TimeSpan.Zero && (round = Take(writer)) is not null)
                {
                    lastCommit = writer is null ? clock.GetTimestamp() : lastCommit;
                    turn.Begin();
                    waiting.Returning.NoteBegun();
                    await committer.CommitAsync(round);
                    round = null;
                    waiting.Followers.Committed(HasCompany);
                    if (HasCommands)
                    {
                        // A lent thread commits once and then returns to its clients.
                        await waiting.Signal.ContinueElsewhereAsync();
                    }

                    continue;
                }

                if (PollOrFindWait(writer, rest) is { } wait)
                {
                    await waiting.Signal.WaitAsync(wait);
                }
            }
        }
        catch (Exception failure)
        {
            var isStopped = failure is OperationCanceledException && stopping.IsCancellationRequested;
            FailWaiting(failure, isStopped, round, catchUps);
            if (!isStopped)
            {
                throw;
            }
        }
        finally
        {
            links?.End();
        }
    }

    /// <summary>Polls the log if that is due, and returns null. Otherwise returns the time to sleep.</summary>
    private TimeSpan? PollOrFindWait(Peer? writer, TimeSpan rest)
    {
        // An append finds new entries as a poll does, so do not poll before a commit.
        var hasCommands = HasCommands;
        var poll = hasCommands || IsAwaiting
            ? Timeout.InfiniteTimeSpan
            : waiting.Followers.UntilPoll(fold.ConfirmedAt, isPushed: writer is not null);
        if (poll == TimeSpan.Zero)
        {
            Poll(writer);
            return null;
        }

        var wait = hasCommands && rest > TimeSpan.Zero ? rest : poll;
        return links?.NotLate(wait) ?? wait;
    }

    /// <summary>Fails everything that waits for the loop. The outcome of a commit in flight is unknown.</summary>
    private void FailWaiting(
        Exception failure,
        bool isStopped,
        Round<TState, TCommand, TEvent, TReply>? round,
        List<CatchUpRequest>? catchUps)
    {
        var reason = isStopped || failure is ClusterMovedException or StoreRolledBackException
            ? new TimeoutException($"The broker stopped before the outcome in log {fold.LogName} was known.")
            : failure;
        round?.Fail(reason);
        parked.Take().ForEach(pending => pending.GiveUp(reason));
        catchUps?.ForEach(caughtUp => caughtUp.Fail(reason));
        links?.Fail(reason);
        waiting.Commands.Fail(reason);
        waiting.CatchUps.Fail(reason);
        waiting.Reads.Fail(reason);
    }

    /// <summary>The time until the next commit may begin, given the timestamp at which the last one began.</summary>
    private TimeSpan RestAfter(long lastCommit)
    {
        var interval = options.CommitInterval - options.TimeProvider.GetElapsedTime(lastCommit);
        return interval > TimeSpan.Zero ? interval : waiting.Returning.Rest();
    }

    /// <summary>Takes the next round; null if no command can go on.</summary>
    private Round<TState, TCommand, TEvent, TReply>? Take(Peer? writer)
    {
        var isDue = parked.IsDue;
        var commands = isDue ? [] : links is null ? waiting.Commands.Take() : links.Router.Take(writer);
        return !isDue && commands.Count == 0 ? null
            : parked.IsEmpty ? new(fold.Decider, commands)
            : new(fold.Decider, [.. parked.Take(), .. commands]) { HasParked = true };
    }

    /// <summary>Waits until somebody needs the log, and reads it; false if the replica is stopped before.</summary>
    private async Task<bool> ReadAtFirstUseAsync(Func<Func<Task>, CancellationToken, Task> checkAsync)
    {
        waiting.Signal.Reset();
        while (!HasCommands && waiting.CatchUps.Count == 0 && !waiting.Followers.TakeWasFollowed())
        {
            if (waiting.IsDrained)
            {
                return false;
            }

            await waiting.Signal.WaitAsync(Timeout.InfiniteTimeSpan);
            waiting.Signal.Reset();
        }

        await waiting.Signal.ContinueElsewhereAsync();
        var backoff = options.Backoff(options.MaxBackoff);
        while (!IsRead)
        {
            try
            {
                await fold.OpenLateAsync(stopping);
                await checkAsync(() => fold.CatchUpAsync(stopping), stopping);
                NoteRead();
            }
            catch (StoreUnavailableException unavailable)
            {
                fold.TellUnreadable(unavailable);
                await backoff.WaitAsync(stopping);
            }
        }

        return true;
    }

    private async ValueTask ReadEndAsync(List<CatchUpRequest> requests)
    {
        var maxAge = requests.Min(static request => request.MaxAge);
        if (links?.Router.Writer is { } writer)
        {
            links.AskEnd(writer, maxAge, requests);
            return;
        }

        if (!HasCompany)
        {
            waiting.Reads.Adopt(requests);
            reader.Start();
            return;
        }

        // Other brokers have probably appended, so a commit before this read would only conflict.
        if (fold.IsOlderThan(maxAge))
        {
            await fold.CatchUpAsync(stopping);
        }

        requests.ForEach(static request => request.Succeed(true));
    }

    private void Poll(Peer? writer)
    {
        if (writer is not null)
        {
            links!.Poll(writer);
            return;
        }

        waiting.Followers.Polled(foundSomething: false);
        reader.Start(isPoll: true);
    }
}
