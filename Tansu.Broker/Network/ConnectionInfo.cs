using System.Net;
using Tansu.Broker.Quotas;
using Tansu.Broker.Usage;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Broker.Network;

/// <summary>The properties of a connection, which requests can see.</summary>
/// <param name="Id">The connection's number, unique in this process.</param>
/// <param name="RemoteAddress">The client's address and port, for logs.</param>
/// <param name="Listener">The name of the listener that the client has connected to.</param>
/// <param name="Stopping">
/// Cancelled when the broker stops. Requests that wait, such as long polls, should then be answered as they are.
/// </param>
public sealed record ConnectionInfo(long Id, string RemoteAddress, string Listener, CancellationToken Stopping)
{
    /// <summary>The principal of a client that has not logged in.</summary>
    public const string Anonymous = "User:ANONYMOUS";

    /// <summary>The software of a client that has not named it.</summary>
    public const string UnknownSoftware = "unknown software";

    private Task? _hold;
    private long _heldBackUntil;
    private ClientTraits _traits;
    private Quirk _quirks = default(ClientTraits).Quirks();
    private LeaderMoves? _moves;

    /// <summary>Cancelled when the broker stops, or leaves its store.</summary>
    public CancellationToken Stopping { get; private set; } = Stopping;

    /// <summary>Tells requests when to send the client to another node.</summary>
    internal ConnectionHandover Handover { get; init; } = new(null);

    /// <summary>Wakes a producer that hangs in a transaction; null for a client inside the process.</summary>
    internal OffsetsWatch? OffsetsWatch { get; set; }

    /// <summary>The client's user, as permissions name it.</summary>
    public string Principal { get; set; } = Anonymous;

    /// <summary>The groups in the client's newest token.</summary>
    internal UserGroups Groups { get; set; } = UserGroups.None;

    /// <summary>The client's address; never an IPv4 address in the form of an IPv6 one.</summary>
    public IPAddress Address { get; init; } = IPAddress.Loopback;

    /// <summary>
    /// The node whose groups, transactions and partitions the client wants listed; null for this broker's. The console
    /// sets it, and so needs no connection to other brokers.
    /// </summary>
    public int? ListedNodeId { get; set; }

    /// <summary>The name and version of the client's software, with a space between them.</summary>
    public string Software
    {
        get => _traits.Software ?? UnknownSoftware;
        set => Recognize(_traits with { Software = value == UnknownSoftware ? null : value });
    }

    /// <summary>Whether the client has named its software.</summary>
    public bool NamesSoftware => _traits.Software is not null;

    /// <summary>Tells requests when their leaders have moved.</summary>
    internal LeaderMoves Moves => _moves ?? LazyInitializer.EnsureInitialized(ref _moves, () => new(TimeProvider));

    /// <summary>Whether the client says that it is Tansu's tool or console. Any client can say so.</summary>
    public bool IsOwnTool => Software.StartsWith("tansu ", StringComparison.Ordinal);

    /// <summary>Whether this stands for one post over HTTP, whose sender has no window and gets no metadata.</summary>
    public bool IsOverHttp { get; init; }

    /// <summary>The API of the newest request; null before the first.</summary>
    public string? LastApi { get; set; }

    /// <summary>The timestamp at which the newest request arrived; 0 before the first.</summary>
    public long LastRequestAt { get; set; }

    /// <summary>The client and the user of the newest request; null before the first.</summary>
    internal Sender? Sender { get; set; }

    /// <summary>The group member that has last sent an offset commit; null before the first.</summary>
    internal string? CommitterId { get; set; }

    /// <summary>Whether the client has produced to a topic that bypasses the log store.</summary>
    internal bool WaitsForDataStore { get; set; }

    /// <summary>Whether records with acks=0 have waited for the store, so that more may be in the socket.</summary>
    internal bool HasRecordBacklog { get; set; }

    /// <summary>Whether the client's correlation ids go on from an earlier connection.</summary>
    public bool IsReconnected { get; set; }

    /// <summary>Whether a request is in <see cref="YieldToFollowingAsync"/>.</summary>
    internal bool IsYielding { get; private set; }

    /// <summary>Counts the connections that the client can open as a user before half of a limit is reached.</summary>
    public Func<string, int> SpareConnectionsOf { get; init; } = static _ => int.MaxValue;

    /// <summary>The timestamp of the last look for replicas in the client's rack; null before the first.</summary>
    public long? RedirectedAt { get; set; }

    /// <summary>Whether the client must log in before other requests, because its listener asks for it.</summary>
    public bool RequiresLogin
    {
        get => Login is not null;
        init => Login = value ? new ClientLogin() : null;
    }

    /// <summary>The client's login; null if the listener requires none.</summary>
    internal ClientLogin? Login { get; private init; }

    /// <summary>The clock.</summary>
    public required TimeProvider TimeProvider { get; init; }

    /// <summary>The quotas that applied to the newest request; null before there were any.</summary>
    internal ClientQuotas? Quotas { get; private set; }

    /// <summary>
    /// The time for which the broker reads no more requests, because the client has exceeded a quota. In milliseconds,
    /// rounded up; 0 for a client that is not held back.
    /// </summary>
    public int HeldBackMs
    {
        get
        {
            var until = Volatile.Read(ref _heldBackUntil);
            return until == 0 ? 0 : (int)Math.Clamp(Math.Ceiling(TimeProvider.GetElapsedTime(TimeProvider.GetTimestamp(), until).TotalMilliseconds), 0, int.MaxValue);
        }
    }

    /// <summary>
    /// Whether a quota holds the client back, or did so within the last ten seconds. It will then probably do so again.
    /// </summary>
    public bool WasHeldBackLately
    {
        get
        {
            var until = Volatile.Read(ref _heldBackUntil);
            return until != 0 && TimeProvider.GetElapsedTime(until) < TimeSpan.FromSeconds(10);
        }
    }

    /// <summary>
    /// Whether the client has closed the connection after its last request. No client waits for the reply then, and the
    /// client may already use another connection.
    /// </summary>
    public Func<bool> IsClientGone { get; set; } = static () => false;

    /// <summary>
    /// The commands of the connection's producers, which take effect in their order, or from some point on not at all.
    /// </summary>
    public CommandChain Commands { get; } = new();

    /// <summary>The lead of the client's timestamps when the broker last checked its own clock for them.</summary>
    internal long CheckedLeadMs { get; set; }

    /// <summary>The amount to read ahead for the connection's fetches, which run one at a time.</summary>
    internal ReadAheadWindow ReadAhead { get; } = new();

    /// <summary>The sequenced batches that have arrived, but have not joined <see cref="Commands"/>.</summary>
    internal BatchOrder Batches { get; } = new();

    /// <summary>Whether the client's library has a quirk.</summary>
    internal bool Has(Quirk quirk) => (_quirks & quirk) != 0;

    /// <summary>Learns about the client's library from the header of a request.</summary>
    internal void NoteRequest(short apiKey, short version, string? clientId) =>
        Recognize(_traits.With(apiKey, version, clientId));

    /// <summary>
    /// Delays the start of the connection's next request until a task has completed. The handler of a pipelined API
    /// calls this before it first awaits.
    /// </summary>
    public void HoldFollowing(Task task) => _hold = task;

    /// <summary>Waits, and meanwhile lets the connection's next Produce and Metadata requests start.</summary>
    internal async Task YieldToFollowingAsync(TimeSpan time)
    {
        IsYielding = true;
        await Task.Delay(time, TimeProvider);
        IsYielding = false;
    }

    /// <summary>Reads no more requests for this time, or for as long as an earlier call has asked for.</summary>
    public void HoldBack(TimeSpan time)
    {
        if (time <= TimeSpan.Zero)
        {
            return;
        }

        var until = TimeProvider.GetTimestamp() + (long)(time.TotalSeconds * TimeProvider.TimestampFrequency);
        for (var known = Volatile.Read(ref _heldBackUntil); known < until;)
        {
            var found = Interlocked.CompareExchange(ref _heldBackUntil, until, known);
            known = found == known ? until : found;
        }
    }

    /// <summary>Finds a request's quotas, and remembers them: most requests have the same user and client id.</summary>
    internal ClientQuotas? QuotasOf(QuotaManager manager, string? clientId) =>
        Quotas = manager.Of(Principal, clientId, Quotas);

    /// <summary>Forgets all that belongs to the broker's former store, which would keep its state in memory.</summary>
    internal void Renew(CancellationToken stopping) =>
        (Stopping, Sender, Quotas, _moves) = (stopping, null, null, null);

    /// <summary>Takes the task for which the next request must wait; null if there is none.</summary>
    internal Task? TakeHold()
    {
        var hold = _hold;
        _hold = null;
        return hold;
    }

    private void Recognize(ClientTraits traits)
    {
        if (traits != _traits)
        {
            _traits = traits;
            _quirks = traits.Quirks();
        }
    }
}
