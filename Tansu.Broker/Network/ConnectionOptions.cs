using Tansu.Broker.Memory;
using Tansu.CommandLine;
using Tansu.Log;

namespace Tansu.Broker.Network;

/// <summary>The limits of connections and requests. Every queue and every buffer has one.</summary>
/// <param name="TimeProvider">The clock of the timeouts.</param>
public record ConnectionOptions(TimeProvider TimeProvider)
{
    /// <summary>The shortest request: API key, version, correlation id and a null client id.</summary>
    public const int MinRequestBytes = 10;

    /// <summary>The record by which stale requests are recognized; null to drop none.</summary>
    public Disruptions? Disruptions { get; init; }

    /// <summary>The largest request allowed, in bytes after the length. 100 MiB.</summary>
    public int MaxRequestBytes { get; init; } = MemoryPlan.UsualRequestBytes;

    /// <summary>
    /// The most unanswered requests of one connection. At this limit the broker reads no more from it.
    /// </summary>
    public int MaxInFlightRequests { get; init; } = 256;

    /// <summary>The same for a connection that produces. Memory usually limits those requests first.</summary>
    public int MaxInFlightProduces { get; init; } = 8192;

    /// <summary>
    /// The most bytes in unanswered requests of one connection. At this limit the broker reads no more from it. One
    /// request is always read, however large. 128 MiB.
    /// </summary>
    public long MaxInFlightBytes { get; init; } = 128L * 1024 * 1024;

    /// <summary>
    /// The most bytes that requests of up to <see cref="FrameBuffer.FirstBytes"/> hold on all connections together.
    /// 128 MiB.
    /// </summary>
    public long MaxSmallRequestBytes { get; init; } = 128L * 1024 * 1024;

    /// <summary>
    /// The most bytes that the beginnings of larger requests hold on all connections together. 32 MiB.
    /// </summary>
    public long MaxBeginningBytes { get; init; } = 32L * 1024 * 1024;

    /// <summary>
    /// The most bytes that larger requests hold on all connections together. One is always allowed. 512 MiB.
    /// </summary>
    public long MaxLargeRequestBytes { get; init; } = 512L * 1024 * 1024;

    /// <summary>The most open connections, apart from a few that <see cref="ConnectionAdmission"/> allows.</summary>
    public int MaxConnections { get; init; } = MemoryPlan.UsualConnections;

    /// <summary>
    /// The most open connections of one address. Further ones are closed as soon as they are accepted.
    /// </summary>
    public int MaxConnectionsPerAddress { get; init; } = BrokerFlags.MaxConnectionsPerIp.Default;

    /// <summary>The most open connections of one user. Further ones are closed after their login.</summary>
    public int MaxConnectionsPerUser { get; init; } = BrokerFlags.MaxConnectionsPerUser.Default;

    /// <summary>The time after which an idle connection that waits for no reply is closed.</summary>
    public TimeSpan IdleTimeout { get; init; } = BrokerFlags.ConnectionIdle.Default;

    /// <summary>
    /// The time in which a client must send the rest of a request, or another <see cref="FrameBuffer.FirstBytes"/> of
    /// it. Otherwise the connection is closed, since the part that has arrived holds memory.
    /// </summary>
    public TimeSpan StallTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// The time in which a client must take the rest of its replies, or another 256 KiB of them. Otherwise the
    /// connection is closed, since the replies hold memory.
    /// </summary>
    public TimeSpan SlowClientTimeout { get; init; } = BrokerFlags.SlowClient.Default;

    /// <summary>
    /// The limit of <see cref="StallTimeout"/> and <see cref="SlowClientTimeout"/> while other clients wait for the
    /// memory (<see cref="RequestBudget.HasWaiters"/>, <see cref="IRequestProcessor.IsShortOfMemory"/>).
    /// </summary>
    public TimeSpan ShortageTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The time without a single byte after which a client counts as stalled within a request or a reply. The
    /// connection is closed only if stalled clients keep others waiting (<see cref="StallWatch"/>).
    /// </summary>
    public TimeSpan SilenceTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>The time for sending earlier replies before a connection with a malformed request is closed.</summary>
    public TimeSpan DrainTimeout { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>The time for which a TLS handshake waits for the client, and the time for a PROXY header.</summary>
    public TimeSpan HandshakeTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Whether clients must log in before anything else.</summary>
    public bool RequiresLogin { get; init; }

    /// <summary>The largest request before a login: a password needs 4 KiB, and a token up to 64.</summary>
    public int MaxRequestBytesBeforeLogin { get; init; } = FrameBuffer.FirstBytes;

    /// <summary>The most connections whose clients have yet to log in: half of all.</summary>
    public int MaxStrangers => Math.Max(1, MaxConnections / 2);

    /// <summary>The time in which a client must log in. Otherwise the connection is closed.</summary>
    public TimeSpan LoginTimeout { get; init; } = TimeSpan.FromSeconds(30);
}
