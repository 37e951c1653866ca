using System.Net;
using System.Net.Sockets;
using Serilog;
using Serilog.Events;
using Tansu.Broker.Http;
using Tansu.Broker.Network;
using Tansu.CommandLine;
using Tansu.Host.Network;
using Tansu.Log;
using Tansu.Web.Http;

namespace Tansu.Host.Http;

/// <summary>
/// Accepts connections for HTTP and hands them to Kestrel. The port cannot hinder the broker: it has a limited number
/// of connections, and each step of a connection has a deadline.
/// </summary>
/// <remarks>The first connection starts Kestrel, so the Kafka port never waits.</remarks>
internal sealed class HttpPort : IAsyncDisposable
{
    private const int Backlog = 512;

    /// <summary>A limit per address from this value is meant for Kafka's clients. Bursts above it only queue.</summary>
    private const int MinQueuingLimit = 64;

    // Accepting fails mostly for lack of file descriptors. Wait before the next try, which would otherwise keep a core
    // busy.
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly ListeningPort _socket;
    private readonly ServerTls? _tls;
    private readonly AddressCounts _addresses;
    private readonly RateLimitedLog _complaints;
    private readonly TimeProvider _timeProvider;
    private readonly CancellationTokenSource _stopping = new();
    private Lazy<Task<HttpServer>>? _server;
    private Task _accepting = Task.CompletedTask;

    /// <summary>Claims the address. Clients wait until <see cref="Start"/>.</summary>
    /// <param name="address">The address. Port 0 takes any free port.</param>
    /// <param name="flag">The command-line flag for another address, for the error text.</param>
    /// <param name="tls">The broker's certificates, which only an address with TLS needs.</param>
    /// <param name="maxPerAddress">The most connections of one address, apart from those to other ports.</param>
    /// <param name="log">The broker's log.</param>
    /// <param name="timeProvider">The clock of the deadlines.</param>
    /// <exception cref="ListenException">The address is in use, not of this machine, or not allowed.</exception>
    public HttpPort(HttpAddress address, string flag, ServerTls? tls, int maxPerAddress, ILogger log, TimeProvider timeProvider)
    {
        _tls = address.Encrypts ? tls ?? throw new ListenException($"{flag}: TLS needs a certificate") : null;
        _socket = new ListeningPort(address.Endpoint, Backlog, flag);
        _addresses = new AddressCounts(maxPerAddress < MinQueuingLimit ? maxPerAddress : int.MaxValue);
        _complaints = new RateLimitedLog(log, timeProvider);
        _timeProvider = timeProvider;
        Address = new HttpAddress(new Endpoint(address.Endpoint.Host, _socket.Address.Port), address.Encrypts);
    }

    /// <summary>The host from the settings, and the port that was bound.</summary>
    public HttpAddress Address { get; }

    /// <summary>The record by which stale requests are recognized; null to drop none.</summary>
    public Disruptions? Disruptions { get; init; }

    /// <summary>The limits of connections and requests.</summary>
    public HttpLimits Limits { get; init; } = new(HttpSlots.MinLimit);

    /// <summary>Whether only this machine can reach the port.</summary>
    public bool IsLoopback => IPAddress.IsLoopback(_socket.Address.Address);

    /// <summary>Begins to accept connections. To be called once.</summary>
    /// <param name="siteOf">Finds the site that answers a path.</param>
    public void Start(Func<string, IHttpSite> siteOf)
    {
        _server = new(() => HttpServer.StartAsync(siteOf, Limits, Complain));
        _accepting = AcceptAllAsync();
    }

    /// <summary>Stops serving at once.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        _socket.Dispose();
        await _accepting;
        if (_server is { IsValueCreated: true, Value.IsCompletedSuccessfully: true })
        {
            await (await _server.Value).DisposeAsync();
        }

        _stopping.Dispose();
    }

    /// <summary>Accepts connections until the port stops, and then waits for their end.</summary>
    private async Task AcceptAllAsync()
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        using var slots = new HttpSlots(Limits.MaxConnections, _timeProvider, WarnOfEviction);

        // Connections without a slot hold no buffer.
        using var room = new SemaphoreSlim(Limits.MaxConnections + Backlog);
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                await AcceptAsync(slots, room);
            }
            catch (Exception error) when (_stopping.IsCancellationRequested || error is ObjectDisposedException)
            {
                break;
            }
#pragma warning disable CA1031 // Whatever it is, the next one is accepted.
            catch (Exception error)
#pragma warning restore CA1031
            {
                _complaints.Write(
                    LogEventLevel.Warning, "Cannot accept a connection on {Listener}: {Reason}", Address.Url, error.Message);
                await Task.Delay(AcceptRetryDelay, _timeProvider, CancellationToken.None);
            }
        }

        for (var index = 0; index < Limits.MaxConnections + Backlog; index++)
        {
            await room.WaitAsync();
        }
    }

    private async Task AcceptAsync(HttpSlots slots, SemaphoreSlim room)
    {
        var socket = await _socket.AcceptAsync(_stopping.Token);
        try
        {
            var client = HttpConnection.ClientOf(socket);
            if (_addresses.TryAdd(client.Address))
            {
                await room.WaitAsync(_stopping.Token);
                _ = ServeAsync(socket, client.Address, slots, room);
                socket = null;
                return;
            }

            const string Why =
                "Rejecting the connection from {RemoteAddress} to {Listener}: too many open connections from this "
                + "address";
            _complaints.Write(LogEventLevel.Warning, Why, client.ToString(), Address.Url);
        }
        finally
        {
            socket?.Dispose();
        }
    }

    /// <summary>Waits for a client's first byte before it takes a slot, so silent clients block nobody.</summary>
    private async Task<HttpSlot> TakeSlotAsync(Socket socket, IPAddress address, HttpSlots slots)
    {
        var patience = _tls is null ? HttpConnection.Patience : HttpConnection.HandshakeTime;
        using var late = new CancellationTokenSource(patience, _timeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, _stopping.Token);
        await socket.ReceiveAsync(Memory<byte>.Empty, either.Token);
        return await slots.TakeAsync(address, _stopping.Token);
    }

    private async Task ServeAsync(Socket socket, IPAddress address, HttpSlots slots, SemaphoreSlim room)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        HttpSlot? slot = null;
        try
        {
            slot = await TakeSlotAsync(socket, address, slots);
            var server = await _server!.Value;
            var connection = new HttpConnection(socket, slot, _timeProvider, Disruptions);
            slots.CloseWith(slot, connection.Abort);
            await connection.RunAsync(server, _tls, _stopping.Token);
        }
        catch (TlsRefusedException refused)
        {
            _complaints.Write(
                LogEventLevel.Warning, "Closing a connection to {Listener}: {Reason:l}", Address.Url, refused.Message);
        }
        catch (Exception error) when (HttpConnection.IsEnd(error))
        {
            // The client has gone or was too slow, or the broker stops.
        }
#pragma warning disable CA1031 // The connection is the boundary: a bug in here must not end the broker.
        catch (Exception error)
#pragma warning restore CA1031
        {
            Complain(error);
        }
        finally
        {
            _addresses.Remove(address);
            socket.Dispose();
            if (slot is not null)
            {
                slots.Release(slot);
            }

            room.Release();
        }
    }

    private void WarnOfEviction(string holder, int count) => _complaints.WarnAbout(
        "a full HTTP port",
        "{Listener} is full, so waiting connections are closed to let other clients in: {Holder:l}",
        Address.Url,
        $"{holder} holds {count}");

    private void Complain(Exception error) => _complaints.WriteError(error, "A request to {Listener} failed", Address.Url);
}
