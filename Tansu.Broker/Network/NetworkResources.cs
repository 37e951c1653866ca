using System.Net;

namespace Tansu.Broker.Network;

/// <summary>
/// The resources that all listeners of a broker share: the memory of requests and the limits of connections.
/// </summary>
internal sealed class NetworkResources(ConnectionOptions options)
{
    private long _lastConnectionId;
    private int _connectionCount;

    /// <summary>The memory of requests.</summary>
    public RequestBudget Budget { get; } = new(options);

    /// <summary>
    /// The memory of requests before a login, so that strangers never take that of clients who have logged in. Each
    /// stranger gets a share.
    /// </summary>
    public RequestBudget BudgetBeforeLogin { get; } = new(options with
    {
        MaxSmallRequestBytes = Math.Max(1024 * 1024, Math.Min(options.MaxSmallRequestBytes, options.MaxStrangers * (long)options.MaxRequestBytesBeforeLogin)),
    });

    /// <summary>The connections of clients that have yet to log in.</summary>
    public Strangers Strangers { get; } = new(options.MaxStrangers);

    /// <summary>The connections of all users, and of each.</summary>
    public ConnectionAdmission Admission { get; } = new(options.MaxConnections, options.MaxConnectionsPerUser);

    /// <summary>The gate before all new requests.</summary>
    public RequestGate Gate { get; } = new(options.TimeProvider);

    /// <summary>The state of the handover at a shutdown.</summary>
    public Redirects Redirects { get; } = new();

    /// <summary>The open connections of each address.</summary>
    public AddressCounts Addresses { get; } = new(options.MaxConnectionsPerAddress);

    /// <summary>The number of open connections to all listeners.</summary>
    public int ConnectionCount => Volatile.Read(ref _connectionCount);

    /// <inheritdoc cref="ConnectionInfo.SpareConnectionsOf"/>
    public int SpareConnections(IPAddress address, string user) => Math.Min(
        (options.MaxConnections / 2) - ConnectionCount,
        Math.Min(
            (options.MaxConnectionsPerAddress / 2) - Addresses.Of(address),
            (options.MaxConnectionsPerUser / 2) - Admission.CountOf(user)));

    /// <summary>Counts a connection that was opened (1) or has ended (-1).</summary>
    public void CountConnection(int change) => Interlocked.Add(ref _connectionCount, change);

    /// <summary>Gives a connection its number.</summary>
    public long NextConnectionId() => Interlocked.Increment(ref _lastConnectionId);
}
