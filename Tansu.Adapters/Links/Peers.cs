using System.Collections.Concurrent;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Adapters.Links;

/// <summary>
/// The other brokers that this one has links with, and the services that it offers them. Links are for speed alone:
/// everything stays correct without them. Safe to use from any thread.
/// </summary>
/// <remarks>
/// A broker learns of another one from an entry that it wrote (<see cref="Meet"/>), or from a linked broker. So all
/// brokers that can reach each other become linked. The code never names the thread pool, so that it can be simulated.
/// </remarks>
public sealed class Peers : IDisposable
{
    /// <summary>The service that is told of a broker's health: one byte, which is 1 for unwell.</summary>
    internal const string HealthService = "health";

    /// <summary>Fills a jumbo frame, yet fits into TCP's first window and is no bulk transfer to a store.</summary>
    internal const int FullPacketBytes = 10 * 1024;

    /// <summary>The time between two signs of life on a link.</summary>
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(500);

    /// <summary>A link is closed after this many ticks without a byte.</summary>
    private const int SilentTicks = 3;

    private readonly Dialects _dialects;
    private readonly Lock _lock = new();
    private readonly Lock _healthLock = new();
    private readonly ILinkNetwork _network;
    private readonly TimeProvider _timeProvider;
    private readonly Contacts _contacts;
    private readonly ITimer _timer;
    private readonly ConcurrentDictionary<string, Action<Peer, ReadOnlyMemory<byte>>> _listeners = new();
    private readonly ConcurrentDictionary<string, Func<Peer, LinkMessage, Task>> _services = new();
    private readonly ConcurrentDictionary<string, LinkTraffic> _traffic = new();

    /// <summary>All open links, with the tasks that read them. Two brokers that dial at once have two.</summary>
    private readonly List<(Peer Peer, TaskCompletionSource Ended)> _open = [];
    private volatile Peer[] _linked = [];
    private bool _isTicking;
    private volatile bool _isStopped;
    private volatile bool _isUnwell;

    /// <summary>Makes a broker's side of the links. Nothing is sent or accepted before <see cref="Start"/>.</summary>
    /// <param name="network">Opens the links. This object owns it.</param>
    /// <param name="id">A random number for this process.</param>
    /// <param name="dialects">Names the forms of the services' messages.</param>
    /// <param name="timeProvider">The clock.</param>
    /// <param name="onNotice">Receives one line if brokers cannot be linked. Must not throw.</param>
    public Peers(ILinkNetwork network, Guid id, Dialects dialects, TimeProvider timeProvider, Action<string>? onNotice)
    {
        (_network, _timeProvider) = (network, timeProvider);
        _dialects = dialects;
        Self = new PeerCard(id, network.Address, -1, null);
        _contacts = new Contacts(DialAsync, card => Changed?.Invoke(card, PeerChange.Gone), timeProvider, onNotice);
        _timer = timeProvider.CreateTimer(_ => OnTick(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        Listen(HealthService, OnHealth);
    }

    /// <summary>Raised on any thread, without a lock. A handler must neither block nor throw.</summary>
    public event Action<PeerCard, PeerChange>? Changed;

    /// <summary>Raised when any link has closed, also if another one to that broker is open.</summary>
    internal event Action<Peer>? Closed;

    /// <summary>The card of this broker.</summary>
    public PeerCard Self { get; private set; }

    /// <summary>The linked brokers, each once. A change makes a new list.</summary>
    public IReadOnlyList<Peer> Linked => _linked;

    /// <summary>The linked brokers that are not unwell, and so may be given work.</summary>
    public IEnumerable<Peer> Well => _linked.Where(static peer => !peer.IsUnwell);

    /// <summary>The ids of the brokers, including this one, that leave their work to brokers near the store.</summary>
    public IReadOnlySet<Guid> Distant { get; internal set; } = new HashSet<Guid>();

    /// <summary>The healthy peers that are not <see cref="Distant"/>.</summary>
    public IEnumerable<Peer> Near => Well.Where(peer => !Distant.Contains(peer.Card.Id));

    /// <summary>Whether this broker is one of the <see cref="Distant"/> ones.</summary>
    public bool IsDistant => Distant.Contains(Self.Id);

    /// <summary>Whether this broker is distant, and no near broker has clients.</summary>
    internal bool AreNearIdle { get; set; }

    /// <summary>Notes a client's command, and returns whether this broker was idle until now.</summary>
    internal Func<bool> EndIdleness { get; set; } = static () => false;

    /// <summary>Whether the first attempt to connect to any broker is in progress.</summary>
    public bool IsConnecting => _contacts.HasFirstDial();

    /// <summary>Whether the store serves this broker worse than others. Peers learn a change at once.</summary>
    public bool IsUnwell
    {
        get => _isUnwell;
        internal set
        {
            if (_isUnwell != value)
            {
                _isUnwell = value;
                Array.ForEach(OpenLinks(), TellHealth);
                Changed?.Invoke(Self, PeerChange.Health);
            }
        }
    }

    /// <summary>Returns the time of this broker's own writes, which its patience with a writer follows.</summary>
    internal Func<TimeSpan> OwnWriteTime { get; set; } = static () => TimeSpan.Zero;

    /// <summary>Says whether a node's lease was ended, so that clients are not sent to its brokers.</summary>
    internal Func<int, bool> HasNodeLeft { get; set; } = static _ => false;

    /// <summary>The bytes sent, by the rack of the receivers. Brokers without a rack have the empty name.</summary>
    public IReadOnlyDictionary<string, LinkTraffic> Traffic => _traffic;

    /// <summary>Accepts links, and dials the brokers that were met so far.</summary>
    public void Start(int nodeId, string? rack)
    {
        Self = Self with { NodeId = nodeId, Rack = rack };
        _network.Listen(Self.Id, link => _ = ServeAsync(link, greeted: null));
        _contacts.Start();
    }

    /// <summary>The link to a broker; null if there is none.</summary>
    public Peer? Find(Guid id)
    {
        foreach (var peer in _linked)
        {
            if (peer.Card.Id == id && !peer.IsClosed)
            {
                return peer;
            }
        }

        return null;
    }

    /// <summary>Whether this broker takes over another one's work: only the other one is unwell.</summary>
    public bool Relieves(Peer peer) => peer.IsUnwell && !_isUnwell;

    /// <summary>The link to a broker; null if there is none, or if this broker <see cref="Relieves"/> it.</summary>
    public Peer? FindFit(Guid id) => Find(id) is { } peer && !Relieves(peer) ? peer : null;

    /// <summary>Dials a broker of which there is a sign, unless it is linked or was dialled a moment ago.</summary>
    public void Meet(LinkAddress other)
    {
        if (other.Id != Self.Id && Find(other.Id) is null)
        {
            _contacts.Meet(other);
        }
    }

    /// <summary>Receives the messages to a service, in the order of each link. The handler must not block.</summary>
    public void Listen(string service, Action<Peer, ReadOnlyMemory<byte>> handler) => _listeners[service] = handler;

    /// <summary>Answers the calls of a service. If the handler throws, the call fails at its caller.</summary>
    public void Serve(string service, Func<Peer, ReadOnlyMemory<byte>, Task<ReadOnlyMemory<byte>>> handler) =>
        ServeCalls(service, async (peer, call) => peer.Answer(call, (await handler(peer, call.Body)).Span));

    /// <summary>Like <see cref="Serve"/>, for a handler that calls <see cref="Peer.Answer"/> itself.</summary>
    internal void ServeCalls(string service, Func<Peer, LinkMessage, Task> handler) => _services[service] = handler;

    /// <summary>Calls a service of another broker. Keep both sides below some MiB: other messages wait.</summary>
    /// <exception cref="LinkException">There is no answer. The service may have run or not.</exception>
    public Task<ReadOnlyMemory<byte>> CallAsync(
        Peer peer, string service, ReadOnlyMemory<byte> request, TimeSpan timeout)
    {
        return peer.CallAsync(service, request, timeout, _timeProvider);
    }

    /// <summary>Says goodbye, and waits until the others have read everything and closed their links.</summary>
    public async Task StopAsync(TimeSpan grace)
    {
        var open = Stop();
        Array.ForEach(open, static link => link.Peer.Send(MessageKind.Goodbye));
        using var late = _timeProvider.CreateTimer(_ => Dispose(), null, grace, Timeout.InfiniteTimeSpan);
        foreach (var (_, ended) in open)
        {
            await ended.Task;
        }
    }

    /// <summary>Closes all links without a word, as the end of a process does.</summary>
    public void Dispose()
    {
        Array.ForEach(Stop(), static link => link.Peer.Close());
        _timer.Dispose();
    }

    /// <summary>Raises <see cref="Changed"/> after a change of <see cref="Distant"/>.</summary>
    internal void AnnounceDistance() => Changed?.Invoke(Self, PeerChange.Distance);

    /// <summary>Whether a broker is linked or gone, so that it appends no entries by itself.</summary>
    internal bool IsLinkedOrGone(Guid id) => Find(id) is not null || FindLost(id) is { IsGone: true };

    /// <summary>Whether a broker is linked, or its address has refused the last attempt to link.</summary>
    internal bool IsLinkedOrRefusing(Guid id) => IsLinkedOrGone(id) || _contacts.HasRefused(id);

    /// <summary>Finds a broker whose link was lost; null if it is linked, never was, or is forgotten.</summary>
    internal LostPeer? FindLost(Guid id) => _contacts.FindLost(id);

    /// <summary>Notes that a broker without a link has written an entry, at most this long ago.</summary>
    internal void NoteEntry(Guid id, TimeSpan maxAge) => _contacts.NoteEntry(id, maxAge);

    /// <summary>Whether the first attempt to link with a broker is under way.</summary>
    internal bool IsAboutToLink(Guid id) => Find(id) is null && _contacts.IsFirstDial(id);

    private (Peer Peer, TaskCompletionSource Ended)[] Stop()
    {
        _contacts.Stop();
        _network.Dispose();
        lock (_lock)
        {
            _isStopped = true;
            return [.. _open];
        }
    }

    /// <summary>Opens a link, and completes when the other broker has greeted.</summary>
    private async Task DialAsync(LinkAddress target)
    {
        var link = await _network.DialAsync(target);
        var greeted = new Pending<bool>();
        _ = ServeAsync(link, greeted);
        await greeted.Task;
    }

    private async Task ServeAsync(ILink link, Pending<bool>? greeted)
    {
        var (peer, ended) = (new Peer(link), new TaskCompletionSource());
        var (isLeaving, problem) = (false, "it closed the connection, or large packets are lost (check the MTU)");
        try
        {
            // Without padding, a link that loses large packets would open, stall its commands and close, forever.
            var padding = new byte[_contacts.HasFlapping() ? FullPacketBytes : 0];
            peer.Send(MessageKind.Hello, body: [.. Greetings.Hello(_dialects, Self), .. padding]);
            if (!TryOpen(peer, ended) || await peer.ReceiveAsync() is not { Kind: MessageKind.Hello } hello)
            {
                return;
            }

            if (Greetings.ReadHello(hello.Body, _dialects) is not { } card)
            {
                problem = "its Tansu version differs by more than one release";
                return;
            }

            // Each side confirms the greeting.
            peer.Send(MessageKind.Others);
            while (await peer.ReceiveAsync() is { } message && !(isLeaving = message.Kind == MessageKind.Goodbye))
            {
                if (peer.Card.Id == Guid.Empty && message.Kind != MessageKind.Ping)
                {
                    Welcome(peer, card);
                    greeted?.Succeed(true);
                }

                Take(peer, message);
            }
        }
        catch (KafkaFormatException malformed)
        {
            problem = malformed.Message;
        }
        finally
        {
            peer.Close();
            greeted?.Fail(new LinkException(problem));
            Forget(peer, isLeaving);
            ended.SetResult();
        }
    }

    private bool TryOpen(Peer peer, TaskCompletionSource ended)
    {
        lock (_lock)
        {
            if (_isStopped)
            {
                return false;
            }

            _open.Add((peer, ended));
            if (!_isTicking)
            {
                _isTicking = _timer.Change(Tick, Timeout.InfiniteTimeSpan);
            }

            return true;
        }
    }

    private void Welcome(Peer peer, PeerCard card)
    {
        bool isNew;
        peer.Traffic = _traffic.GetOrAdd(card.Rack ?? "", static _ => new LinkTraffic());
        lock (_lock)
        {
            isNew = !Array.Exists(_linked, other => other.Card.Id == card.Id);
            peer.Card = card;
            ListLinked();
        }

        _contacts.OnLinked(card);
        peer.Send(MessageKind.Others, body: Greetings.Others(_linked));
        if (_isUnwell)
        {
            TellHealth(peer);
        }

        if (isNew)
        {
            Changed?.Invoke(card, PeerChange.Linked);
        }
    }

    private void Forget(Peer peer, bool isLeaving)
    {
        bool wasLast;
        lock (_lock)
        {
            var wasLinked = Array.Exists(_linked, other => other.Card.Id == peer.Card.Id);
            _open.RemoveAll(link => link.Peer == peer);
            ListLinked();
            wasLast = wasLinked && !Array.Exists(_linked, other => other.Card.Id == peer.Card.Id);
        }

        Closed?.Invoke(peer);
        if (wasLast && !_isStopped)
        {
            Changed?.Invoke(peer.Card, isLeaving ? PeerChange.Gone : PeerChange.Silent);
            _contacts.OnLost(peer.Card, isLeaving);
        }
    }

    private void ListLinked() => _linked =
    [
        .. _open.Select(static link => link.Peer)
            .Where(static peer => peer.Card.Id != Guid.Empty)
            .DistinctBy(static peer => peer.Card.Id),
    ];

    private void Take(Peer peer, LinkMessage message)
    {
        switch (message.Kind)
        {
            case MessageKind.Message when _listeners.TryGetValue(message.Service, out var listener):
                listener(peer, message.Body);
                break;
            case MessageKind.Call:
                _ = AnswerAsync(peer, message);
                break;
            case MessageKind.Answer:
                peer.TakeCall(message.Number)?.Succeed(message.Body);
                break;
            case MessageKind.Failure:
                var failure = new LinkException($"the broker at {peer.Card.Address} failed to process the request");
                peer.TakeCall(message.Number)?.Fail(failure);
                break;
            case MessageKind.Others:
                Greetings.ReadOthers(message.Body).ForEach(Meet);
                break;
        }
    }

    private async Task AnswerAsync(Peer peer, LinkMessage call)
    {
        async Task RunAsync() => await _services[call.Service](peer, call);

        var answering = RunAsync();
        await answering.Settled();
        if (!answering.IsCompletedSuccessfully)
        {
            peer.Send(MessageKind.Failure, call.Number);
        }
    }

    private void TellHealth(Peer peer)
    {
        // Read and send in one step, so that a link's last message has the newest value.
        lock (_healthLock)
        {
            peer.Send(HealthService, [Convert.ToByte(_isUnwell)]);
        }
    }

    private void OnHealth(Peer peer, ReadOnlyMemory<byte> body)
    {
        var isUnwell = body.Span is [1];
        if (peer.IsUnwell != isUnwell)
        {
            peer.SetUnwell(isUnwell);
            Changed?.Invoke(peer.Card, PeerChange.Health);
        }
    }

    private Peer[] OpenLinks()
    {
        lock (_lock)
        {
            return [.. _open.Select(static link => link.Peer)];
        }
    }

    /// <summary>Sends signs of life and closes silent links. The timer rests while there is no link.</summary>
    private void OnTick()
    {
        foreach (var peer in OpenLinks())
        {
            if (peer.CountSilence() >= SilentTicks)
            {
                peer.Close();
            }
            else
            {
                peer.Send(MessageKind.Ping);
            }
        }

        lock (_lock)
        {
            _isTicking = _open.Count > 0 && !_isStopped && _timer.Change(Tick, Timeout.InfiniteTimeSpan);
        }
    }
}
