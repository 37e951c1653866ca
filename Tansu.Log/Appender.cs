using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Log;

/// <summary>The outcome of an attempt to append.</summary>
internal enum Attempt
{
    /// <summary>The entry is ours and durable.</summary>
    Ours,

    /// <summary>Another broker created the entry. Its events have been applied.</summary>
    Theirs,

    /// <summary>The store has no room, or the outcome can no longer be known. The submitters have been told.</summary>
    Failed,
}

/// <summary>Writes the entry of a round to the store, and finds out whose entry the store has taken.</summary>
internal sealed class Appender<TState, TCommand, TEvent, TReply>(
    IEventLog log,
    IBlobStore blobs,
    EntryCodec<TState, TEvent> codec,
    ICommitObserver<TEvent> observer,
    LogFold<TState, TCommand, TEvent, TReply> fold,
    Turn turn,
    CommitMeasures measures,
    ReplicaOptions options,
    CancellationToken stopping)
    where TState : class
{
    /// <summary>Encodes a head. A head that cannot be stored fails its commands, and the replica goes on.</summary>
    /// <returns>The failure for the commands; null if the head is good.</returns>
    public Exception? Encode(
        CommitId commitId, Round<TState, TCommand, TEvent, TReply> round, out ReadOnlyMemory<byte> head)
    {
        try
        {
            head = codec.EncodeEntry(
                commitId, fold.Current.CommitId, round.TimeMs, round.Events, options.Peers?.Self.Address);
        }
        catch (KafkaFormatException tooLong)
        {
            head = default;
            return tooLong;
        }

        var maxBytes = options.MaxHeadBytes;
        return head.Length > maxBytes ? new EntryTooLargeException(head.Length, maxBytes) : null;
    }

    /// <summary>
    /// Appends an entry, and tries again until the outcome is known. Acknowledged writes are safe because this returns
    /// <see cref="Attempt.Ours"/> only after the store has confirmed the entry, or has returned it with our own head.
    /// </summary>
    public async Task<Attempt> AppendAsync(
        long number,
        ReadOnlyMemory<byte> head,
        Round<TState, TCommand, TEvent, TReply> round,
        List<WrittenPayload> written)
    {
        Invariant.Require(number == fold.Current.EntryNumber + 1, "an entry follows the state of its decisions");
        var payload = round.PayloadSequence();
        var isTold = false;
        var backoff = options.Backoff(options.MaxBackoff);
        var room = new RoomWait(options, head.Length + payload.Length);
        var isInDoubt = false;
        var uploads = UploadCheckOf(round);
        while (true)
        {
            try
            {
                if (uploads is not null)
                {
                    var lagMs = (long)(options.StoreClock?.WallClockLag.TotalMilliseconds ?? 0);
                    await uploads.VerifyAsync(fold.NowMs + lagMs, stopping);
                }

                var begun = options.TimeProvider.GetTimestamp();
                var appending = log.TryAppendAsync(number, new ReadOnlySequence<byte>(head), payload, stopping);
                if (!isTold)
                {
                    isTold = true;
                    observer.OnAppending(number, round.Events, written);
                }

                var outcome = await appending;
                if (outcome == AppendOutcome.Appended)
                {
                    fold.Confirm(begun);
                    turn.Measure(begun);
                    return Attempt.Ours;
                }

                // Read whose entry it is after a conflict as well: it may be our own earlier attempt, which landed
                // late.
                isInDoubt |= outcome == AppendOutcome.Unknown;
                var heads = await log.ReadHeadsAsync(number - 1, options.EntriesAtOnce, stopping);
                if (heads.Count > 0)
                {
                    // The commit id alone is not enough: a machine that was reverted to a snapshot repeats its ids.
                    if (heads[0].Head.Span.SequenceEqual(head.Span))
                    {
                        return Attempt.Ours;
                    }

                    fold.Apply(heads);
                    return Attempt.Theirs;
                }

                var unknown = $"the store did not confirm the write of entry {number} to log {log.Name}"
                    + Failures.CauseOf(outcome == AppendOutcome.Unknown ? log.AppendError : null);
                options.Room.Failed(new StoreUnavailableException(unknown), head.Length + payload.Length);
                options.OnTrouble?.Invoke(
                    $"{unknown}; retrying. Requests that write to this log are delayed until it succeeds");
            }
            catch (EntryMissingException)
            {
                // The entry was created and trimmed meanwhile. If one of our attempts may have created it, the outcome
                // can no longer be known.
                await fold.CatchUpAsync(stopping);
                if (!isInDoubt)
                {
                    return Attempt.Theirs;
                }

                measures.AddUndecidable();
                round.Fail(new TimeoutException(
                    $"The outcome of entry {number} of log {log.Name} can no longer be determined."));
                return Attempt.Failed;
            }
            catch (StoreUnavailableException unavailable)
            {
                if (room.IsOver(unavailable, isInDoubt))
                {
                    round.Refuse(unavailable);
                    await Task.Delay(options.RoomPause, options.TimeProvider, stopping);
                    return Attempt.Failed;
                }

                options.OnTrouble?.Invoke(
                    $"cannot append entry {number} to log {log.Name}: {Failures.Describe(unavailable)}; retrying. "
                    + "Requests that write to this log are delayed until it succeeds");
            }

            measures.AddRetry();
            await backoff.WaitAsync(stopping);
        }
    }

    /// <summary>Returns null if the round has no upload, or the store cannot be restored while it is in use.</summary>
    private UploadCheck? UploadCheckOf(Round<TState, TCommand, TEvent, TReply> round)
    {
        var known = fold.Current;
        return options.IsShared && fold.Decider.UploadsOf(round.Events, known.State, round.State) is [_, ..] names
            ? new(log, blobs, known.EntryNumber + 1, names, fold.Decider.ObjectsSinceMs(known.State))
            : null;
    }
}
