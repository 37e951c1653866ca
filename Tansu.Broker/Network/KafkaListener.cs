using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Serilog;
using Serilog.Events;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>
/// Accepts connections and serves them. <see cref="Bind(Endpoint, NetworkOptions, ILogger)"/> claims the address.
/// Clients that connect before <see cref="Start(IRequestProcessor)"/> wait.
/// </summary>
public sealed class KafkaListener : IAsyncDisposable
{
    private const string Flag = "--listener-url";

    // Accepting has probably failed for want of file descriptors, and trying again at once would keep a core busy.
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// The most refused connections that stay open for a while. Each one takes a file descriptor.
    /// </summary>
    private const int MaxDelayed = 1000;

    private readonly Socket _socket;
    private readonly NetworkOptions _options;
    private readonly ILogger _log;
    private readonly RateLimitedLog _complaints;
    private readonly NetworkResources _resources;
    private readonly ConcurrentDictionary<long, Connection> _connections = new();
    private CancellationTokenSource _stopping = new();
    private Task _accepting = Task.CompletedTask;
    private int _connectionCount;
    private long _requestErrorCount;
    private long _malformedRequestCount;
    private long _slowClientCount;
    private long _refusedConnectionCount;
    private int _delayedCount;

    private KafkaListener(Socket socket, Listener listener, NetworkOptions options, NetworkResources resources, ILogger log)
    {
        _socket = socket;
        _options = options;
        _log = log;
        _complaints = new RateLimitedLog(log, options.TimeProvider);
        _resources = resources;
        Listener = listener.At(((IPEndPoint)socket.LocalEndPoint!).Port);
    }

    /// <summary>The listener's name, protocol and addresses, with the port that was bound.</summary>
    public Listener Listener { get; }

    /// <summary>The address for clients: the host that was asked for, and the port that was bound.</summary>
    public Endpoint Endpoint => Listener.Address;

    /// <summary>The number of open connections to this listener.</summary>
    public int ConnectionCount => Volatile.Read(ref _connectionCount);

    /// <summary>The number of connections that a malformed or failed request has ended.</summary>
    public long RequestErrorCount => Interlocked.Read(ref _requestErrorCount);

    /// <summary>The number of connections that a malformed request has ended.</summary>
    public long MalformedRequestCount => Interlocked.Read(ref _malformedRequestCount);

    /// <summary>The number of connections closed because the client did not take its replies.</summary>
    public long SlowClientCount => Interlocked.Read(ref _slowClientCount);

    /// <summary>
    /// The number of connections closed at once because there were too many, of all clients or of one address.
    /// </summary>
    public long RefusedConnectionCount => Interlocked.Read(ref _refusedConnectionCount);

    /// <summary>The memory of requests.</summary>
    internal RequestBudget Budget => _resources.Budget;

    /// <summary>The open connections.</summary>
    internal IEnumerable<Connection> Connections => _connections.Select(static pair => pair.Value);

    private bool OwnsResources { get; init; }

    /// <summary>Claims an address for the only listener of a broker.</summary>
    /// <inheritdoc cref="Bind(Listener, NetworkOptions, NetworkResources, ILogger)"/>
    public static KafkaListener Bind(Endpoint endpoint, NetworkOptions options, ILogger log)
    {
        var socket = ListenSocket.Bind(endpoint, options.Backlog, Flag);
        return new KafkaListener(socket, Listener.Unnamed(ListenerProtocol.Tcp, endpoint), options, new NetworkResources(options), log)
        {
            OwnsResources = true,
        };
    }

    /// <summary>Claims a listener's address. A host name is looked up, and port 0 takes any free port.</summary>
    /// <exception cref="ListenException">The address is in use, not of this machine, or not allowed.</exception>
    internal static KafkaListener Bind(Listener listener, NetworkOptions options, NetworkResources resources, ILogger log) =>
        new(ListenSocket.Bind(listener.Address, options.Backlog, Flag), listener, options, resources, log);

    /// <summary>Begins to accept connections, also after a pause. Those that are still open go on.</summary>
    public void Start(IRequestProcessor processor)
    {
        _resources.StartThreads();
        _stopping = _stopping.IsCancellationRequested ? new() : _stopping;
        foreach (var connection in Connections)
        {
            connection.MoveTo(processor, _stopping.Token);
        }

        _accepting = AcceptAllAsync(processor);
    }

    /// <summary>Reads no more from the open connections, and closes each when its pending replies have left.</summary>
    public void Dismiss()
    {
        foreach (var connection in _connections.Values)
        {
            connection.Wire.Stop();
        }
    }

    /// <summary>
    /// Stops accepting and reading, lets pending replies leave, and closes the remaining connections after the grace
    /// period.
    /// </summary>
    public async Task StopAsync(TimeSpan grace)
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        _socket.Dispose();
        await PauseAsync(grace).ConfigureAwait(false);
    }

    /// <summary>Stops as <see cref="StopAsync"/> does, but keeps the address. Clients that connect then wait.</summary>
    public async Task PauseAsync(TimeSpan grace)
    {
        await StopAcceptingAsync().ConfigureAwait(false);
        Dismiss();
        var all = Task.WhenAll(_connections.Values.Select(connection => connection.Completion));
        try
        {
            await all.WaitAsync(grace, _options.TimeProvider).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            _log.Warning("{Count} connections were closed with requests unanswered", ConnectionCount);
            foreach (var connection in _connections.Values)
            {
                connection.Wire.Abort();
            }
        }
    }

    /// <summary>Stops without a grace period.</summary>
    public async ValueTask DisposeAsync()
    {
        await StopAsync(TimeSpan.Zero).ConfigureAwait(false);
        if (OwnsResources)
        {
            _resources.Dispose();
        }

        _stopping.Dispose();
    }

    /// <summary>Lets clients that connect wait, and has the requests that wait answered as they are.</summary>
    internal async Task StopAcceptingAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _accepting.ConfigureAwait(false);
    }

    /// <summary>Completes when no more connections can begin, also none whose PROXY header was still to come.</summary>
    private async Task AcceptAllAsync(IRequestProcessor processor)
    {
        var proxies = new ProxyGate(
            (socket, client) => Admit(socket, Unmapped(client), processor),
            _options,
            _resources,
            _complaints,
            _stopping.Token);
        await AcceptAsync(processor, proxies).ConfigureAwait(false);
        await proxies.CloseAsync().ConfigureAwait(false);
    }

    private async Task AcceptAsync(IRequestProcessor processor, ProxyGate proxies)
    {
        using var watching = new StallWatch(Connections, Budget, processor.ReplyBudget).Start(_options);
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                Open(await _socket.AcceptAsync(_stopping.Token).ConfigureAwait(false), processor, proxies);
            }
            catch (Exception error) when (_stopping.IsCancellationRequested || error is ObjectDisposedException)
            {
                return;
            }
#pragma warning disable CA1031 // After any failure, such as too little memory, go on with the next connection.
            catch (Exception error)
#pragma warning restore CA1031
            {
                _complaints.Write(LogEventLevel.Warning, "Cannot accept a connection on {Listener}: {Reason}", Endpoint.Url, error.Message);
                await Task.Delay(AcceptRetryDelay, _options.TimeProvider, CancellationToken.None).ConfigureAwait(false);
            }
        }
    }

    private void Open(Socket socket, IRequestProcessor processor, ProxyGate proxies)
    {
        try
        {
            var peer = Unmapped((IPEndPoint)socket.RemoteEndPoint!);
            socket.NoDelay = true;
            // Listeners that accept at the same moment may exceed the limit by one connection each.
            if (_resources.ConnectionCount >= _options.MaxConnections)
            {
                const string Why = "Refusing the connection from {RemoteAddress}: {Count} are open";
                Refuse(socket, Why, peer.ToString(), _resources.ConnectionCount);
            }
            else if (proxies.IsProxy(peer.Address))
            {
                _ = proxies.OpenAsync(socket, peer);
            }
            else
            {
                Admit(socket, peer, processor);
            }
        }
        catch (SocketException)
        {
            // The client has closed the connection right after it was accepted.
            socket.Dispose();
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private static IPEndPoint Unmapped(IPEndPoint endpoint) =>
        endpoint.Address.IsIPv4MappedToIPv6 ? new IPEndPoint(endpoint.Address.MapToIPv4(), endpoint.Port) : endpoint;

    /// <summary>Serves a client, unless its address has or opens too many connections.</summary>
    private void Admit(Socket socket, IPEndPoint client, IRequestProcessor processor)
    {
        var (address, remote) = (client.Address, client.ToString());
        if (!_resources.Addresses.TryAdd(address))
        {
            const string Why = "Refusing the connection from {RemoteAddress}: its address has {Count} open";
            Refuse(socket, Why, remote, _options.MaxConnectionsPerAddress);
        }
        else if (processor.Admit(address) is { Ticks: > 0 } delay)
        {
            _resources.Addresses.Remove(address);
            Delay(socket, delay, remote);
        }
        else
        {
            Start(socket, address, remote, processor);
        }
    }

    private void Start(Socket socket, IPAddress address, string remote, IRequestProcessor processor)
    {
        try
        {
            var info = new ConnectionInfo(_resources.NextConnectionId(), remote, Listener.Name, _stopping.Token)
            {
                Address = address,
                SpareConnections = () => _resources.SpareConnections(address),
                LocalEndpoint = Unmapped((IPEndPoint)socket.LocalEndPoint!),
                RequiresLogin = _options.RequiresLogin,
                TimeProvider = _options.TimeProvider,
            };
            var log = new ConnectionLog(remote, _log, _complaints);
            var connection = new Connection(socket, info, processor, _options, _resources, log);
            _connections[info.Id] = connection;
            Interlocked.Increment(ref _connectionCount);
            _resources.CountConnection(1);

            // Strangers must not take the connections of clients that are known.
            if (_options.RequiresLogin || _options.Tls is not null)
            {
                connection.OnKnown = _resources.Strangers.Add(connection, out var closed);
                if (closed is not null)
                {
                    Interlocked.Increment(ref _refusedConnectionCount);
                    _complaints.Write(
                        LogEventLevel.Warning,
                        "Closing the oldest connection without a login, from {RemoteAddress}: {Count} such connections are open",
                        closed.RemoteAddress,
                        _options.MaxStrangers);
                }
            }

            log.Debug("Connection from {RemoteAddress} opened");
            connection.Start(ended =>
            {
                ended.OnKnown?.Invoke();
                Forget(ended, address);
            });
        }
        catch
        {
            _resources.Addresses.Remove(address);
            throw;
        }
    }

    private void Refuse(Socket socket, string why, string remote, int count)
    {
        Interlocked.Increment(ref _refusedConnectionCount);
        _complaints.Write(LogEventLevel.Warning, why, remote, count);
        socket.Dispose();
    }

    /// <summary>
    /// Closes a connection of an address that opens too many, but only after a delay, as Kafka does. Otherwise a client
    /// that tries again at once would keep the broker busy.
    /// </summary>
    private void Delay(Socket socket, TimeSpan delay, string remote)
    {
        _complaints.Write(
            LogEventLevel.Warning,
            "Refusing the connection from {RemoteAddress}: its address has opened too many, and gets the next one in {DelayMs} ms",
            remote,
            (long)delay.TotalMilliseconds);
        if (Interlocked.Increment(ref _delayedCount) > MaxDelayed)
        {
            Interlocked.Decrement(ref _delayedCount);
            socket.Dispose();
            return;
        }

        _ = CloseLaterAsync();

        async Task CloseLaterAsync()
        {
            await Task.Delay(delay, _options.TimeProvider, _stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            socket.Dispose();
            Interlocked.Decrement(ref _delayedCount);
        }
    }

    private void Forget(Connection connection, IPAddress address)
    {
        Count(connection.Log.IsEndedByRequest, ref _requestErrorCount);
        Count(connection.Log.IsMalformed, ref _malformedRequestCount);
        Count(connection.Log.IsTooSlow, ref _slowClientCount);
        _resources.Addresses.Remove(address);
        Interlocked.Decrement(ref _connectionCount);
        _resources.CountConnection(-1);
        _connections.TryRemove(connection.Id, out _);
    }

    private static void Count(bool isSo, ref long count)
    {
        if (isSo)
        {
            Interlocked.Increment(ref count);
        }
    }
}
