using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Log;

/// <content>
/// The replica's use of links. The broker that wrote the last entry is the writer: the others hand it their commands,
/// and it pushes its entries to them. A replica without a link to the writer appends by itself.
/// </content>
public sealed partial class Replica<TState, TCommand, TEvent, TReply>
{
    /// <summary>After losing a link with commands on it, the writer takes turns for this many entries.</summary>
    private const int EntriesAfterLostLink = 64;

    /// <summary>The longest wait for a link to a broker that has just won an entry, instead of racing it.</summary>
    private static readonly TimeSpan LinkPatience = TimeSpan.FromMilliseconds(400);

    /// <summary>The time between two messages by which a replica with followers asks for records.</summary>
    private static readonly TimeSpan WishEvery = TimeSpan.FromSeconds(2);

    /// <summary>The parts for links; null for a broker without links.</summary>
    private readonly LinkParts? _links;

    /// <summary>
    /// The last broker that has appended without a link to this one; null if it is linked or gone now.
    /// </summary>
    private volatile Stranger? _stranger;

    /// <summary>
    /// While this is the newest entry, its writer is not asked: it has returned commands or is stuck.
    /// </summary>
    private long _bypassedAt = -1;
    private long? _wishedAt;
    private bool _areOthersFirst;

    /// <summary>Whether this broker wrote the newest entry that it knows.</summary>
    public bool IsWriter => _fold.WriterId == _writerNonce;

    /// <summary>Whether a broker that is not linked has appended one of the last entries.</summary>
    private bool HasCompany
    {
        get
        {
            if (_stranger is { } stranger && _links?.Peers.IsLinkedOrGone(stranger.Id) == true)
            {
                _stranger = null;
            }

            return _stranger is { } last && Current.EntryNumber - last.EntryNumber < _options.CompanyEntries;
        }
    }

    /// <summary>The link to the log's writer; null if this broker must use the store itself.</summary>
    private Peer? Writer => _bypassedAt == Current.EntryNumber ? null : _links?.Peers.Find(_fold.WriterId);

    private LinkParts? OpenLinks(string logName)
    {
        if (_options.Peers is not { } peers)
        {
            return null;
        }

        var service = LogMessage.ServiceOf(logName);
        return new LinkParts(
            peers,
            service,
            new WriterSide<TCommand, TReply>(peers, service, _options, () => (Current.EntryNumber, _fold.LastOfOthers)),
            new Forwarder<TCommand, TReply>(service, _options, Measures),
            new EndQuestions(service, _options),
            new LinkInbox());
    }

    /// <summary>
    /// Begins to use the links, once the log is read. Of all brokers in old entries, only the last is dialled.
    /// </summary>
    private void StartLinks()
    {
        _fold.OnEntryOfOther = OnEntryOfOther;
        if (_links is { } links)
        {
            links.Peers.Listen(links.Service, OnMessage);
            links.Peers.Closed += OnLinkClosed;
            links.Peers.Changed += (_, _) => _wakeSignal.Wake();
            MeetWriter();
        }
    }

    private void MeetWriter()
    {
        if (_fold.WriterAddress is { } address)
        {
            _links?.Peers.Meet(new LinkAddress(_fold.WriterId, address));
        }
    }

    private void OnEntryOfOther(long entryNumber, Guid? writerId)
    {
        _links?.Forwarder.OnEntry(entryNumber, writerId);
        if (writerId is { } id && _links?.Peers.Find(id) is null)
        {
            _stranger = new Stranger(id, entryNumber);
            MeetWriter();
        }
    }

    private void OnLinkClosed(Peer peer)
    {
        // The other broker may now want to append a fence, for which a busy writer must pause.
        if (_links!.Writing.Forget(peer) && !HasCompany)
        {
            var asIfAt = Current.EntryNumber - _options.CompanyEntries + EntriesAfterLostLink;
            _stranger = new Stranger(peer.Card.Id, asIfAt);
        }

        _wakeSignal.Wake();
    }

    /// <summary>Takes a message about this log, on the thread of its link.</summary>
    private void OnMessage(Peer from, ReadOnlyMemory<byte> body)
    {
        var message = LogMessage.Read(from, body);
        switch (message.Kind)
        {
            case LogMessageKind.Commands:
                _links!.Writing.Take(message);
                _wakeSignal.RunLoopHere();
                break;
            case LogMessageKind.AskEnd:
                _ = TellEndAsync(message, new TimeSpan(new KafkaReader(message.Rest).ReadVarlong()));
                break;
            case LogMessageKind.WantRecords:
                _links!.Writing.NoteWish(from);
                break;
            case var _ when !Completion.IsCompleted:
                _links!.Inbox.Add(message);
                _wakeSignal.RunLoopHere();
                break;
        }
    }

    /// <summary>
    /// Answers a question for the log's end. Without an answer the other broker reads the store itself.
    /// </summary>
    private async Task TellEndAsync(LogMessage question, TimeSpan maxAge)
    {
        var reading = IsOlderThan(maxAge) ? _catchUps.Add(_options.WriterPatience, maxAge) : Task.CompletedTask;
        await reading.Settled();
        if (reading.IsCompletedSuccessfully)
        {
            var age = Age;
            using var answer = LogMessage.Begin(LogMessageKind.End, question.Number, Current.EntryNumber);
            answer.WriteVarlong(age.Ticks);
            question.From.Send(_links!.Service, answer.ToArray());
        }
    }

    /// <summary>
    /// Takes the writer's messages, and deals with a writer that is lost. True if it has appended a fence.
    /// </summary>
    private async ValueTask<bool> HearAsync(LinkParts links)
    {
        foreach (var message in links.Inbox.Take())
        {
            try
            {
                await HearAsync(links, message);
            }
            catch (KafkaFormatException)
            {
                message.From.Close();
            }
        }

        if (links.Questions.Unanswerable() is { Length: > 0 } questions)
        {
            _bypassedAt = Current.EntryNumber;
            await _fold.CatchUpAsync(_stopping.Token);
            Array.ForEach(questions, links.Questions.Answer);
        }

        if (links.Forwarder.Settle() is { } unwilling && unwilling.Card.Id == _fold.WriterId)
        {
            _bypassedAt = Current.EntryNumber;
        }

        if (!links.Forwarder.NeedsFence)
        {
            return false;
        }

        await CommitAsync(new Round<TState, TCommand, TEvent, TReply>(_decider, []) { IsFence = true });
        return true;
    }

    private async ValueTask HearAsync(LinkParts links, LogMessage message)
    {
        switch (message.Kind)
        {
            case LogMessageKind.Committed:
                await HearCommitAsync(links, message);
                break;
            case LogMessageKind.Failed:
                await ReachAsync(message.EntryNumber);
                links.Forwarder.OnFailed(message);
                break;
            case LogMessageKind.End when links.Questions.Find(message.Number) is { } question:
                var age = new TimeSpan(new KafkaReader(message.Rest).ReadVarlong());
                await ReachAsync(message.EntryNumber);
                var ageTicks = (long)(age.TotalSeconds * _options.TimeProvider.TimestampFrequency);
                _fold.ConfirmAtLeast(question.AskedAt - ageTicks);
                links.Questions.Answer(question);
                break;
        }
    }

    /// <summary>
    /// Applies a pushed entry, and then releases the replies. So their receivers find the entry in the state.
    /// </summary>
    private async ValueTask HearCommitAsync(LinkParts links, LogMessage message)
    {
        var reader = new KafkaReader(message.Rest);
        var (head, payload) = (reader.ReadBytes(compact: true), reader.ReadBytes(compact: true));
        var answered = links.Forwarder.TakeAnswered(message, reader.Rest);
        var round = new Round<TState, TCommand, TEvent, TReply>(_decider, answered);
        try
        {
            await ReachAsync(head.IsEmpty ? message.EntryNumber : message.EntryNumber - 1);
            if (Current.EntryNumber < message.EntryNumber)
            {
                var written = round.Written();
                written.Add(new WrittenPayload(null, [payload], payload.Length));
                var entry = new EntryHead(message.EntryNumber, head, payload.Length);
                _fold.ApplyPushed(entry, written, isAskedFor: answered.Count > 0);
                _fold.ConfirmAtLeast(_options.TimeProvider.GetTimestamp());
            }
        }
        catch
        {
            links.Forwarder.Keep(answered);
            throw;
        }

        MeasureWaits(round);
        round.Release(isHere: _wakeSignal.IsOnLentThread);
        WishRecords(message.From);
    }

    /// <summary>Reads the store until the state has an entry that another broker has reported.</summary>
    private async ValueTask ReachAsync(long entryNumber)
    {
        if (Current.EntryNumber < entryNumber)
        {
            await _fold.CatchUpAsync(_stopping.Token);
        }

        if (Current.EntryNumber < entryNumber)
        {
            throw new StoreRefusedException(
                $"another broker knows entry {entryNumber} of log {_log.Name}, but the store ends with entry "
                + $"{Current.EntryNumber}. The store has lost entries, or shows brokers different contents: run "
                + "tansu verify-store and tansu check");
        }
    }

    private void WishRecords(Peer writer)
    {
        var clock = _options.TimeProvider;
        if ((_wishedAt is not { } at || clock.GetElapsedTime(at) >= WishEvery) && _followers.TakeWasFollowed())
        {
            _wishedAt = clock.GetTimestamp();
            using var wish = LogMessage.Begin(LogMessageKind.WantRecords, 0, 0);
            writer.Send(_links!.Service, wish.ToArray());
        }
    }

    /// <summary>Takes the commands that may go on now: to the writer, or with null into the next entry.</summary>
    private List<PendingCommand<TCommand, TReply>> TakeCommands(Peer? writer)
    {
        if (_links is not { } links)
        {
            return _commands.Take();
        }

        List<PendingCommand<TCommand, TReply>> taken = [];
        if (writer is not null)
        {
            // Other brokers' commands have come too late here, and are returned.
            links.Writing.TakeInto(taken);
        }

        if (taken.Count > 0 || !links.Forwarder.MayGoOn(writer))
        {
            return taken;
        }

        if (links.Forwarder.HasFirst)
        {
            return links.Forwarder.TakeFirst();
        }

        if (writer is not null)
        {
            return _commands.TakeForWriter(links.Forwarder.PayloadBytes);
        }

        // The two kinds of commands take turns at the room in the entry, so that neither starves.
        if (_areOthersFirst)
        {
            links.Writing.TakeInto(taken);
        }

        _commands.TakeInto(taken);
        if (!_areOthersFirst)
        {
            links.Writing.TakeInto(taken);
        }

        _areOthersFirst = !_areOthersFirst;
        return taken;
    }

    /// <summary>
    /// Hands a round to the writer, or keeps it behind earlier commands. False if this broker must append.
    /// </summary>
    private bool TryHandOver(Round<TState, TCommand, TEvent, TReply> round)
    {
        if (_links is not { Forwarder: var forwarder } || round.IsFence)
        {
            return false;
        }

        var writer = Writer;
        var mayGoOn = !forwarder.HasFirst && forwarder.MayGoOn(writer);
        if (mayGoOn && writer is null)
        {
            return false;
        }

        // Commands are never passed on a second time. Their brokers send them to the new writer themselves.
        var own = round.Commands.FindAll(static pending => pending is not ForwardedCommand<TCommand, TReply>);
        foreach (var forwarded in round.Commands.OfType<ForwardedCommand<TCommand, TReply>>())
        {
            forwarded.Return();
        }

        if (mayGoOn)
        {
            forwarder.Send(writer!, own, Current.EntryNumber);
        }
        else
        {
            forwarder.Keep(own);
        }

        return true;
    }

    /// <summary>
    /// Waits a moment for the link to a broker that has just come. True if there is a link to the writer.
    /// </summary>
    private async ValueTask<bool> AwaitWriterAsync()
    {
        var begun = _options.TimeProvider.GetTimestamp();
        while (_links is { } links && links.Peers.IsAboutToLink(_fold.WriterId)
            && _options.TimeProvider.GetElapsedTime(begun) < LinkPatience)
        {
            await Task.Delay(_options.FirstBackoff, _options.TimeProvider, _stopping.Token);
        }

        return Writer is not null;
    }

    private sealed record Stranger(Guid Id, long EntryNumber);

    private sealed record LinkParts(
        Peers Peers,
        string Service,
        WriterSide<TCommand, TReply> Writing,
        Forwarder<TCommand, TReply> Forwarder,
        EndQuestions Questions,
        LinkInbox Inbox)
    {
        /// <summary>Whether something of this broker waits for the writer.</summary>
        public bool IsBusy => Forwarder.IsBusy || Questions.IsBusy;

        /// <summary>The time until the loop must look whether the writer is stuck.</summary>
        public TimeSpan UntilLate =>
            Forwarder.UntilStuck < Questions.UntilLate ? Forwarder.UntilStuck : Questions.UntilLate;
    }
}
