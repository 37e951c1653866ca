using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// The commands that a replica has handed to the log's writer, until they have an outcome or are taken back, by the
/// rules of <see cref="Sessions"/>. Only the loop uses it.
/// </summary>
/// <remarks>
/// <para>A command is never sent twice unless it is certain that it has not taken effect and never will. The writer
/// says so itself, or the log shows it: any other broker's entry ends the session, and the writer has reported all its
/// entries before that one.</para>
/// <para>So a broker that has lost its link first appends an entry without events, the fence. Commands that may be in
/// an unreported entry then fail as if their deadline had passed, and their clients decide what to do.</para>
/// </remarks>
/// <param name="service">The service of the log's messages.</param>
/// <param name="options">The limits, and the clock.</param>
/// <param name="measures">Counts the commands.</param>
internal sealed class Forwarder<TCommand, TReply>(string service, ReplicaOptions options, CommitMeasures measures)
{
    private readonly CommandCodec<TCommand, TReply> _codec = CommandWire.Of<TCommand, TReply>();

    /// <summary>The commands of the session without an outcome, and returned ones, by their numbers.</summary>
    private readonly SortedDictionary<long, Sent> _sent = [];

    /// <summary>
    /// Commands that go before those of the queue: taken back, or of a round that has lost its entry.
    /// </summary>
    private List<PendingCommand<TCommand, TReply>> _first = [];
    private Session _session;

    /// <summary>The link of the session; null if there is no session.</summary>
    private Peer? _link;
    private long _sessionNumber;
    private long _lastCommand;

    /// <summary>The timestamp of the last sign that the writer's loop works.</summary>
    private long _progressAt;

    /// <summary>
    /// The time that commands have waited since that sign, and then timed out. Without it, clients with short timeouts
    /// would keep a stuck writer for ever.
    /// </summary>
    private TimeSpan _waitedInVain;

    /// <summary>Whether commands are with the writer or wait here.</summary>
    public bool IsBusy => _sent.Count > 0 || _first.Count > 0;

    /// <summary>Whether commands wait here that go before those of the queue.</summary>
    public bool HasFirst => _first.Count > 0;

    /// <summary>The bytes of record batches whose commands are with the writer.</summary>
    public long PayloadBytes { get; private set; }

    /// <summary>The time until the writer counts as stuck; infinite if no command is with it.</summary>
    public TimeSpan UntilStuck => _session.Unanswered > 0
        ? options.PatienceNow + options.CommitInterval - _waitedInVain
            - options.TimeProvider.GetElapsedTime(_progressAt)
        : TimeSpan.MaxValue;

    private bool IsLinked => _link is { IsClosed: false };

    /// <summary>The way of the next commands, given the link to the writer or null.</summary>
    public Route RouteTo(Peer? writer) => Sessions.route(writer?.Card.Id, IsLinked, _session);

    /// <summary>Whether a writer can decide all these commands.</summary>
    public bool CanSend(Peer writer, List<PendingCommand<TCommand, TReply>> commands) =>
        !writer.Card.IsOlder || commands.TrueForAll(pending => OlderFormOf(pending) is not null);

    /// <summary>The next thing that the loop has to do about the session.</summary>
    public SessionStep NextStep()
    {
        Invariant.Require(_sent.Count == _session.Unanswered + _session.Returned, "the session counts each command");
        Invariant.Require(
            _sent.Count > 0 || (_session.MessageBytes == 0 && PayloadBytes == 0), "bytes leave with their commands");
        var oldestKnown = _session.IsFenced ? _sent.Values.FirstOrDefault(static sent => !sent.IsReturned).Known : 0;

        // An unwell writer is fenced at once. It then has the usual time to report the entries before the fence.
        var isRelieved = !_session.IsFenced && _link is not null && options.Peers?.Relieves(_link) == true;
        return Sessions.next(!IsLinked || isRelieved || UntilStuck <= TimeSpan.Zero, oldestKnown, _session);
    }

    /// <summary>Takes the commands that go before those of the queue.</summary>
    public List<PendingCommand<TCommand, TReply>> TakeFirst()
    {
        (var first, _first) = (_first, []);
        return first;
    }

    /// <summary>Keeps commands until they may go on.</summary>
    public void Keep(List<PendingCommand<TCommand, TReply>> commands) => _first.AddRange(commands);

    /// <summary>Sends commands to the writer, in one message.</summary>
    /// <param name="writer">A link to which <see cref="RouteTo"/> leads.</param>
    /// <param name="commands">The commands, whose data objects are in the store.</param>
    /// <param name="known">The newest entry that this broker knows, which that writer wrote.</param>
    public void Send(Peer writer, List<PendingCommand<TCommand, TReply>> commands, long known)
    {
        // Keep a session that has commands, even if its link has just closed: it knows which entries may have them.
        if (_sent.Count == 0 && !Sessions.isOpenFor(writer.Card.Id, IsLinked, _session))
        {
            (_link, _waitedInVain) = (writer, TimeSpan.Zero);
            _sessionNumber++;
            _session = Sessions.start(writer.Card.Id, known);
        }

        _progressAt = _session.Unanswered == 0 ? options.TimeProvider.GetTimestamp() : _progressAt;
        using var message = LogMessage.Begin(LogMessageKind.Commands, _sessionNumber, _session.Start);
        var empty = message.Length;
        foreach (var pending in commands)
        {
            var timeLeft = pending.TimeLeft(options.TimeProvider);
            pending.AbandonIfStale(hasOtherWriter: true);
            if (pending.IsAbandoned)
            {
                pending.Drop();
                continue;
            }

            Invariant.Require(!pending.IsForwarded, "a command is never passed on a second time");
            var (before, encoded) = (message.Length, writer.Card.IsOlder ? OlderFormOf(pending) : null);
            ForwardedCommand<TCommand, TReply>.Write(message, _codec, pending, encoded, ++_lastCommand, timeLeft);
            var commandBytes = message.Length - before - (pending.DataObject is null ? pending.Payload.Length : 0);
            _sent[_lastCommand] = new Sent(pending, known, commandBytes, pending.Payload.Length);
            _session = Sessions.onSent(commandBytes, _session);
            PayloadBytes += pending.Payload.Length;
            measures.AddForwarded();
        }

        if (message.Length > empty)
        {
            _link!.Send(service, message);
        }
    }

    /// <summary>Notes an entry that has become known, or a snapshot in place of unknown entries.</summary>
    /// <param name="entryNumber">The number of the entry.</param>
    /// <param name="writerId">The broker that wrote the entry; null for a snapshot.</param>
    public void OnEntry(long entryNumber, Guid? writerId)
    {
        if (_link is not null)
        {
            _session = Sessions.onEntry(entryNumber, writerId, _session);
        }
    }

    /// <summary>Takes the commands that a message of the writer's loop answers, and gives them their replies.</summary>
    /// <param name="message">A message of kind <see cref="LogMessageKind.Committed"/>.</param>
    /// <param name="replies">The part of the message with the replies.</param>
    /// <exception cref="KafkaFormatException">The message is malformed.</exception>
    public List<PendingCommand<TCommand, TReply>> TakeAnswered(LogMessage message, ReadOnlyMemory<byte> replies)
    {
        List<PendingCommand<TCommand, TReply>> answered = [];
        if (_link != message.From)
        {
            return answered;
        }

        var parsed = new List<(long Number, TReply Reply)>();
        for (var reader = new KafkaReader(replies); reader.Remaining > 0;)
        {
            parsed.Add((reader.ReadVarlong(), _codec.For(message.From).ReadReply(ref reader)));
        }

        foreach (var (number, reply) in parsed)
        {
            if (Remove(number) is { } pending)
            {
                pending.ParkedReply = reply;
                answered.Add(pending);
            }
        }

        // The writer sends one message for each session of an entry, so another session's says nothing of this one.
        if (message.Number == 0 || message.Number == _sessionNumber)
        {
            _session = Sessions.onReport(message.EntryNumber, _session);
            NoteProgress();
        }

        return answered;
    }

    /// <summary>Fails a command, or keeps it for the next writer, as a message says.</summary>
    /// <exception cref="KafkaFormatException">The message is malformed.</exception>
    public void OnFailed(LogMessage message)
    {
        var reader = new KafkaReader(message.Rest);
        var (number, kind) = (reader.ReadVarlong(), (ForwardFailure)reader.ReadInt8());
        var failure = LogMessage.ExceptionOf(kind, CommandWire.ReadText(ref reader) ?? "");
        if (!_sent.TryGetValue(number, out var sent) || sent.IsReturned)
        {
            return;
        }

        if (kind == ForwardFailure.Returned)
        {
            _sent[number] = sent with { IsReturned = true };
            _session = Sessions.onReturned(_session);
            return;
        }

        Remove(number);
        if (failure is StoreUnavailableException refusal)
        {
            NoteProgress();
            sent.Command.Refuse(refusal);
        }
        else
        {
            if (kind == ForwardFailure.Unknown && _session.Unanswered == 0)
            {
                _waitedInVain += options.TimeProvider.GetElapsedTime(_progressAt);
            }

            sent.Command.GiveUp(failure);
        }
    }

    /// <summary>Ends the session, once the fate of its commands is known as well as it can be.</summary>
    /// <returns>The id of the session's writer.</returns>
    public Guid Settle()
    {
        var session = _session;
        Invariant.Require(session.IsFenced || session.Unanswered == 0, "only a fence takes commands from the writer");
        bool IsUncommitted(Sent sent) => sent.IsReturned || Sessions.isUncommitted(sent.Known, session);
        var unknown = new TimeoutException(
            "The request was forwarded to another broker, which did not confirm the write.");
        List<Sent> all = [.. _sent.Values];
        _first.InsertRange(0, all.Where(IsUncommitted).Select(static sent => sent.Command));
        Clear();
        all.FindAll(sent => !IsUncommitted(sent)).ForEach(sent => sent.Command.GiveUp(unknown));
        return session.Writer;
    }

    /// <summary>Fails all commands, since the loop has ended.</summary>
    public void Fail(Exception reason)
    {
        var all = _sent.Values.Select(static sent => sent.Command).Concat(TakeFirst()).ToList();
        Clear();
        all.ForEach(pending => pending.GiveUp(reason));
    }

    private byte[]? OlderFormOf(PendingCommand<TCommand, TReply> pending) =>
        pending.OlderForm ??= _codec.EncodeForOlderWriter(pending.Command);

    private void NoteProgress() => (_progressAt, _waitedInVain) = (options.TimeProvider.GetTimestamp(), TimeSpan.Zero);

    private void Clear()
    {
        _sent.Clear();
        (_session, _link, PayloadBytes) = (default, null, 0);
    }

    private PendingCommand<TCommand, TReply>? Remove(long number)
    {
        if (!_sent.Remove(number, out var sent))
        {
            return null;
        }

        _session = Sessions.onOutcome(sent.MessageBytes, sent.IsReturned, _session);
        PayloadBytes -= sent.PayloadBytes;
        return sent.Command;
    }

    /// <param name="Command">The command.</param>
    /// <param name="Known">The newest entry that this broker knew when it sent the command.</param>
    /// <param name="MessageBytes">The command's share of its message, without record batches.</param>
    /// <param name="PayloadBytes">The command's record batches, wherever they are.</param>
    /// <param name="IsReturned">Whether the writer has returned the command.</param>
    private readonly record struct Sent(
        PendingCommand<TCommand, TReply> Command,
        long Known,
        int MessageBytes,
        int PayloadBytes,
        bool IsReturned = false);
}
