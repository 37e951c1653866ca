using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>
/// The commands that a replica has handed to the log's writer, until they have an outcome or are taken back. Only the
/// loop uses it.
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
    /// <summary>No further commands are sent while this many have no outcome, or this many bytes of messages.</summary>
    private const int WindowCommands = 2048;
    private const int WindowBytes = 1024 * 1024;

    private readonly CommandCodec<TCommand, TReply> _codec = CommandWire.Of<TCommand, TReply>();

    /// <summary>The commands of the session without an outcome, and returned ones, by their numbers.</summary>
    private readonly SortedDictionary<long, Sent> _sent = [];

    /// <summary>
    /// Commands that go before those of the queue: taken back, or of a round that has lost its entry.
    /// </summary>
    private List<PendingCommand<TCommand, TReply>> _first = [];
    private Session? _session;
    private long _lastSession;
    private long _lastCommand;
    private int _returned;
    private long _messageBytes;

    /// <summary>Whether commands are with the writer or wait here.</summary>
    public bool IsBusy => _sent.Count > 0 || _first.Count > 0;

    /// <summary>Whether commands wait here that go before those of the queue.</summary>
    public bool HasFirst => _first.Count > 0;

    /// <summary>The bytes of record batches whose commands are with the writer.</summary>
    public long PayloadBytes { get; private set; }

    /// <summary>Whether the writer must be fenced, since its link is lost or it reports no progress.</summary>
    public bool NeedsFence => _session is { IsFenced: false } session && Unanswered > 0 && IsLost(session);

    /// <summary>The time until the writer counts as stuck; infinite if no command is with it.</summary>
    public TimeSpan UntilStuck => _session is { } session && Unanswered > 0
        ? options.WriterPatience + options.CommitInterval - options.TimeProvider.GetElapsedTime(session.ProgressAt)
        : TimeSpan.MaxValue;

    private int Unanswered => _sent.Count - _returned;

    /// <summary>
    /// Whether the next commands may go to this writer now, or with null into an entry of this broker.
    /// </summary>
    public bool MayGoOn(Peer? writer) => _sent.Count == 0
        || (writer is not null && IsOpenFor(writer) && _sent.Count < WindowCommands && _messageBytes < WindowBytes);

    /// <summary>Takes the commands that go before those of the queue.</summary>
    public List<PendingCommand<TCommand, TReply>> TakeFirst()
    {
        (var first, _first) = (_first, []);
        return first;
    }

    /// <summary>Keeps commands until they may go on.</summary>
    public void Keep(List<PendingCommand<TCommand, TReply>> commands) => _first.AddRange(commands);

    /// <summary>Sends commands to the writer, in one message.</summary>
    /// <param name="writer">A link for which <see cref="MayGoOn"/> is true.</param>
    /// <param name="commands">The commands, whose data objects are in the store.</param>
    /// <param name="known">The newest entry that this broker knows, which that writer wrote.</param>
    public void Send(Peer writer, List<PendingCommand<TCommand, TReply>> commands, long known)
    {
        var session = _session = IsOpenFor(writer) ? _session! : new Session(writer, ++_lastSession, known);
        var now = options.TimeProvider.GetTimestamp();
        session.ProgressAt = Unanswered == 0 ? now : session.ProgressAt;
        using var message = LogMessage.Begin(LogMessageKind.Commands, session.Number, session.Start);
        var empty = message.Length;
        foreach (var pending in commands)
        {
            var timeLeft = pending.TimeLeft(options.TimeProvider);
            if (pending.IsAbandoned)
            {
                pending.Drop();
                continue;
            }

            var before = message.Length;
            ForwardedCommand<TCommand, TReply>.Write(message, _codec, pending, ++_lastCommand, timeLeft);
            _sent[_lastCommand] = new Sent(pending, known, message.Length - before, pending.Payload.Length);
            _messageBytes += message.Length - before;
            PayloadBytes += pending.Payload.Length;
            measures.AddForwarded();
        }

        if (message.Length > empty)
        {
            session.Peer.Send(service, message.ToArray());
        }
    }

    /// <summary>Notes an entry that has become known, or a snapshot in place of unknown entries.</summary>
    /// <param name="entryNumber">The number of the entry.</param>
    /// <param name="writerId">The broker that wrote the entry; null for a snapshot.</param>
    public void OnEntry(long entryNumber, Guid? writerId)
    {
        if (_session is not { IsFenced: false } session)
        {
            return;
        }

        if (writerId is { } id && id != session.Peer.Card.Id)
        {
            session.IsFenced = true;
        }
        else
        {
            session.LastOfWriter = entryNumber;
        }
    }

    /// <summary>Takes the commands that a message of the writer's loop answers, and gives them their replies.</summary>
    /// <param name="message">A message of kind <see cref="LogMessageKind.Committed"/>.</param>
    /// <param name="replies">The part of the message with the replies.</param>
    /// <exception cref="Codec.KafkaFormatException">The message is malformed.</exception>
    public List<PendingCommand<TCommand, TReply>> TakeAnswered(LogMessage message, ReadOnlyMemory<byte> replies)
    {
        List<PendingCommand<TCommand, TReply>> answered = [];
        if (_session is not { } session || session.Peer != message.From)
        {
            return answered;
        }

        var parsed = new List<(long Number, TReply Reply)>();
        for (var reader = new Codec.KafkaReader(replies); reader.Remaining > 0;)
        {
            parsed.Add((reader.ReadVarlong(), _codec.ReadReply(ref reader)));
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
        if (message.Number == 0 || message.Number == session.Number)
        {
            session.Reported = Math.Max(session.Reported, message.EntryNumber);
            session.ProgressAt = options.TimeProvider.GetTimestamp();
        }

        return answered;
    }

    /// <summary>Fails a command, or keeps it for the next writer, as a message says.</summary>
    /// <exception cref="Codec.KafkaFormatException">The message is malformed.</exception>
    public void OnFailed(LogMessage message)
    {
        var reader = new Codec.KafkaReader(message.Rest);
        var (number, kind) = (reader.ReadVarlong(), (ForwardFailure)reader.ReadInt8());
        var failure = LogMessage.ExceptionOf(kind, CommandWire.ReadText(ref reader) ?? "");
        if (_session is not { } session || !_sent.TryGetValue(number, out var sent) || sent.IsReturned)
        {
            return;
        }

        if (kind == ForwardFailure.Returned)
        {
            _sent[number] = sent with { IsReturned = true };
            _returned++;
            return;
        }

        Remove(number);
        if (failure is StoreUnavailableException refusal)
        {
            session.ProgressAt = options.TimeProvider.GetTimestamp();
            sent.Command.Refuse(refusal);
        }
        else
        {
            sent.Command.GiveUp(failure);
        }
    }

    /// <summary>Ends the session if it is over and the fate of its commands is known as well as it can be.</summary>
    /// <returns>The writer, if it has returned commands although no other broker has appended.</returns>
    public Peer? Settle()
    {
        if (_session is not { } session || (!session.IsFenced && _returned == 0))
        {
            return null;
        }

        bool IsUntouched(Sent sent) =>
            sent.IsReturned || session.LastOfWriter <= Math.Max(session.Reported, sent.Known);
        if (Unanswered > 0 && !(session.IsFenced && (IsLost(session) || _sent.Values.All(IsUntouched))))
        {
            return null;
        }

        var unknown = new TimeoutException("The writer of the log did not say whether it has stored the command.");
        List<Sent> all = [.. _sent.Values];
        _first.InsertRange(0, all.Where(IsUntouched).Select(static sent => sent.Command));
        Clear();
        all.FindAll(sent => !IsUntouched(sent)).ForEach(sent => sent.Command.GiveUp(unknown));
        return session.IsFenced ? null : session.Peer;
    }

    /// <summary>Fails all commands, since the loop has ended.</summary>
    public void Fail(Exception reason)
    {
        var all = _sent.Values.Select(static sent => sent.Command).Concat(TakeFirst()).ToList();
        Clear();
        all.ForEach(pending => pending.GiveUp(reason));
    }

    private bool IsOpenFor(Peer writer) => _returned == 0
        && _session is { IsFenced: false, Peer: { IsClosed: false } link } && link.Card.Id == writer.Card.Id;

    private bool IsLost(Session session) => session.Peer.IsClosed || UntilStuck <= TimeSpan.Zero;

    private void Clear()
    {
        _sent.Clear();
        (_session, _returned, _messageBytes, PayloadBytes) = (null, 0, 0, 0);
    }

    private PendingCommand<TCommand, TReply>? Remove(long number)
    {
        if (!_sent.Remove(number, out var sent))
        {
            return null;
        }

        _returned -= sent.IsReturned ? 1 : 0;
        _messageBytes -= sent.MessageBytes;
        PayloadBytes -= sent.PayloadBytes;
        return sent.Command;
    }

    /// <param name="Command">The command.</param>
    /// <param name="Known">The newest entry that this broker knew when it sent the command.</param>
    /// <param name="MessageBytes">The command's share of its message.</param>
    /// <param name="PayloadBytes">The command's record batches, wherever they are.</param>
    /// <param name="IsReturned">Whether the writer has returned the command.</param>
    private readonly record struct Sent(
        PendingCommand<TCommand, TReply> Command,
        long Known,
        int MessageBytes,
        int PayloadBytes,
        bool IsReturned = false);

    private sealed class Session(Peer peer, long number, long start)
    {
        public Peer Peer => peer;

        public long Number => number;

        /// <summary>The newest entry when the session began.</summary>
        public long Start => start;

        /// <summary>Whether another broker than the writer has appended since the start.</summary>
        public bool IsFenced { get; set; }

        /// <summary>The last entry before the fence that the writer wrote, or may have written.</summary>
        public long LastOfWriter { get; set; }

        /// <summary>The entry up to which the writer has sent all replies.</summary>
        public long Reported { get; set; }

        /// <summary>The timestamp of the last sign that the writer's loop works.</summary>
        public long ProgressAt { get; set; }
    }
}
