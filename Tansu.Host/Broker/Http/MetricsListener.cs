using System.Net;
using System.Net.Sockets;
using System.Text;
using Serilog;
using Serilog.Events;
using Tansu.Host.CommandLine;
using Tansu.Host.Network;

namespace Tansu.Host.Http;

/// <summary>
/// Serves metrics and health checks over HTTP/1.1, one request for each connection. It cannot hinder the broker: it has
/// a few workers with one connection each, and limits on the size of a request and the time of a connection.
/// </summary>
internal sealed class MetricsListener : IAsyncDisposable
{
    /// <summary>The number of connections served at once. Others wait in the operating system's backlog.</summary>
    public const int MaxConnections = 64;

    /// <summary>The largest head of a request, in bytes.</summary>
    public const int MaxRequestBytes = 8 * 1024;

    /// <summary>The longest time for a connection.</summary>
    public static readonly TimeSpan ConnectionTimeout = TimeSpan.FromSeconds(5);

    private const int Backlog = 32;

    // Read and drop the bytes after a request, up to this limit. Closing a socket with unread bytes would discard the
    // response.
    private const int MaxIgnoredBytes = 64 * 1024;

    // Accepting fails mostly for lack of file descriptors. Wait before the next try, which would otherwise keep a core
    // busy.
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly Socket _socket;
    private readonly BrokerMetrics _metrics;
    private readonly HttpLogin _login;
    private readonly RateLimitedLog _complaints;
    private readonly TimeProvider _timeProvider;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _workers;

    private MetricsListener(Socket socket, string host, BrokerMetrics metrics, HttpLogin login, ILogger log, TimeProvider timeProvider)
    {
        _socket = socket;
        _metrics = metrics;
        _login = login;
        _complaints = new RateLimitedLog(log, timeProvider);
        _timeProvider = timeProvider;
        Endpoint = new Endpoint(host, ((IPEndPoint)socket.LocalEndPoint!).Port);
        _workers = Task.WhenAll(Enumerable.Range(0, MaxConnections).Select(_ => WorkAsync()));
    }

    /// <summary>The host from the settings, and the port that was bound.</summary>
    public Endpoint Endpoint { get; }

    /// <summary>Binds the address and starts to serve; returns null without an address.</summary>
    /// <param name="endpoint">The address.</param>
    /// <param name="auth">The pages that need a user.</param>
    /// <param name="metrics">The metrics.</param>
    /// <param name="log">The broker's log.</param>
    /// <param name="timeProvider">The clock.</param>
    /// <exception cref="ListenException">
    /// The address is in use, belongs to another machine, or is not allowed.
    /// </exception>
    public static MetricsListener? Start(Endpoint? endpoint, MetricsAuth auth, BrokerMetrics metrics, ILogger log, TimeProvider timeProvider)
    {
        if (endpoint is null)
        {
            return null;
        }

        var socket = ListenSocket.Bind(endpoint, Backlog, "--metrics-listener-url");
        var listener = new MetricsListener(socket, endpoint.Host, metrics, new HttpLogin(auth, metrics), log, timeProvider);
        log.Information("Metrics and health on {MetricsListener}", listener.Endpoint.Url);
        return listener;
    }

    /// <summary>Stops serving at once.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        _socket.Dispose();
        await _workers;
        _stopping.Dispose();
    }

    private async Task WorkAsync()
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                using var client = await _socket.AcceptAsync(_stopping.Token);
                await ServeAsync(client);
            }
            catch (Exception error) when (_stopping.IsCancellationRequested || error is ObjectDisposedException)
            {
                return;
            }
#pragma warning disable CA1031 // Whatever it is, the next one is accepted.
            catch (Exception error)
#pragma warning restore CA1031
            {
                _complaints.Write(LogEventLevel.Warning, "Cannot accept a connection on {MetricsListener}: {Reason}", Endpoint.Url, error.Message);
                await Task.Delay(AcceptRetryDelay, _timeProvider, CancellationToken.None);
            }
        }
    }

    private async Task ServeAsync(Socket client)
    {
        try
        {
            using var deadline = new CancellationTokenSource(ConnectionTimeout, _timeProvider);
            using var ending = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, _stopping.Token);
            var buffer = new byte[MaxRequestBytes];
            if (await ReadAsync(client, buffer, ending.Token) is { } answer)
            {
                await SendAsync(client, answer.ToBytes(withBody: !buffer.AsSpan().StartsWith("HEAD "u8)), ending.Token);
                client.Shutdown(SocketShutdown.Send);
                await IgnoreRestAsync(client, buffer, ending.Token);
            }
        }
        catch (Exception error) when (error is SocketException or OperationCanceledException or ObjectDisposedException)
        {
            // The client has gone or was too slow, or the broker stops.
        }
#pragma warning disable CA1031 // The connection is the boundary: a bug in here must not end the broker.
        catch (Exception error)
#pragma warning restore CA1031
        {
            _complaints.WriteError(error, "A request to {MetricsListener} failed", Endpoint.Url);
        }
    }

    /// <summary>Reads the head of a request; returns null if the client closes the connection before its end.</summary>
    private async Task<HttpAnswer?> ReadAsync(Socket client, byte[] buffer, CancellationToken cancellationToken)
    {
        var filled = 0;
        while (filled < buffer.Length)
        {
            var received = await client.ReceiveAsync(buffer.AsMemory(filled), SocketFlags.None, cancellationToken);
            if (received == 0)
            {
                return null;
            }

            var searched = Math.Max(0, filled - 3);
            filled += received;
            if (buffer.AsSpan(searched, filled - searched).IndexOf("\r\n\r\n"u8) >= 0)
            {
                var head = Encoding.Latin1.GetString(buffer, 0, buffer.AsSpan().IndexOf("\r\n\r\n"u8));
                return await HttpAnswer.ToAsync(head, AddressOf(client), _metrics, _login, cancellationToken);
            }
        }

        return HttpAnswer.TooLarge;
    }

    /// <summary>The client's address as permissions have it, never an IPv4 address in the form of IPv6.</summary>
    private static IPEndPoint AddressOf(Socket client)
    {
        var endpoint = (IPEndPoint)client.RemoteEndPoint!;
        return endpoint.Address.IsIPv4MappedToIPv6 ? new IPEndPoint(endpoint.Address.MapToIPv4(), endpoint.Port) : endpoint;
    }

    private static async Task SendAsync(Socket client, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        while (bytes.Length > 0)
        {
            bytes = bytes[await client.SendAsync(bytes, SocketFlags.None, cancellationToken)..];
        }
    }

    private static async Task IgnoreRestAsync(Socket client, byte[] buffer, CancellationToken cancellationToken)
    {
        var ignored = 0;
        int received;
        do
        {
            received = await client.ReceiveAsync(buffer, SocketFlags.None, cancellationToken);
            ignored += received;
        }
        while (received > 0 && ignored < MaxIgnoredBytes);
    }
}
