using System.Collections.Concurrent;
using System.Net;
using Serilog;
using Serilog.Events;
using Tansu.CommandLine;
using Tansu.Domain.Clients;

namespace Tansu.Broker.Network;

/// <summary>Serves the connections of one address. Clients that connect before <see cref="Start"/> wait.</summary>
public sealed class KafkaListener : IAsyncDisposable
{
    /// <summary>
    /// The most refused connections that stay open for a while. Each one takes a file descriptor.
    /// </summary>
    private const int MaxDelayed = 1000;

    /// <summary>Enough for the buffers of both ends. A steady producer would keep a stop from finishing.</summary>
    private const int MaxBacklogPauses = 3;

    private static readonly TimeSpan RoomCheckInterval = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan PlaceCheckInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>The longest wait for a place. KafkaJS would retry a rejected connection about as long.</summary>
    private static readonly TimeSpan MaxPlaceWait = TimeSpan.FromSeconds(10);

    /// <summary>A connection's backlog has been read once it has had none for this long.</summary>
    private static readonly TimeSpan BacklogPause = TimeSpan.FromMilliseconds(100);

    private readonly IAcceptor _acceptor;
    private readonly ConnectionOptions _options;
    private readonly ILogger _log;
    private readonly RateLimitedLog _complaints;
    private readonly NetworkResources _resources;
    private readonly ConcurrentDictionary<long, Connection> _connections = new();
    private CancellationTokenSource _stopping = new();
    private IRequestProcessor? _processor;
    private Task _accepting = Task.CompletedTask;
    private int _connectionCount;
    private long _requestErrorCount;
    private long _malformedRequestCount;
    private long _slowClientCount;
    private long _refusedConnectionCount;
    private int _delayedCount;

    internal KafkaListener(
        IAcceptor acceptor, Listener listener, ConnectionOptions options, NetworkResources resources, ILogger log)
    {
        _acceptor = acceptor;
        _options = options;
        _log = log;
        _complaints = new RateLimitedLog(log.Event("connection.error"), options.TimeProvider);
        _resources = resources;
        Listener = listener;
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
    /// The number of connections closed because there were too many, in total, of one user or of one address.
    /// </summary>
    public long RefusedConnectionCount => Interlocked.Read(ref _refusedConnectionCount);

    /// <summary>The memory of requests.</summary>
    internal RequestBudget Budget => _resources.Budget;

    /// <summary>The open connections.</summary>
    internal IEnumerable<Connection> Connections => _connections.Select(static pair => pair.Value);

    /// <summary>The resources that all listeners share.</summary>
    internal NetworkResources Resources => _resources;

    /// <summary>The log for failures that clients can cause.</summary>
    internal RateLimitedLog Complaints => _complaints;

    /// <summary>Begins to accept connections, also after a pause. Those that are still open go on.</summary>
    public void Start(IRequestProcessor processor)
    {
        _processor = processor;
        _stopping = _stopping.IsCancellationRequested ? new() : _stopping;
        foreach (var connection in Connections)
        {
            connection.MoveTo(processor, _stopping.Token);
        }

        // The cluster that found this broker unhealthy may have been closed since.
        SetRefusing(false);
        _accepting = AcceptAsync(processor);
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
        var begun = _options.TimeProvider.GetTimestamp();
        await BeginStopAsync(readsBacklogs: grace > MaxBacklogPauses * BacklogPause).ConfigureAwait(false);
        var left = grace - _options.TimeProvider.GetElapsedTime(begun);
        await PauseAsync(left > TimeSpan.Zero ? left : TimeSpan.Zero).ConfigureAwait(false);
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
            _log.Warning("{Count} connections were closed with requests still in flight", ConnectionCount);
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
        _acceptor.Dispose();
        _stopping.Dispose();
    }

    /// <summary>Closes the port for good, and each connection when its pending responses have left.</summary>
    /// <param name="readsBacklogs">
    /// Whether to first read the records with acks=0 that backpressure has kept in a socket. Nobody retries them.
    /// </param>
    internal async Task BeginStopAsync(bool readsBacklogs)
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        _acceptor.Unbind();
        await _accepting.ConfigureAwait(false);
        for (var pauses = 0; readsBacklogs && pauses < MaxBacklogPauses && DismissAllButBacklogs(); pauses++)
        {
            await Task.Delay(BacklogPause, _options.TimeProvider).ConfigureAwait(false);
        }

        Dismiss();
    }

    /// <summary>Stops the connections that have had no backlog since the last call. False if none is left.</summary>
    private bool DismissAllButBacklogs()
    {
        var hasAny = false;
        foreach (var connection in _connections.Values)
        {
            if (connection.Info.HasRecordBacklog)
            {
                connection.Info.HasRecordBacklog = false;
                hasAny = true;
            }
            else
            {
                connection.Wire.Stop();
            }
        }

        return hasAny;
    }

    /// <summary>Lets clients that connect wait, and has the requests that wait answered as they are.</summary>
    internal async Task StopAcceptingAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _accepting.ConfigureAwait(false);
    }

    /// <inheritdoc cref="IAcceptor.SetRefusing"/>
    internal void SetRefusing(bool isRefusing) => _acceptor.SetRefusing(isRefusing);

    /// <summary>
    /// Waits until another connection may be accepted. Clients wait in the kernel's queue meanwhile, so those that
    /// reconnect at once cannot overtake others.
    /// </summary>
    internal async ValueTask UntilRoomAsync(CancellationToken stopping)
    {
        // Listeners that accept at the same moment may exceed the limit by one connection each.
        while (_resources.ConnectionCount - Admission.ExtraPlaces >= _options.MaxConnections
            && !stopping.IsCancellationRequested)
        {
            foreach (var stalled in _resources.Admission.TakeStalled())
            {
                CountRejection(stalled, AdmissionOutcome.BrokerLimitReached);
                stalled.Wire.Abort();
            }

            await Task.Delay(RoomCheckInterval, _options.TimeProvider, stopping)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Serves a client, unless its address has or opens too many connections.</summary>
    internal void Admit(ITransport transport, IPEndPoint client)
    {
        var processor = _processor ?? throw new InvalidOperationException("The listener is not accepting.");
        var (address, remote) = (client.Address, client.ToString());
        if (!_resources.Addresses.TryAdd(address))
        {
            const string Why = "Rejecting the connection from {RemoteAddress}: per-IP limit reached ({Count} open)";
            Refuse(transport, Why, remote, _options.MaxConnectionsPerAddress);
        }
        else if (processor.Admit(address) is { Ticks: > 0 } delay)
        {
            _resources.Addresses.Remove(address);
            Delay(transport, delay, remote);
        }
        else
        {
            Serve(transport, address, remote, processor);
        }
    }

    private async Task AcceptAsync(IRequestProcessor processor)
    {
        using var watching = new StallWatch(Connections, Budget, processor.ReplyBudget).Start(_options);
        await _acceptor.AcceptAsync(this, _stopping.Token).ConfigureAwait(false);

        // A paused listener must not keep the state of its former store in memory.
        _processor = null;
    }

    private void Serve(ITransport transport, IPAddress address, string remote, IRequestProcessor processor)
    {
        try
        {
            var info = new ConnectionInfo(_resources.NextConnectionId(), remote, Listener.Name, _stopping.Token)
            {
                Address = address,
                Handover = new(_resources.Redirects),
                SpareConnectionsOf = user => _resources.SpareConnections(address, user),
                RequiresLogin = _options.RequiresLogin,
                TimeProvider = _options.TimeProvider,
            };
            var log = new ConnectionLog(remote, _log, _complaints);
            var connection = new Connection(transport, info, processor, _options, _resources, log)
            {
                IdentifyAsync = IdentifyAsync,
            };
            _connections[info.Id] = connection;
            Interlocked.Increment(ref _connectionCount);
            _resources.CountConnection(1);
            var isWithinLimit = _resources.Admission.Add(connection);

            // Strangers must not take the connections of clients that are known. Those above the limit take none.
            if (isWithinLimit && (_options.RequiresLogin || transport.Tls is not null))
            {
                if (_resources.Strangers.Add(connection) is { } closed)
                {
                    Interlocked.Increment(ref _refusedConnectionCount);
                    _complaints.Write(
                        LogEventLevel.Warning,
                        "Closing the oldest unauthenticated connection, from {RemoteAddress}: {Count} such "
                        + "connections are open",
                        closed.RemoteAddress,
                        _options.MaxStrangers);
                }
            }

            log.Debug("Connection from {RemoteAddress} opened");
            connection.Start(ended =>
            {
                _resources.Strangers.Remove(ended);
                Forget(ended, address);
            });
        }
        catch
        {
            _resources.Addresses.Remove(address);
            throw;
        }
    }

    private async Task<bool> IdentifyAsync(Connection connection, string clientId)
    {
        var wire = connection.Wire;
        var mayWait = connection.Info.Login is not null && connection.Info.Has(Quirk.FailsWhenClosedAfterLogin);
        AdmissionOutcome outcome;
        while ((outcome = _resources.Admission.Identify(connection, clientId))
            is AdmissionOutcome.BrokerLimitReached or AdmissionOutcome.UserLimitReached)
        {
            if (!mayWait || wire.Age >= MaxPlaceWait || wire.IsStopping || !_resources.Admission.HasRoomToWait)
            {
                // The last response of a login still leaves, or the client would report a wrong password.
                _resources.Admission.Remove(connection);
                CountRejection(connection, outcome);
                wire.Stop();
                return false;
            }

            await Task.Delay(PlaceCheckInterval, _options.TimeProvider).ConfigureAwait(false);
        }

        return !wire.Closed.IsCancellationRequested;
    }

    private void CountRejection(Connection connection, AdmissionOutcome outcome)
    {
        Interlocked.Increment(ref _refusedConnectionCount);
        if (outcome == AdmissionOutcome.UserLimitReached)
        {
            connection.Log.Warn(
                "Rejecting the connection from {RemoteAddress}: {User} has reached --max-connections-per-user",
                connection.Info.Principal);
        }
        else
        {
            connection.Log.Warn(
                "Rejecting the connection from {RemoteAddress}: connection limit reached ({Count} open); close "
                + "connections, or raise --max-connections",
                _options.MaxConnections);
        }
    }

    private void Refuse(IDisposable connection, string why, string remote, int count)
    {
        Interlocked.Increment(ref _refusedConnectionCount);
        _complaints.Write(LogEventLevel.Warning, why, remote, count);
        connection.Dispose();
    }

    /// <summary>
    /// Closes a connection of an address that opens too many, but only after a delay, as Kafka does. Otherwise a client
    /// that tries again at once would keep the broker busy.
    /// </summary>
    private void Delay(IDisposable connection, TimeSpan delay, string remote)
    {
        _complaints.Write(
            LogEventLevel.Warning,
            "Rejecting the connection from {RemoteAddress}: per-IP connection rate exceeded; the next connection is "
            + "allowed in {DelayMs} ms",
            remote,
            (long)delay.TotalMilliseconds);
        if (Interlocked.Increment(ref _delayedCount) > MaxDelayed)
        {
            Interlocked.Decrement(ref _delayedCount);
            connection.Dispose();
            return;
        }

        _ = CloseLaterAsync();

        async Task CloseLaterAsync()
        {
            await Task.Delay(delay, _options.TimeProvider, _stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            connection.Dispose();
            Interlocked.Decrement(ref _delayedCount);
        }
    }

    private void Forget(Connection connection, IPAddress address)
    {
        Count(connection.Log.IsEndedByRequest, ref _requestErrorCount);
        Count(connection.Log.IsMalformed, ref _malformedRequestCount);
        Count(connection.Log.IsTooSlow, ref _slowClientCount);
        _resources.Addresses.Remove(address);
        _resources.Admission.Remove(connection);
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
