using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Commits rounds: decides, appends, publishes, and releases the replies. Only the loop uses it.</summary>
internal sealed class Committer<TState, TCommand, TEvent, TReply>(
    LogFold<TState, TCommand, TEvent, TReply> fold,
    Appender<TState, TCommand, TEvent, TReply> appender,
    CommandRouter<TState, TCommand, TEvent, TReply>? router,
    EndReader<TState, TCommand, TEvent, TReply> reader,
    Waiting<TCommand, TReply> waiting,
    DataObjectUploader uploader,
    Turn turn,
    CommitMeasures measures,
    ReplicaOptions options,
    CancellationToken stopping)
    where TState : class
{
    private const int ParallelLoads = 32;

    /// <summary>The longest time for which reads of stored state delay a round.</summary>
    private const int LoadTimeoutSeconds = 5;

    private long _commitNumber;
    private long _checkedPeerMs;

    /// <summary>Reads the parts of the state that are in the store; null if the log has none.</summary>
    public IStateLoader<TState, TCommand, TEvent>? Loader { get; set; }

    /// <summary>
    /// Decides the round on the newest state and appends its entry, again after each conflict, until the entry is in
    /// the log or a linked writer takes the round.
    /// </summary>
    public async Task CommitAsync(Round<TState, TCommand, TEvent, TReply> round)
    {
        var backoff = options.Backoff(options.MaxConflictBackoff);
        var isAtEnd = !options.IsShared;
        foreach (var content in round.DataObjects)
        {
            // The upload is complete; awaiting it rethrows a refusal by the store.
            Invariant.Require(content.Upload.IsCompleted, "a round waits for no upload");
            await content.Upload;
        }

        TState? loadedFor = null;
        while (true)
        {
            var known = fold.Current;
            await RenewObjectsAsync(round, known);
            TimeOutAfterFreeze(round);
            round.RefuseWithoutRoom(options.Room.Disk);
            if (!round.IsFence && router is not null && router.TryHandOver(round.Commands))
            {
                return;
            }

            if (!ReferenceEquals(loadedFor, known.State) && round.BeginLoad(Loader, known.State) is { } lacking)
            {
                loadedFor = known.State;
                await LoadAsync(round, known.State, lacking);
                continue;
            }

            var nowMs = fold.NowMs;
            if (options is { Disruptions.PeerTimeMs: var peerMs, StoreClock: { } storeClock }
                && peerMs - nowMs > PeerClocks.MinLagMs)
            {
                if (_checkedPeerMs != peerMs)
                {
                    // The response has the store's time.
                    await fold.CatchUpAsync(stopping);
                    _checkedPeerMs = peerMs;
                    continue;
                }

                // With the time of a frozen clock, the peers' producers would expire as soon as that clock is set.
                // One clock alone may be wrong, so go only as far as both the peer and the store have come.
                nowMs = Math.Clamp(storeClock.StoreTime?.ToUnixTimeMilliseconds() ?? 0, nowMs, peerMs);
            }

            round.Decide(known.State, known.EntryNumber + 1, nowMs, options.StateBudget);
            if (round.Events.Count == 0 && !round.IsFence)
            {
                // Read to the log's end before refusing a command: a refusal must be true of the newest state. Once is
                // enough, however many entries others append meanwhile.
                if (!isAtEnd)
                {
                    isAtEnd = true;
                    if (await fold.CatchUpAsync(stopping))
                    {
                        continue;
                    }
                }

                Release(round, head: default, payload: default);
                return;
            }

            var commitId = new CommitId(fold.Self, ++_commitNumber);
            if (appender.Encode(commitId, nowMs, round, out var head) is { } problem)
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

            var begun = options.TimeProvider.GetTimestamp();
            var order = ReadOrder.Next();
            var written = round.Written();
            var inline = written.Find(static payload => payload.DataObject is null);
            var appending = appender.AppendAsync(known.EntryNumber + 1, commitId, head, round, written);
            router?.Writing.Preview(head, inline);
            switch (await appending)
            {
                case Attempt.Ours:
                    Publish(round, commitId, nowMs, begun, head.Length);
                    reader.Prove(order);
                    options.EntrySize.Note(inline.Length, options.TimeProvider.GetElapsedTime(begun));
                    waiting.Returning.NoteAnswered(round.Decided, turn.UsualCommit);
                    Release(round, head, inline);
                    turn.Won();
                    var bytes = head.Length + written.Sum(static payload => (long)payload.Length);
                    Measure(round, options.TimeProvider.GetElapsedTime(begun), bytes);
                    return;
                case Attempt.Refused:
                    await Task.Delay(options.RoomPause, options.TimeProvider, stopping);
                    return;
                case Attempt.Undecidable:
                    measures.AddUndecidable();
                    round.Fail(new TimeoutException(
                        $"The outcome of entry {known.EntryNumber + 1} of log {fold.LogName} can no longer be "
                        + "determined."));
                    return;
                default:
                    turn.Lost();
                    measures.AddConflict();
                    if (round.IsFence)
                    {
                        return;
                    }

                    if (router is null || !await router.AwaitWriterAsync(stopping))
                    {
                        await ShrinkAsync(round, inline);
                        await backoff.WaitAsync(stopping);
                    }

                    break;
            }
        }
    }

    /// <summary>Reads the stored state that commands need. Refuses those whose state is unreadable.</summary>
    private async Task LoadAsync(
        Round<TState, TCommand, TEvent, TReply> round, TState state, List<PendingCommand<TCommand, TReply>> lacking)
    {
        using var late = new CancellationTokenSource(TimeSpan.FromSeconds(LoadTimeoutSeconds), options.TimeProvider);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        var loads = new Task<TEvent[]>[lacking.Count];
        await Lanes.ForEachAsync(Enumerable.Range(0, loads.Length), ParallelLoads, async index =>
        {
            loads[index] = Loader!.LoadAsync(state, lacking[index].Command, deadline.Token);
            await loads[index].Settled();
        });
        foreach (var (pending, load) in lacking.Zip(loads))
        {
            try
            {
                round.NoteLoaded(pending, await load);
            }
            catch (StoreUnavailableException unreadable)
            {
                // The round still reads to the log's end, so a retry does not use deleted objects of an old state.
                pending.Refuse(unreadable);
            }
        }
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
    private void Publish(
        Round<TState, TCommand, TEvent, TReply> round, CommitId commitId, long nowMs, long begun, int headLength)
    {
        var known = fold.Current;
        var number = known.EntryNumber + 1;
        var published = new Published<TState>(round.State, number, nowMs)
        {
            CommitId = commitId,
            Lineage = Lineages.append(new(commitId.WriterNonce, number, nowMs), known.Lineage),
            Size = known.Size + round.Growth,
        };
        fold.ProvenEnd.Note(begun, number);
        fold.PublishOwn(published, round.Events, headLength, round.HasForwarded);
        router?.Forwarder.OnEntry(number, fold.Self);
    }

    /// <summary>Releases the replies of a round. Other brokers come first, since their way is longer.</summary>
    private void Release(
        Round<TState, TCommand, TEvent, TReply> round, ReadOnlyMemory<byte> head, WrittenPayload payload)
    {
        router?.Push(round, head, payload);
        round.Release(isHere: waiting.Signal.IsOnLentThread);
    }

    private void Measure(Round<TState, TCommand, TEvent, TReply> round, TimeSpan elapsed, long bytes)
    {
        measures.AddCommit(elapsed, bytes, round.Commands.Count);
        if (options.Room.Succeeded(bytes))
        {
            options.OnNotice?.Invoke("the store has free space again");
        }

        round.MeasureWaits(measures, options.TimeProvider);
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
            if (content.NamedAtMs >= fold.Decider.ObjectsSinceMs(known.State))
            {
                continue;
            }

            if (content.IsOfAnotherBroker)
            {
                // Only the broker that has the bytes can upload them again, so return its commands.
                ((ForwardedCommand<TCommand, TReply>)round.FirstOf(content)).Session.End();
                continue;
            }

            uploader.Start(content);
            await content.Upload;
        }
    }
}
