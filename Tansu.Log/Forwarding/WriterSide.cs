using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// The part of a replica that serves other brokers while this one writes the log. It queues their commands, and pushes
/// each new entry with the replies. Links call <see cref="Take"/> on any thread; only the loop calls the rest.
/// </summary>
/// <param name="peers">The links.</param>
/// <param name="service">The service of the log's messages.</param>
/// <param name="options">The limits of an entry, and the clock.</param>
/// <param name="known">Returns the newest entry, and the last one that another broker wrote.</param>
internal sealed class WriterSide<TCommand, TReply>(
    Peers peers, string service, ReplicaOptions options, Func<(long Newest, long LastOfOthers)> known)
{
    /// <summary>A larger head is read from the store. So is any head while a link is this far behind.</summary>
    private const int MaxPushBytes = 2 * 1024 * 1024;

    /// <summary>A connection with fewer queued bytes keeps up with the writer.</summary>
    private const int IdleBytes = 256 * 1024;

    /// <summary>The appends with which a broker tries to take a log from a distant writer, before it pauses.</summary>
    private const int ClaimsInARow = 3;

    /// <summary>A broker gets records for this long after it has asked for them.</summary>
    private static readonly TimeSpan WishLasts = TimeSpan.FromSeconds(10);

    private readonly CommandCodec<TCommand, TReply> _codec = CommandWire.Of<TCommand, TReply>();
    private readonly Lock _lock = new();
    private readonly Dictionary<Peer, WriterSession> _sessions = [];
    private readonly Dictionary<Guid, long> _wishedAt = [];

    /// <summary>
    /// The commands of each message stay together, since those of a data object must be in one entry.
    /// </summary>
    private readonly Queue<List<PendingCommand<TCommand, TReply>>> _waiting = new();

    /// <summary>The connections that have got the payload of the entry which is being appended.</summary>
    private readonly HashSet<Peer> _previewed = [];

    /// <summary>The number of brokers that want the records of the entry which is being pushed.</summary>
    private int _readers;
    private int _cleanUpAt = 64;
    private long _passedOnAt = options.TimeProvider.GetTimestamp();
    private (long At, int Count) _claims;
    private volatile int _count;
    private bool _isClosed;

    /// <summary>Whether commands of other brokers wait.</summary>
    public bool HasCommands => _count > 0;

    /// <summary>Queues the commands of a message.</summary>
    /// <exception cref="KafkaFormatException">The message is malformed.</exception>
    public void Take(LogMessage message, ReturningClients returning)
    {
        var (session, codec) = (SessionOf(message), _codec.For(message.From));
        var reader = new KafkaReader(message.Rest);
        var commands = new List<PendingCommand<TCommand, TReply>>();
        var now = options.TimeProvider.GetTimestamp();
        while (reader.Remaining > 0)
        {
            var before = commands.Count > 0 ? commands[^1].DataObject : null;
            commands.Add(ForwardedCommand<TCommand, TReply>.Read(ref reader, codec, session, before, now));
        }

        var shared = new CommandsMessage(message.Rest, commands.Count);
        commands.ForEach(pending => ((ForwardedCommand<TCommand, TReply>)pending).Message = shared);
        commands.ForEach(pending => pending.SetDeadline(pending.Timeout, options.TimeProvider));
        commands.ForEach(returning.NoteArrival);
        lock (_lock)
        {
            if (!_isClosed && !session.IsOver)
            {
                Enqueue(commands);
                return;
            }
        }

        session.End();
        commands.ForEach(static pending => pending.Drop());
    }

    /// <summary>Notes that a broker wants the records of new entries.</summary>
    public void NoteWish(Peer peer)
    {
        lock (_lock)
        {
            _wishedAt[peer.Card.Id] = options.TimeProvider.GetTimestamp();
        }
    }

    /// <summary>Forgets a link that has closed. True if it had a session.</summary>
    public bool Forget(Peer peer)
    {
        lock (_lock)
        {
            _wishedAt.Remove(peer.Card.Id);
            return _sessions.Remove(peer);
        }
    }

    /// <summary>Adds waiting commands to those of the next entry, as far as they fit.</summary>
    public void TakeInto(List<PendingCommand<TCommand, TReply>> taken)
    {
        var (bytes, batches) = CommandQueue<TCommand, TReply>.SizeOf(taken);
        lock (_lock)
        {
            while (_waiting.TryPeek(out var next))
            {
                var added = CommandQueue<TCommand, TReply>.SizeOf(next);
                (bytes, batches) = (bytes + added.Bytes, batches + added.Batches);
                if (taken.Count > 0 && (bytes > options.EntryBytesNow || batches > options.MaxBatchesPerEntry
                    || taken.Count + next.Count > options.MaxCommandsPerEntry))
                {
                    break;
                }

                taken.AddRange(_waiting.Dequeue());
            }

            _count = _waiting.Count;
        }
    }

    /// <summary>
    /// Returns the waiting commands of the broker that should write this log (<see
    /// cref="ReplicaOptions.WriterPlace"/>). That broker then appends them itself, and so becomes the writer if the
    /// loop pauses. A distant writer returns those of any other near node that sends records, since maintenance must
    /// not move the log. False if none were returned.
    /// </summary>
    public bool TryPassOn()
    {
        var clock = options.TimeProvider;
        if (!HasCommands
            || (options.WriterPlace == 0 && !peers.IsDistant)
            || clock.GetElapsedTime(_passedOnAt) < options.PassOnEvery)
        {
            return false;
        }

        Guid[] wanted;
        List<ForwardedCommand<TCommand, TReply>> returned;
        lock (_lock)
        {
            var waiting = _waiting.SelectMany(static commands => commands.Cast<ForwardedCommand<TCommand, TReply>>());
            wanted = peers.IsDistant ? NearSendersOfRecords(waiting) : [WantedWriter()];
            returned =
            [
                .. waiting.Where(one => one.Session.Peer.Card is { IsOlder: false } card && wanted.Contains(card.Id)),
            ];
        }

        foreach (var forwarded in returned)
        {
            forwarded.Return();
        }

        _passedOnAt = returned.Count > 0 || wanted.Contains(peers.Self.Id) ? clock.GetTimestamp() : _passedOnAt;
        return returned.Count > 0;
    }

    /// <summary>
    /// Whether to append a fence now, which takes the log from a distant writer. The first try loses against a busy
    /// writer, since the news of its entries is a round trip old.
    /// </summary>
    public bool TryClaim()
    {
        if (peers.IsDistant || peers.IsUnwell || _isClosed)
        {
            return false;
        }

        if (_claims.Count == 0 || options.TimeProvider.GetElapsedTime(_claims.At) >= options.PassOnEvery)
        {
            _claims = (options.TimeProvider.GetTimestamp(), 0);
        }

        return ++_claims.Count <= ClaimsInARow;
    }

    /// <summary>Returns the waiting commands and all later ones to their brokers.</summary>
    public void Close()
    {
        List<PendingCommand<TCommand, TReply>> waiting;
        lock (_lock)
        {
            _isClosed = true;
            foreach (var session in _sessions.Values)
            {
                session.End();
            }

            waiting = [.. _waiting.SelectMany(static commands => commands)];
            _waiting.Clear();
            _count = 0;
        }

        waiting.ForEach(static pending => pending.Drop());
    }

    /// <summary>Sends a large payload to the zone's brokers with consumers, while its entry is appended.</summary>
    public void Preview(ReadOnlyMemory<byte> head, WrittenPayload payload)
    {
        _previewed.Clear();
        if (payload.Length <= options.ForwardedBytes || head.Length > MaxPushBytes)
        {
            return;
        }

        foreach (var peer in peers.Linked)
        {
            var distance = RecordShares.distance(peers.Self.Rack, peer.Card.Rack);
            var maxBytes = RecordShares.previewedBytes(distance, peers.Linked.Count, options.FreeBytes);

            // A connection that is still sending the previous entry has no bandwidth to spare.
            if (payload.Length <= maxBytes && HasWish(peer) && LinkTo(peer) is { QueuedBytes: < IdleBytes } link)
            {
                RecordPreviews.Send(link, service, head, payload);
                _previewed.Add(link);
            }
        }
    }

    /// <summary>Sends the replies of a round, and its entry to every linked broker.</summary>
    /// <param name="entryNumber">The newest entry, which is durable.</param>
    /// <param name="commands">The commands that were decided.</param>
    /// <param name="head">The entry's head; empty if the round has made no entry.</param>
    /// <param name="payload">The entry's payload.</param>
    public void Push(
        long entryNumber,
        List<PendingCommand<TCommand, TReply>> commands,
        ReadOnlyMemory<byte> head,
        WrittenPayload payload)
    {
        _readers = payload.Length > 0 ? peers.Linked.Count(HasWish) : 0;
        var answered = new Dictionary<WriterSession, List<ForwardedCommand<TCommand, TReply>>>();
        foreach (var pending in commands)
        {
            if (pending is ForwardedCommand<TCommand, TReply> forwarded)
            {
                // A command whose deadline has passed gets its reply too, since the entry counts as reported.
                forwarded.TryAnswer();
                (answered.TryGetValue(forwarded.Session, out var list) ? list : answered[forwarded.Session] = [])
                    .Add(forwarded);
            }
        }

        foreach (var (session, replies) in answered)
        {
            Invariant.Require(head.IsEmpty || !session.IsFenced, "no entry has commands of a fenced session");
            Send(session.Peer, session.Number, entryNumber, head, payload, replies);
        }

        foreach (var peer in head.IsEmpty ? [] : peers.Linked)
        {
            if (!answered.Keys.Any(session => session.Peer.Card.Id == peer.Card.Id) && peer.QueuedBytes < MaxPushBytes)
            {
                Send(LinkTo(peer), 0, entryNumber, head, payload, []);
            }
        }

        // The store, the cache and the links have their own copies of the records by now.
        foreach (var forwarded in answered.Values.SelectMany(static replies => replies))
        {
            forwarded.Message?.Release();
            forwarded.Message = null;
        }
    }

    private Guid WantedWriter() =>
        Sessions.writerAt(options.WriterPlace, [.. peers.Near.Select(static peer => peer.Card.Id), peers.Self.Id]);

    private Guid[] NearSendersOfRecords(IEnumerable<ForwardedCommand<TCommand, TReply>> commands) =>
    [
        .. peers.Near.Where(peer => peer.Card.NodeId != peers.Self.NodeId)
            .Select(static peer => peer.Card.Id)
            .Intersect(commands.Where(static one => one.HasRecords).Select(static one => one.Session.Peer.Card.Id)),
    ];

    private void Enqueue(List<PendingCommand<TCommand, TReply>> commands)
    {
        // The loop takes nothing while the store is away, so that expired commands would fill the memory.
        if (_waiting.Count >= _cleanUpAt)
        {
            for (var left = _waiting.Count; left > 0; left--)
            {
                if (_waiting.Dequeue() is var old && !old.TrueForAll(static pending => pending.Task.IsCompleted))
                {
                    _waiting.Enqueue(old);
                }
            }

            _cleanUpAt = Math.Max(64, _waiting.Count * 2);
        }

        _waiting.Enqueue(commands);
        _count = _waiting.Count;
    }

    private WriterSession SessionOf(LogMessage message)
    {
        lock (_lock)
        {
            if (_sessions.TryGetValue(message.From, out var session) && session.Number == message.Number)
            {
                return session;
            }

            session?.End();
            session = new WriterSession(message.From, message.Number, message.EntryNumber, service, known);
            return message.From.IsClosed ? session : _sessions[message.From] = session;
        }
    }

    /// <summary>The link of a broker's session, if it has one. Entries on one link arrive in their order.</summary>
    private Peer LinkTo(Peer peer)
    {
        lock (_lock)
        {
            return _sessions.ContainsKey(peer)
                ? peer
                : _sessions.Keys.FirstOrDefault(other => other.Card.Id == peer.Card.Id) ?? peer;
        }
    }

    private bool GetsRecords(Peer peer, int bytes) =>
        bytes <= RecordShares.pushedBytes(RecordShares.distance(peers.Self.Rack, peer.Card.Rack), _readers)
        && !_previewed.Contains(peer)
        && HasWish(peer);

    private bool HasWish(Peer peer)
    {
        lock (_lock)
        {
            return _wishedAt.TryGetValue(peer.Card.Id, out var at)
                && options.TimeProvider.GetElapsedTime(at) < WishLasts;
        }
    }

    private void Send(
        Peer peer,
        long session,
        long entryNumber,
        ReadOnlyMemory<byte> head,
        WrittenPayload payload,
        List<ForwardedCommand<TCommand, TReply>> replies)
    {
        var hasHead = !head.IsEmpty && head.Length + peer.QueuedBytes <= MaxPushBytes;
        var hasRecords = hasHead && payload.Length > 0 && GetsRecords(peer, payload.Length);
        using var message = LogMessage.Begin(LogMessageKind.Committed, session, entryNumber);
        message.WriteBytes(hasHead ? head : default, compact: true);
        message.WriteCount(hasRecords ? payload.Length : 0, compact: true);
        foreach (var slice in hasRecords ? payload.Slices : [])
        {
            message.WriteRaw(slice);
        }

        foreach (var forwarded in replies)
        {
            if (!_codec.TryWriteReply(message, peer, forwarded.Number, forwarded.ParkedReply!))
            {
                // The failure leaves before the entry's report, so that the command is not sent again.
                forwarded.Session.TellFailure(
                    forwarded.Number, ForwardFailure.Unknown,
                    "The response cannot be encoded for a broker of an older version.");
            }
        }

        peer.Send(service, message);
    }
}
