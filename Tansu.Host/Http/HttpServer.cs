using System.Globalization;
using System.Net;
using System.Text;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Tansu.Broker.Http;
using Tansu.Web.Http;
using BadHttpRequestException = Microsoft.AspNetCore.Http.BadHttpRequestException;
using IHeaderDictionary = Microsoft.AspNetCore.Http.IHeaderDictionary;

namespace Tansu.Host.Http;

/// <summary>Speaks HTTP/1.1 on the connections of one port, by Kestrel without the rest of ASP.NET Core.</summary>
internal sealed class HttpServer : IHttpApplication<IFeatureCollection>, IAsyncDisposable
{
    /// <summary>The longest first line of a request, in bytes.</summary>
    public const int MaxLineBytes = 8 * 1024;

    /// <summary>The most bytes in the headers of a request, which may have a large token.</summary>
    public const int MaxHeaderBytes = 32 * 1024;

    /// <summary>A connection stays open after a response only if the port has at most this many.</summary>
    public const int MaxKeptConnections = 32;

    /// <summary>The time for which a connection stays open between requests: more than a scrape interval.</summary>
    public static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(75);

    /// <summary>The size of the pieces in which an answer is sent.</summary>
    private const int PieceBytes = 64 * 1024;

    private static readonly HttpAnswer Failed = new(
        "500 Internal Server Error",
        "internal error; see the broker's log\n");

    private readonly Func<string, IHttpSite> _siteOf;
    private readonly HttpLimits _limits;
    private readonly Action<Exception> _onBug;
    private readonly Arrivals _arrivals = new();
    private readonly KestrelServer _kestrel;
    private int _connectionCount;

    private HttpServer(Func<string, IHttpSite> siteOf, HttpLimits limits, Action<Exception> onBug)
    {
        (_siteOf, _limits, _onBug) = (siteOf, limits, onBug);
        var options = new KestrelServerOptions
        {
            AddServerHeader = false,
            RequestHeaderEncodingSelector = static _ => Encoding.Latin1,
            Limits =
            {
                MaxRequestLineSize = limits.MaxLineBytes,
                MaxRequestHeadersTotalSize = limits.MaxHeaderBytes,
                RequestHeadersTimeout = HttpConnection.Patience,
            },
        };
        options.Listen(_arrivals.EndPoint, static listener => listener.Protocols = HttpProtocols.Http1);
        _kestrel = new KestrelServer(Options.Create(options), _arrivals, NullLoggerFactory.Instance);
    }

    /// <summary>Starts Kestrel.</summary>
    /// <param name="siteOf">Finds the site that answers a path.</param>
    /// <param name="limits">The port's limits.</param>
    /// <param name="onBug">Gets the errors of sites.</param>
    public static async Task<HttpServer> StartAsync(
        Func<string, IHttpSite> siteOf, HttpLimits limits, Action<Exception> onBug)
    {
        var server = new HttpServer(siteOf, limits, onBug);
        await server._kestrel.StartAsync(server, CancellationToken.None);
        return server;
    }

    /// <summary>Hands a connection to Kestrel, and counts it until <paramref name="served"/> ends.</summary>
    public async Task ServeAsync(HttpConnection connection, Task served)
    {
        Interlocked.Increment(ref _connectionCount);
        await _arrivals.Queue.Writer.WriteAsync(connection);
        await served;
        Interlocked.Decrement(ref _connectionCount);
    }

    /// <summary>Stops Kestrel, after all connections have ended.</summary>
    public async ValueTask DisposeAsync()
    {
        await _kestrel.StopAsync(CancellationToken.None);
        _kestrel.Dispose();
    }

    public IFeatureCollection CreateContext(IFeatureCollection contextFeatures) => contextFeatures;

    public void DisposeContext(IFeatureCollection context, Exception? exception)
    {
    }

    public async Task ProcessRequestAsync(IFeatureCollection context)
    {
        var connection = context.GetRequiredFeature<HttpConnection>();
        var sent = context.GetRequiredFeature<IHttpRequestFeature>();
        using var ticket = connection.Tickets?.Next().Enter();
        HttpRequest? request = null;
        HttpAnswer? answer = null;
        var isKept = false;
        connection.Slot.Begin(HttpWait.None);
        try
        {
            var site = _siteOf(sent.RawTarget.Split('?', 2)[0]);
            using var exchange = new HttpExchange(site.Memory, connection, _limits);
            var headers = LinesOf(sent.Headers);
            var length = sent.Headers.ContentLength ?? (sent.Headers.TransferEncoding.Count > 0 ? null : 0);
            request = new HttpRequest(sent.Method, sent.RawTarget, sent.Protocol, headers, connection.Client)
            {
                CertificatePrincipal = connection.Principal,
                Slot = connection.Slot,
                BodyReader = maxBytes => exchange.ReadAsync(sent.Body, length, maxBytes),
            };
            connection.CloseAfter(site.Timeout + HttpConnection.Patience);
            answer = await AskAsync(exchange, site, request);

            // Idle connections are never evicted, since a client may be about to reuse one. So they are limited.
            var maxKept = answer.Status[0] == '2' ? _limits.MaxKeptConnections : MaxKeptConnections;
            isKept = connection.Tickets is not { IsStale: true } && !connection.Slot.IsEvicted
                && Volatile.Read(ref _connectionCount) <= maxKept;
            if (!isKept)
            {
                context.GetRequiredFeature<IHttpResponseFeature>().Headers.Connection = "close";
            }

            connection.Slot.NoteResponse();
            connection.Slot.Begin(HttpWait.Client);
            using var watch = exchange.WatchSending(answer);
            await SendAsync(context, answer, withBody: request.Method != "HEAD", connection.ConnectionClosed);
            connection.CloseAfter(connection.Slot.IsEvicted ? HttpConnection.EvictionTime : IdleTimeout);
        }
        catch (Exception error) when (HttpConnection.IsEnd(error) && error is not BadHttpRequestException)
        {
            // Kestrel itself answers a malformed body.
            context.GetRequiredFeature<IHttpRequestLifetimeFeature>().Abort();
        }
        finally
        {
            connection.Slot.Begin(isKept ? HttpWait.None : HttpWait.Client);
            request?.OnEnd?.Invoke(answer);
        }
    }

    private static string[] LinesOf(IHeaderDictionary headers)
    {
        var lines = new List<string>(headers.Count);
        foreach (var (name, values) in headers)
        {
            foreach (var value in values)
            {
                lines.Add(name + ": " + value);
            }
        }

        return [.. lines];
    }

    private async Task<HttpAnswer> AskAsync(HttpExchange exchange, IHttpSite site, HttpRequest request)
    {
        try
        {
            return await exchange.AnswerAsync(site, request);
        }
        catch (Exception error) when (!HttpConnection.IsEnd(error))
        {
            _onBug(error);
            return Failed;
        }
    }

    private static async Task SendAsync(
        IFeatureCollection context, HttpAnswer answer, bool withBody, CancellationToken cancellationToken)
    {
        var response = context.GetRequiredFeature<IHttpResponseFeature>();
        response.StatusCode = int.Parse(answer.Status.AsSpan(0, 3), CultureInfo.InvariantCulture);
        response.ReasonPhrase = answer.Status[3..].Trim();
        foreach (var line in answer.Header.Split("\r\n", StringSplitOptions.RemoveEmptyEntries))
        {
            var parts = line.Split(": ", 2);
            response.Headers[parts[0]] = parts[1];
        }

        response.Headers.ContentType = answer.ContentType;
        response.Headers.ContentLength = answer.Body.Length;
        response.Headers.CacheControl = "no-store";

        // Send a long body in pieces, since Kestrel copies each piece.
        var body = context.GetRequiredFeature<IHttpResponseBodyFeature>();
        for (var at = 0; withBody && at < answer.Body.Length; at += PieceBytes)
        {
            await body.Writer.WriteAsync(
                answer.Body.AsMemory(at, Math.Min(PieceBytes, answer.Body.Length - at)), cancellationToken);
        }

        await body.CompleteAsync();
    }

    /// <summary>Gives Kestrel the connections that the port has accepted. Nothing is bound here.</summary>
    private sealed class Arrivals : IConnectionListenerFactory, IConnectionListener
    {
        public Channel<ConnectionContext> Queue { get; } = Channel.CreateUnbounded<ConnectionContext>();

        public EndPoint EndPoint { get; } = new IPEndPoint(IPAddress.Loopback, 0);

        public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) => new(this);

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
            await Queue.Reader.WaitToReadAsync(cancellationToken) ? await Queue.Reader.ReadAsync(cancellationToken) : null;

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => DisposeAsync();

        public ValueTask DisposeAsync()
        {
            Queue.Writer.TryComplete();
            return ValueTask.CompletedTask;
        }
    }
}
