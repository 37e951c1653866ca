using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <content>The loop, which reads other brokers' entries and commits the waiting commands.</content>
public sealed partial class Replica<TState, TCommand, TEvent, TReply>
{
    /// <summary>Whether commands wait for the loop, whether they can go on yet or not.</summary>
    private bool HasCommands =>
        _commands.Count > 0 || _links is { Writing.HasCommands: true } or { Forwarder.HasFirst: true };

    private async Task RunAsync()
    {
        // The caller goes on at once, and the loop runs on its scheduler.
        await Task.Yield();
        Round<TState, TCommand, TEvent, TReply>? round = null;
        List<CatchUpRequest>? catchUps = null;
        var clock = _options.TimeProvider;
        long? lastCommit = null;
        try
        {
            if (_checkAsync is { } checkAsync && !await ReadAtFirstUseAsync(checkAsync))
            {
                return;
            }

            while (true)
            {
                // Reset before the checks, so that closing and cancelling, which give the signal, are not missed.
                _wakeSignal.Reset();
                if (_links is { } links && !_stopping.IsCancellationRequested && await HearAsync(links))
                {
                    continue;
                }

                if (_commands.IsDrained && _catchUps.IsDrained && _links is not { IsBusy: true })
                {
                    return;
                }

                _stopping.Token.ThrowIfCancellationRequested();
                catchUps = _catchUps.Take();
                if (catchUps is not null)
                {
                    await ReadEndAsync(catchUps);
                    catchUps = null;
                }

                var writer = Writer;
                if (writer is null && ((_turn.IsOver(HasCompany) && HasCommands) || _links?.Writing.TryPassOn() == true))
                {
                    await _turn.GiveWayAsync(_stopping.Token);
                    continue;
                }

                var rest = writer is null && lastCommit is { } last
                    ? _options.CommitInterval - clock.GetElapsedTime(last)
                    : TimeSpan.Zero;
                if (rest <= TimeSpan.Zero && TakeCommands(writer) is { Count: > 0 } commands)
                {
                    lastCommit = writer is null ? clock.GetTimestamp() : lastCommit;
                    _turn.Begin();
                    round = new Round<TState, TCommand, TEvent, TReply>(_decider, commands);
                    await CommitAsync(round);
                    round = null;
                    if (HasCommands)
                    {
                        // A lent thread commits once and then returns to its clients.
                        await _wakeSignal.ContinueElsewhereAsync();
                    }

                    continue;
                }

                // An append finds new entries as a poll does, so do not poll before a commit.
                var hasCommands = HasCommands;
                var poll = hasCommands || _links is { IsBusy: true }
                    ? Timeout.InfiniteTimeSpan
                    : _followers.UntilPoll(_fold.ConfirmedAt, isPushed: writer is not null);
                if (poll == TimeSpan.Zero)
                {
                    await PollAsync(writer);
                    continue;
                }

                await _wakeSignal.WaitAsync(NotLate(hasCommands && rest > TimeSpan.Zero ? rest : poll));
            }
        }
        catch (Exception failure)
        {
            // Fail everything that waits for the loop. The outcome of a commit under way is unknown, so no command gets
            // a definite answer.
            var stopped = failure is OperationCanceledException && _stopping.IsCancellationRequested;
            var reason = stopped ? new TimeoutException($"The broker stopped before the outcome in log {_log.Name} was known.") : failure;
            round?.Fail(reason);
            catchUps?.ForEach(caughtUp => caughtUp.Fail(reason));
            _links?.Writing.Close();
            _links?.Forwarder.Fail(reason);
            _links?.Questions.Fail(reason);
            _commands.Fail(reason);
            _catchUps.Fail(reason);
            if (!stopped)
            {
                throw;
            }
        }
    }

    /// <summary>Waits until somebody needs the log, and reads it; false if the replica is stopped before.</summary>
    private async Task<bool> ReadAtFirstUseAsync(Func<Func<Task>, CancellationToken, Task> checkAsync)
    {
        for (_wakeSignal.Reset(); !HasCommands && _catchUps.Count == 0 && !_followers.TakeWasFollowed(); _wakeSignal.Reset())
        {
            if (_commands.IsDrained && _catchUps.IsDrained)
            {
                return false;
            }

            await _wakeSignal.WaitAsync(Timeout.InfiniteTimeSpan);
        }

        await _wakeSignal.ContinueElsewhereAsync();
        var backoff = _options.Backoff(_options.MaxBackoff);
        while (!IsRead)
        {
            try
            {
                await _fold.OpenLateAsync(_stopping.Token);
                await checkAsync(() => _fold.CatchUpAsync(_stopping.Token), _stopping.Token);
                StartLinks();
                _checkAsync = null;
            }
            catch (StoreUnavailableException unavailable)
            {
                _options.OnTrouble?.Invoke($"cannot read log {_log.Name}: {unavailable.Message}; trying again");
                await backoff.WaitAsync(_stopping.Token);
            }
        }

        return true;
    }

    /// <summary>Shortens a wait, so that the loop notices a writer that is stuck.</summary>
    private TimeSpan NotLate(TimeSpan wait)
    {
        if (_links?.UntilLate is not { } late || late == TimeSpan.MaxValue)
        {
            return wait;
        }

        late = late > _options.FirstBackoff ? late : _options.FirstBackoff;
        return wait == Timeout.InfiniteTimeSpan || late < wait ? late : wait;
    }

    /// <summary>Whether the log's end must be read for a request that accepts this age.</summary>
    private bool IsOlderThan(TimeSpan maxAge) => maxAge == TimeSpan.Zero || Age > maxAge;

    private async ValueTask ReadEndAsync(List<CatchUpRequest> requests)
    {
        var maxAge = requests.Min(static request => request.MaxAge);
        if (Writer is { } writer)
        {
            _links!.Questions.Ask(writer, maxAge, requests);
            return;
        }

        // A commit may have shown the end while the requests waited.
        if (IsOlderThan(maxAge))
        {
            await _fold.CatchUpAsync(_stopping.Token);
        }

        requests.ForEach(static request => request.Succeed(true));
    }

    private async Task PollAsync(Peer? writer)
    {
        if (writer is not null)
        {
            _links!.Questions.Ask(writer, _options.MaxPoll / 2, []);
            WishRecords(writer);
            _fold.Postpone(_options.TimeProvider.GetTimestamp());
            return;
        }

        try
        {
            _followers.Polled((await _fold.ReadOnceAsync(_stopping.Token)).Moved > 0);
        }
        catch (StoreUnavailableException unavailable)
        {
            _options.OnTrouble?.Invoke($"cannot read log {_log.Name}: {unavailable.Message}; trying again");
            _fold.Postpone(_options.TimeProvider.GetTimestamp());
            _followers.Polled(foundSomething: false);
        }
    }
}
