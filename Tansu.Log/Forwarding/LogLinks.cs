using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Takes the messages about one log. As the writer, a broker queues commands and answers questions on the thread of the
/// link. The writer's own messages wait for the loop, which applies their entries and releases their replies.
/// </summary>
internal sealed class LogLinks<TState, TCommand, TEvent, TReply>(
    LogFold<TState, TCommand, TEvent, TReply> fold,
    CommandRouter<TState, TCommand, TEvent, TReply> router,
    Waiting<TCommand, TReply> waiting,
    Peers peers,
    CommitMeasures measures,
    ReplicaOptions options,
    CancellationToken stopping)
    where TState : class
{
    /// <summary>The time between two messages by which a replica with followers asks for records.</summary>
    private static readonly TimeSpan WishEvery = TimeSpan.FromSeconds(2);

    private readonly string _service = LogMessage.ServiceOf(fold.LogName);
    private readonly EndQuestions _questions = new(LogMessage.ServiceOf(fold.LogName), options);
    private readonly LinkInbox _inbox = new();
    private readonly RecordPreviews _previews = new();
    private long? _wishedAt;
    private volatile bool _isEnded;

    public CommandRouter<TState, TCommand, TEvent, TReply> Router => router;

    /// <summary>Whether something of this broker waits for the writer.</summary>
    public bool IsBusy => router.Forwarder.IsBusy || _questions.IsBusy;

    /// <summary>Begins to use the links. Of all brokers in old entries, only the last is dialled.</summary>
    public void Start(Company company)
    {
        peers.Listen(_service, OnMessage);
        peers.Closed += peer =>
        {
            _previews.Take(peer);
            if (router.Writing.Forget(peer))
            {
                company.NoteLostLink(peer.Card.Id, fold.Current.EntryNumber);
            }

            waiting.Signal.Wake();
        };
        peers.Changed += (_, _) => waiting.Signal.Wake();
        MeetWriter();
    }

    /// <summary>Dials the broker that wrote the newest entry, unless it is linked.</summary>
    public void MeetWriter()
    {
        if (fold.WriterAddress is { } address)
        {
            peers.Meet(new LinkAddress(fold.WriterId, address));
        }
    }

    /// <summary>Asks the writer for the log's end, on behalf of requests that accept this age.</summary>
    public void AskEnd(Peer writer, TimeSpan maxAge, List<CatchUpRequest> requests) =>
        _questions.Ask(writer, maxAge, requests);

    /// <summary>Asks the writer in place of a poll of the store.</summary>
    public void Poll(Peer writer)
    {
        _questions.Ask(writer, options.MaxPoll / 2, []);
        WishRecords(writer);
        fold.Postpone(options.TimeProvider.GetTimestamp());
    }

    /// <summary>Shortens a wait, so that the loop notices a writer that is stuck.</summary>
    public TimeSpan NotLate(TimeSpan wait)
    {
        var late = Math.Min(router.Forwarder.UntilStuck.Ticks, _questions.UntilLate.Ticks);
        if (late == TimeSpan.MaxValue.Ticks)
        {
            return wait;
        }

        late = Math.Max(late, options.FirstBackoff.Ticks);
        return wait == Timeout.InfiniteTimeSpan || late < wait.Ticks ? new TimeSpan(late) : wait;
    }

    /// <summary>
    /// Takes the writer's messages, and deals with a lost or distant writer. True if the loop must append a fence.
    /// </summary>
    public async ValueTask<bool> HearAsync()
    {
        foreach (var message in _inbox.Take())
        {
            try
            {
                await HearAsync(message);
            }
            catch (KafkaFormatException)
            {
                message.From.Close();
            }
        }

        if (_questions.Unanswerable() is { Length: > 0 } questions)
        {
            router.Bypass();
            await fold.CatchUpAsync(stopping);
            Array.ForEach(questions, _questions.Answer);
        }

        var step = router.Forwarder.NextStep();
        if (step is SessionStep.Settle or SessionStep.TakeOver)
        {
            var writerId = router.Forwarder.Settle();
            if (step == SessionStep.TakeOver && writerId == fold.WriterId)
            {
                router.Bypass();
            }
        }

        return step == SessionStep.Fence || router.TryClaim();
    }

    /// <summary>Fails all that waits for the writer, and returns other brokers' commands.</summary>
    public void Fail(Exception reason)
    {
        router.Writing.Close();
        router.Forwarder.Fail(reason);
        _questions.Fail(reason);
    }

    /// <summary>Keeps no more messages for the loop, which has ended.</summary>
    public void End() => _isEnded = true;

    /// <summary>Takes a message about this log, on the thread of its link.</summary>
    private void OnMessage(Peer from, ReadOnlyMemory<byte> body)
    {
        var message = LogMessage.Read(from, body);
        switch (message.Kind)
        {
            case LogMessageKind.Commands:
                router.Writing.Take(message, waiting.Returning);
                waiting.Signal.RunLoopHere();
                break;
            case LogMessageKind.AskEnd:
                _ = TellEndAsync(message, new TimeSpan(new KafkaReader(message.Rest).ReadVarlong()));
                break;
            case LogMessageKind.WantRecords:
                router.Writing.NoteWish(from);
                break;
            case LogMessageKind.Preview:
                _previews.Add(message);
                break;
            case var _ when !_isEnded:
                var isCommit = message.Kind == LogMessageKind.Committed;
                _inbox.Add(isCommit ? message with { Preview = _previews.Take(from) } : message);
                waiting.Signal.RunLoopHere();
                break;
        }
    }

    /// <summary>
    /// Answers a question for the log's end. Without an answer the other broker reads the store itself.
    /// </summary>
    private async Task TellEndAsync(LogMessage question, TimeSpan maxAge)
    {
        var reading = fold.IsOlderThan(maxAge)
            ? waiting.CatchUps.Add(options.PatienceNow, maxAge)
            : Task.CompletedTask;
        await reading.Settled();
        if (reading.IsCompletedSuccessfully)
        {
            var age = fold.Age;
            using var answer = LogMessage.Begin(LogMessageKind.End, question.Number, fold.Current.EntryNumber);
            answer.WriteVarlong(age.Ticks);
            question.From.Send(_service, answer.ToArray());
        }
    }

    private async ValueTask HearAsync(LogMessage message)
    {
        switch (message.Kind)
        {
            case LogMessageKind.Committed:
                await HearCommitAsync(message);
                message.Preview?.Pieces.ForEach(LinkBuffers.Return);
                LinkBuffers.Return(message.Rest);
                break;
            case LogMessageKind.Failed:
                await ReachAsync(message.EntryNumber);
                router.Forwarder.OnFailed(message);
                break;
            case LogMessageKind.End when _questions.Find(message.Number) is { } question:
                var age = new TimeSpan(new KafkaReader(message.Rest).ReadVarlong());
                await ReachAsync(message.EntryNumber);
                var ageTicks = (long)(age.TotalSeconds * options.TimeProvider.TimestampFrequency);
                fold.ConfirmAtLeast(question.AskedAt - ageTicks);
                _questions.Answer(question);
                break;
        }
    }

    /// <summary>
    /// Applies a pushed entry, and then releases the replies. So their receivers find the entry in the state.
    /// </summary>
    private async ValueTask HearCommitAsync(LogMessage message)
    {
        var reader = new KafkaReader(message.Rest);
        var (head, payload) = (reader.ReadBytes(compact: true), reader.ReadBytes(compact: true));
        var answered = router.Forwarder.TakeAnswered(message, reader.Rest);
        var round = new Round<TState, TCommand, TEvent, TReply>(fold.Decider, answered);
        try
        {
            await ReachAsync(head.IsEmpty ? message.EntryNumber : message.EntryNumber - 1);
            if (fold.Current.EntryNumber < message.EntryNumber)
            {
                var written = round.Written();
                var records = message.Preview is { } preview && preview.Head.Span.SequenceEqual(head.Span)
                    ? new WrittenPayload(null, [.. preview.Pieces], preview.Length)
                    : new WrittenPayload(null, [payload], payload.Length);
                written.Add(records);

                // Copy the head, since events may point into it, and the message's memory is reused.
                var entry = new EntryHead(message.EntryNumber, head.ToArray(), records.Length);
                fold.ApplyPushed(entry, written, isAskedFor: answered.Count > 0);
                fold.ConfirmAtLeast(options.TimeProvider.GetTimestamp());
            }
        }
        catch
        {
            router.Forwarder.Keep(answered);
            throw;
        }

        Invariant.Require(fold.Current.EntryNumber >= message.EntryNumber, "the state has the entry of a reply");
        round.MeasureWaits(measures, options.TimeProvider);
        round.Release(isHere: waiting.Signal.IsOnLentThread);
        WishRecords(message.From);
    }

    /// <summary>Reads the store until the state has an entry that another broker has reported.</summary>
    private async ValueTask ReachAsync(long entryNumber)
    {
        if (fold.Current.EntryNumber < entryNumber)
        {
            await fold.CatchUpAsync(stopping);
        }

        if (fold.Current.EntryNumber < entryNumber)
        {
            throw new StoreRolledBackException(
                $"another broker has seen entry {entryNumber} of log {fold.LogName}, but the store ends with entry "
                + $"{fold.Current.EntryNumber}. The store has lost entries, or returns inconsistent data to different "
                + "brokers: run tansu verify-store and tansu check");
        }
    }

    private void WishRecords(Peer writer)
    {
        var clock = options.TimeProvider;
        if ((_wishedAt is not { } at || clock.GetElapsedTime(at) >= WishEvery) && waiting.Followers.TakeWasFollowed())
        {
            _wishedAt = clock.GetTimestamp();
            using var wish = LogMessage.Begin(LogMessageKind.WantRecords, 0, 0);
            writer.Send(_service, wish.ToArray());
        }
    }
}
