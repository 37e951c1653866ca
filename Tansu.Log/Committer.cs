using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>Commits rounds: decides, appends, publishes, and releases the replies. Only the loop uses it.</summary>
internal sealed class Committer<TState, TCommand, TEvent, TReply>(
    LogFold<TState, TCommand, TEvent, TReply> fold,
    Appender<TState, TCommand, TEvent, TReply> appender,
    CommandRouter<TState, TCommand, TEvent, TReply>? router,
    EndReader<TState, TCommand, TEvent, TReply> reader,
    Waiting<TCommand, TReply> waiting,
    ParkedCommands<TState, TCommand, TEvent, TReply> parked,
    DataObjectUploader uploader,
    Turn turn,
    CommitMeasures measures,
    ReplicaOptions options,
    CancellationToken stopping)
    where TState : class
{
    private long _commitNumber;
    private long _checkedPeerMs;

    /// <summary>
    /// Decides the round on the newest state and appends its entry, again after each conflict, until the entry is in
    /// the log or a linked writer takes the round.
    /// </summary>
    public async Task CommitAsync(Round<TState, TCommand, TEvent, TReply> round)
    {
        var backoff = options.Backoff(options.MaxConflictBackoff);
        while (await DecideAsync(round) is var (commitId, head))
        {
            var (begun, order, written) = (options.TimeProvider.GetTimestamp(), ReadOrder.Next(), round.Written());
            var inline = written.Find(static payload => payload.DataObject is null);
            var appending = appender.AppendAsync(fold.Current.EntryNumber + 1, head, round, written);
            router?.Writing.Preview(head, inline);
            var attempt = await appending;
            if (attempt == Attempt.Ours)
            {
                Publish(round, commitId, begun, head.Length);
                reader.Prove(order);
                options.SlowWrites?.Note(options.Speed());
                waiting.Returning.NoteAnswered(round.Decided, turn.UsualCommit);
                Reply(round, head, inline);
                NoteCommit(round, begun, head.Length + written.Sum(static payload => (long)payload.Length));
            }

            if (attempt != Attempt.Theirs || !NoteConflict(round))
            {
                return;
            }

            if (router is null || !await router.AwaitWriterAsync(stopping))
            {
                await ShrinkAsync(round, inline);
                await backoff.WaitAsync(stopping);
            }
        }
    }

    /// <summary>Decides a round and encodes its entry; null if the round has ended without an entry.</summary>
    private async ValueTask<(CommitId Id, ReadOnlyMemory<byte> Head)?> DecideAsync(
        Round<TState, TCommand, TEvent, TReply> round)
    {
        while (await AdmitAsync(round))
        {
            var (known, peerMs) = (fold.Current, options.StoreClock is null ? 0 : options.Disruptions?.PeerTimeMs ?? 0);
            var nowMs = fold.NowMs;
            if (ClockLag.isBehindPeer(nowMs, peerMs))
            {
                if (_checkedPeerMs != peerMs)
                {
                    // The response has the store's time.
                    await fold.CatchUpAsync(stopping);
                    _checkedPeerMs = peerMs;
                    continue;
                }

                nowMs = ClockLag.entryTime(nowMs, peerMs, options.StoreClock!.StoreTime?.ToUnixTimeMilliseconds() ?? 0);
            }

            round.Decide(known.State, known.EntryNumber + 1, nowMs, options.StateBudget, parked.Loader);
            if (round.Events.Count == 0 && !round.IsFence)
            {
                // Read to the log's end before refusing a command: a refusal must be true of the newest state. Once is
                // enough, however many entries others append meanwhile.
                var mustRead = options.IsShared && !round.HasReadEnd;
                round.HasReadEnd = true;
                if (mustRead && await fold.CatchUpAsync(stopping))
                {
                    continue;
                }

                Reply(round, head: default, payload: default);
                break;
            }

            var commitId = new CommitId(fold.Self, ++_commitNumber);
            if (appender.Encode(commitId, round, out var head) is not { } problem)
            {
                return (commitId, head);
            }

            if (round.SecondHalf() is not { } rest)
            {
                round.Fail(problem);
                break;
            }

            parked.Postpone(round, rest);
        }

        return null;
    }

    /// <summary>Leaves the commands in a round that this broker can decide now. False if there are none.</summary>
    private async ValueTask<bool> AdmitAsync(Round<TState, TCommand, TEvent, TReply> round)
    {
        await RenewObjectsAsync(round);
        TimeOutAfterFreeze(round);
        round.RefuseWithoutRoom(options.Room.Disk);
        if (round.IsFence)
        {
            return true;
        }

        if (router is not null && router.TryHandOver(round.Commands))
        {
            parked.FollowRound();
            return false;
        }

        if (parked.TryPark(round, fold.Current.State))
        {
            return round.Commands.Count > 0;
        }

        round.HasReadEnd = true;
        await fold.CatchUpAsync(stopping);
        return await AdmitAsync(round);
    }

    /// <summary>Uploads the large payload of an entry that lost a race, so that the next try is quick.</summary>
    private async Task ShrinkAsync(Round<TState, TCommand, TEvent, TReply> round, WrittenPayload inline)
    {
        if (options.DataObjectBytes > 0 && inline.Length > options.SmallEntryBytes)
        {
            var packed = round.PackPayloads();
            packed.ForEach(uploader.Start);
            await Task.WhenAll(packed.Select(static content => content.Upload));
        }
    }

    /// <summary>
    /// Times out commands that were admitted before the store revealed a freeze, if other brokers have written since.
    /// Their ACLs may be hours old, and a retry is checked again. Records stay, since acks=0 has no retry.
    /// </summary>
    private void TimeOutAfterFreeze(Round<TState, TCommand, TEvent, TReply> round)
    {
        var lastOfOthers = fold.LastOfOthers;
        foreach (var pending in round.Commands)
        {
            if (pending.KnownEntry < lastOfOthers
                && !pending.HasRecords
                && options.StoreClock?.MissedSince(pending.SubmittedAt) > TimeSpan.Zero)
            {
                pending.TimeOut($"The broker was suspended while log {fold.LogName} changed; retry the request.");
            }
        }
    }

    /// <summary>Makes the state after a round the current one, since its entry is in the store.</summary>
    private void Publish(Round<TState, TCommand, TEvent, TReply> round, CommitId commitId, long begun, int headLength)
    {
        var known = fold.Current;
        var number = known.EntryNumber + 1;
        var published = new Published<TState>(round.State, number, round.TimeMs)
        {
            CommitId = commitId,
            Lineage = Lineages.append(new(commitId.WriterNonce, number, round.TimeMs), known.Lineage),
            Size = known.Size + round.Growth,
        };
        fold.ProvenEnd.Note(begun, number);
        fold.PublishOwn(published, round.Events, headLength, round.HasForwarded);
        router?.Forwarder.OnEntry(number, fold.Self);
    }

    /// <summary>Releases the replies of a round. Other brokers come first, since their way is longer.</summary>
    private void Reply(Round<TState, TCommand, TEvent, TReply> round, ReadOnlyMemory<byte> head, WrittenPayload payload)
    {
        router?.Push(round, head, payload);
        round.Release(isHere: waiting.Signal.IsOnLentThread);
    }

    private void NoteCommit(Round<TState, TCommand, TEvent, TReply> round, long begun, long bytes)
    {
        turn.Won();
        measures.AddCommit(options.TimeProvider.GetElapsedTime(begun), bytes, round.Commands.Count);
        if (options.Room.Succeeded(bytes))
        {
            options.OnNotice?.Invoke("the store has free space again");
        }

        round.MeasureWaits(measures, options.TimeProvider);
    }

    /// <summary>Returns whether the round still needs an entry. Any broker's entry is a fence.</summary>
    private bool NoteConflict(Round<TState, TCommand, TEvent, TReply> round)
    {
        turn.Lost();
        measures.AddConflict();
        return !round.IsFence;
    }

    /// <summary>
    /// Uploads data objects again that another broker may have deleted as garbage. This relies on no clock: a broker
    /// commits the age of its garbage before it deletes any. An append that is based on an older state is therefore a
    /// conflict.
    /// </summary>
    private async Task RenewObjectsAsync(Round<TState, TCommand, TEvent, TReply> round)
    {
        foreach (var content in round.DataObjects)
        {
            // The upload is complete; awaiting it rethrows a refusal by the store.
            Invariant.Require(content.Upload.IsCompleted, "a round waits for no upload");
            await content.Upload;
            if (content.NamedAtMs >= fold.Decider.ObjectsSinceMs(fold.Current.State))
            {
                continue;
            }

            if (content.IsOnlyNamed)
            {
                round.Commands.FindAll(one => one.DataObject == content).ForEach(static one => one.Return());
                continue;
            }

            uploader.Start(content);
            await content.Upload;
        }
    }
}
