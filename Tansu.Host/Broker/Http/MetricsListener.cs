using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Serilog;
using Serilog.Events;
using Tansu.Host.CommandLine;
using Tansu.Host.Network;

namespace Tansu.Host.Http;

/// <summary>
/// Serves metrics, health checks and the console over HTTP/1.1, one request for each connection. It cannot hinder the
/// broker: it has a few workers with one connection each, and limits on a request's size and a connection's time.
/// </summary>
internal sealed class MetricsListener : IAsyncDisposable
{
    /// <summary>The number of connections served at once. Others wait in the operating system's backlog.</summary>
    public const int MaxConnections = 64;

    /// <summary>The largest head of a request, in bytes.</summary>
    public const int MaxRequestBytes = 8 * 1024;

    /// <summary>The longest time for a connection.</summary>
    public static readonly TimeSpan ConnectionTimeout = TimeSpan.FromSeconds(5);

    private const int MaxBodyBytes = 64 * 1024;

    private const int Backlog = 32;

    // Read and drop the bytes after a request, up to this limit. Closing a socket with unread bytes would discard the
    // response.
    private const int MaxIgnoredBytes = 64 * 1024;

    // Accepting fails mostly for lack of file descriptors. Wait before the next try, which would otherwise keep a core
    // busy.
    private static readonly TimeSpan ClosingTime = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly Socket _socket;
    private readonly BrokerMetrics _metrics;
    private readonly HttpLogin _login;
    private readonly RateLimitedLog _complaints;
    private readonly TimeProvider _timeProvider;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _workers;
    private volatile IHttpSite? _console;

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
        return new MetricsListener(socket, endpoint.Host, metrics, new HttpLogin(auth, metrics), log, timeProvider);
    }

    /// <summary>Serves the console from now on, unless it is null.</summary>
    public void Serve(IHttpSite? console) => _console = console;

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
            if (await ReadAsync(client, buffer, deadline, ending.Token) is { } answer)
            {
                await SendAsync(client, answer, withBody: !buffer.AsSpan().StartsWith("HEAD "u8), ending.Token);
                client.Shutdown(SocketShutdown.Send);
                deadline.CancelAfter(ClosingTime);
                await IgnoreRestAsync(client, buffer, ending.Token);
            }
        }
        catch (Exception error) when (error is SocketException or IOException or OperationCanceledException or ObjectDisposedException)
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

    /// <summary>Reads and answers a request; returns null if the client closes the connection before its end.</summary>
    private async Task<HttpAnswer?> ReadAsync(Socket client, byte[] buffer, CancellationTokenSource deadline, CancellationToken cancellationToken)
    {
        var filled = 0;
        int headBytes;
        while ((headBytes = buffer.AsSpan(0, filled).IndexOf("\r\n\r\n"u8)) < 0)
        {
            if (filled == buffer.Length)
            {
                return HttpAnswer.TooLarge;
            }

            var received = await client.ReceiveAsync(buffer.AsMemory(filled), SocketFlags.None, cancellationToken);
            if (received == 0)
            {
                return null;
            }

            filled += received;
        }

        if (HttpRequest.Parse(Encoding.Latin1.GetString(buffer, 0, headBytes), AddressOf(client)) is not { } request)
        {
            return HttpAnswer.BadRequest;
        }

        if (_console is not { } console || !console.Has(request.Path))
        {
            return await HttpAnswer.ToAsync(request, _metrics, _login, cancellationToken);
        }

        if (request.Header("Transfer-Encoding") is not null
            || !int.TryParse(request.Header("Content-Length") ?? "0", NumberStyles.None, CultureInfo.InvariantCulture, out var bodyBytes)
            || bodyBytes > MaxBodyBytes)
        {
            return console.Failure("413 Content Too Large", $"a body needs a Content-Length of at most {MaxBodyBytes} bytes");
        }

        request.Body = new byte[bodyBytes];
        var arrived = Math.Min(bodyBytes, filled - headBytes - 4);
        buffer.AsSpan(headBytes + 4, arrived).CopyTo(request.Body);
        using var stream = new NetworkStream(client, ownsSocket: false);
        await stream.ReadExactlyAsync(request.Body.AsMemory(arrived), cancellationToken);
        deadline.CancelAfter(console.Timeout + ConnectionTimeout);
        return await console.AnswerAsync(request, cancellationToken);
    }

    /// <summary>The client's address as permissions have it, never an IPv4 address in the form of IPv6.</summary>
    private static IPEndPoint AddressOf(Socket client)
    {
        var endpoint = (IPEndPoint)client.RemoteEndPoint!;
        return endpoint.Address.IsIPv4MappedToIPv6 ? new IPEndPoint(endpoint.Address.MapToIPv4(), endpoint.Port) : endpoint;
    }

    private static async Task SendAsync(Socket client, HttpAnswer answer, bool withBody, CancellationToken cancellationToken)
    {
        try
        {
            // Send a short answer in one piece, since simple health checks read only once. Do not copy a long body.
            var body = withBody ? answer.Body : [];
            var firstBytes = Math.Min(body.Length, MaxBodyBytes);
            byte[] first = [.. answer.EncodeHead(), .. body.AsSpan(0, firstBytes)];
            await SendAsync(client, first, cancellationToken);
            await SendAsync(client, body.AsMemory(firstBytes), cancellationToken);
        }
        finally
        {
            answer.OnEnd?.Invoke();
        }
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
