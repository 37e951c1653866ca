using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Log;

/// <content>The commit of one round: decide, append, publish, and release the replies.</content>
public sealed partial class Replica<TState, TCommand, TEvent, TReply>
{
    /// <summary>
    /// Decides the round on the newest state and appends its entry, again after each conflict, until the entry is in
    /// the log or a linked writer takes the round.
    /// </summary>
    private async Task CommitAsync(Round<TState, TCommand, TEvent, TReply> round)
    {
        var backoff = _options.Backoff(_options.MaxConflictBackoff);
        var isAtEnd = !_options.IsShared;
        foreach (var content in round.DataObjects)
        {
            // The upload is complete; awaiting it rethrows a refusal by the store.
            await content.Upload;
        }

        while (true)
        {
            var known = Current;
            await RenewObjectsAsync(round, known);
            round.RefuseWithoutRoom(_options.Room.Disk);
            if (TryHandOver(round))
            {
                return;
            }

            var nowMs = NowMs;
            round.Decide(known.State, known.EntryNumber + 1, nowMs, _options.StateBudget);
            if (round.Events.Count == 0 && !round.IsFence)
            {
                // Read to the log's end before refusing a command: a refusal must be true of the newest state. Once is
                // enough, however many entries others append meanwhile.
                if (!isAtEnd)
                {
                    isAtEnd = true;
                    if (await _fold.CatchUpAsync(_stopping.Token))
                    {
                        continue;
                    }
                }

                Release(round, head: default, payload: default);
                return;
            }

            var commitId = new CommitId(_writerNonce, ++_commitNumber);
            if (Encode(commitId, nowMs, round, out var head) is { } problem)
            {
                if (round.TryHalve(out var first, out var second))
                {
                    await CommitAsync(first);
                    await CommitAsync(second);
                }
                else
                {
                    round.Fail(problem);
                }

                return;
            }

            var begun = _options.TimeProvider.GetTimestamp();
            var written = round.Written();
            switch (await AppendAsync(known.EntryNumber + 1, commitId, head, round, written))
            {
                case Attempt.Ours:
                    var published = new Published<TState>(round.State, known.EntryNumber + 1, nowMs) { Size = known.Size + round.Growth };
                    ProvenEnd.Note(begun, published.EntryNumber);
                    _fold.PublishOwn(published, round.Events, head.Length, _writerNonce, round.HasForwarded);
                    _links?.Forwarder.OnEntry(published.EntryNumber, _writerNonce);
                    _followers.Polled(foundSomething: true);
                    Release(round, head, written.Find(static payload => payload.DataObject is null));
                    _turn.Won();
                    Measure(round, _options.TimeProvider.GetElapsedTime(begun), head.Length + written.Sum(static payload => (long)payload.Length));
                    return;
                case Attempt.Refused:
                    await Task.Delay(_options.RoomPause, _options.TimeProvider, _stopping.Token);
                    return;
                case Attempt.Undecidable:
                    Measures.AddUndecidable();
                    round.Fail(new TimeoutException($"The outcome of entry {known.EntryNumber + 1} of log {_log.Name} can no longer be known."));
                    return;
                default:
                    _turn.Lost();
                    Measures.AddConflict();
                    if (round.IsFence)
                    {
                        return;
                    }

                    if (!await AwaitWriterAsync())
                    {
                        await backoff.WaitAsync(_stopping.Token);
                    }

                    break;
            }
        }
    }

    /// <summary>Releases the replies of a round. Other brokers come first, since their way is longer.</summary>
    private void Release(Round<TState, TCommand, TEvent, TReply> round, ReadOnlyMemory<byte> head, WrittenPayload payload)
    {
        if (_links is { } links && (round.HasForwarded || links.Peers.Linked.Count > 0))
        {
            links.Writing.Push(Current.EntryNumber, round.Decided, head, payload);
        }

        round.Release(isHere: _wakeSignal.IsOnLentThread);
    }

    private void Measure(Round<TState, TCommand, TEvent, TReply> round, TimeSpan elapsed, long bytes)
    {
        Measures.AddCommit(elapsed, bytes, round.Commands.Count);
        if (_options.Room.Succeeded(bytes))
        {
            _options.OnNotice?.Invoke("the store has room again");
        }

        MeasureWaits(round);
    }

    private void MeasureWaits(Round<TState, TCommand, TEvent, TReply> round)
    {
        var clock = _options.TimeProvider;
        var now = clock.GetTimestamp();
        foreach (var pending in round.Commands)
        {
            if (pending is not ForwardedCommand<TCommand, TReply>)
            {
                Measures.Wait.Record(clock.GetElapsedTime(pending.SubmittedAt, now));
            }
        }
    }

    /// <summary>
    /// Uploads data objects again that another broker may have deleted as garbage. This relies on no clock: a broker
    /// commits the age of its garbage before it deletes any. An append that is based on an older state is therefore a
    /// conflict.
    /// </summary>
    private async Task RenewObjectsAsync(Round<TState, TCommand, TEvent, TReply> round, Published<TState> known)
    {
        foreach (var content in round.DataObjects)
        {
            if (content.NamedAtMs >= _decider.ObjectsSinceMs(known.State))
            {
                continue;
            }

            if (content.Session is { } session)
            {
                // Only the broker that has the bytes can upload them again, so return its commands.
                session.End();
                continue;
            }

            _uploader.Start(content);
            await content.Upload;
        }
    }

    /// <summary>
    /// Appends an entry, and tries again until the outcome is known. Acknowledged writes are safe because this returns
    /// <see cref="Attempt.Ours"/> only after the store has confirmed the entry, or has returned it with our own commit
    /// id.
    /// </summary>
    private async Task<Attempt> AppendAsync(
        long number,
        CommitId commitId,
        ReadOnlyMemory<byte> head,
        Round<TState, TCommand, TEvent, TReply> round,
        List<WrittenPayload> written)
    {
        var payload = round.PayloadSequence();
        var isTold = false;
        var backoff = _options.Backoff(_options.MaxBackoff);
        var room = new RoomWait(_options, head.Length + payload.Length);
        var isInDoubt = false;
        while (true)
        {
            try
            {
                var begun = _options.TimeProvider.GetTimestamp();
                var appending = _log.TryAppendAsync(number, new ReadOnlySequence<byte>(head), payload, _stopping.Token);
                if (!isTold)
                {
                    isTold = true;
                    _observer.OnAppending(number, round.Events, written);
                }

                var outcome = await appending;
                if (outcome == AppendOutcome.Appended)
                {
                    _fold.Confirm(begun);
                    _turn.Measure(begun);
                    return Attempt.Ours;
                }

                // Read whose entry it is after a conflict as well: it may be our own earlier attempt, which landed
                // late.
                isInDoubt |= outcome == AppendOutcome.Unknown;
                var heads = await _log.ReadHeadsAsync(number - 1, _options.EntriesAtOnce, _stopping.Token);
                if (heads.Count > 0)
                {
                    if (_codec.DecodeEntry(heads[0]).CommitId == commitId)
                    {
                        return Attempt.Ours;
                    }

                    _fold.Apply(heads);
                    return Attempt.Theirs;
                }

                var unknown = $"the outcome of entry {number} of log {_log.Name} is unknown";
                _options.Room.Failed(new StoreUnavailableException(unknown), head.Length + payload.Length);
                _options.OnTrouble?.Invoke($"{unknown}; trying the same entry again");
            }
            catch (EntryMissingException)
            {
                // The entry was created and trimmed meanwhile. If one of our attempts may have created it, the outcome
                // can no longer be known.
                await _fold.CatchUpAsync(_stopping.Token);
                return isInDoubt ? Attempt.Undecidable : Attempt.Theirs;
            }
            catch (StoreUnavailableException unavailable)
            {
                if (room.IsOver(unavailable, isInDoubt))
                {
                    round.Refuse(unavailable);
                    return Attempt.Refused;
                }

                _options.OnTrouble?.Invoke($"cannot append entry {number} to log {_log.Name}: {unavailable.Message}; trying again");
            }

            Measures.AddRetry();
            await backoff.WaitAsync(_stopping.Token);
        }
    }

    /// <summary>The outcome of an attempt to append.</summary>
    private enum Attempt
    {
        /// <summary>The entry is ours and durable.</summary>
        Ours,

        /// <summary>Another broker created the entry. Its events have been applied.</summary>
        Theirs,

        /// <summary>The store has no room for the entry. The submitters have been told.</summary>
        Refused,

        /// <summary>The entry was trimmed, and may have been ours.</summary>
        Undecidable,
    }

    /// <summary>Encodes a head. A head that cannot be stored fails its commands, and the replica goes on.</summary>
    /// <returns>The failure for the commands; null if the head is good.</returns>
    private Exception? Encode(
        CommitId commitId, long nowMs, Round<TState, TCommand, TEvent, TReply> round, out ReadOnlyMemory<byte> head)
    {
        try
        {
            head = _codec.EncodeEntry(commitId, nowMs, round.Events, round.State, _links?.Peers.Self.Address);
        }
        catch (KafkaFormatException tooLong)
        {
            head = default;
            return tooLong;
        }

        var maxBytes = _options.MaxHeadBytes;
        return head.Length > maxBytes ? new EntryTooLargeException(head.Length, maxBytes) : null;
    }
}
