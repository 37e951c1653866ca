using System.Net;

namespace Tansu.Host.Network;

/// <summary>
/// The resources that all listeners of a broker share: the memory of requests, the limits of connections, and the
/// threads that wait for clients.
/// </summary>
internal sealed class NetworkResources(NetworkOptions options) : IDisposable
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

    /// <summary>The gate before all new requests.</summary>
    public RequestGate Gate { get; } = new(options.TimeProvider);

    /// <summary>The open connections of each address.</summary>
    public AddressCounts Addresses { get; } = new(options.MaxConnectionsPerAddress);

    /// <summary>The threads that wait for clients; null before the start, and on a system without them.</summary>
    public ReceiverThreads? Threads { get; private set; }

    /// <summary>The number of open connections to all listeners.</summary>
    public int ConnectionCount => Volatile.Read(ref _connectionCount);

    /// <inheritdoc cref="ConnectionInfo.SpareConnections"/>
    public int SpareConnections(IPAddress address) => Math.Min(
        (options.MaxConnections / 2) - ConnectionCount, (options.MaxConnectionsPerAddress / 2) - Addresses.Of(address));

    /// <summary>Counts a connection that was opened (1) or has ended (-1).</summary>
    public void CountConnection(int change) => Interlocked.Add(ref _connectionCount, change);

    /// <summary>Gives a connection its number.</summary>
    public long NextConnectionId() => Interlocked.Increment(ref _lastConnectionId);

    /// <summary>Starts the threads that wait for clients, unless another listener has done so.</summary>
    public void StartThreads()
    {
        // Use as many threads as the pool, which includes one for each log whose appends block a thread
        // (BlockedWorkers).
        ThreadPool.GetMinThreads(out var workers, out _);
        Threads ??= options.HasReceiverThreads ? ReceiverThreads.TryStart(workers) : null;
    }

    /// <summary>Ends the threads. All connections must be closed before.</summary>
    public void Dispose() => Threads?.Dispose();
}
