using Serilog;
using Tansu.Broker.Memory;
using Tansu.Broker.Quotas;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Host.Network;
using Tansu.Log;
using Tansu.Web.Http;

namespace Tansu.Host.Http;

/// <summary>Serves metrics, health checks and the console on one <see cref="HttpPort"/>.</summary>
internal sealed class MetricsListener : IHttpSite, IAsyncDisposable
{
    private static readonly HttpAnswer NotFound = new(
        "404 Not Found",
        "not found; try /metrics, /health/live or /health/ready\n");

    private static readonly HttpAnswer NotAllowed = new("405 Method Not Allowed", "GET and HEAD only\n") { Header = "Allow: GET, HEAD\r\n" };

    private readonly HttpPort _port;
    private readonly BrokerMetrics _metrics;
    private readonly HttpLogin _login;
    private readonly FairPlaces _scrapes = new(16, spare: 16);
    private volatile IHttpSite[] _sites = [];

    /// <summary>Binds the address and starts to serve.</summary>
    /// <param name="address">The address.</param>
    /// <param name="tls">The broker's certificates, if it has any.</param>
    /// <param name="maxPerAddress">The most connections of one address.</param>
    /// <param name="auth">The pages that need a user.</param>
    /// <param name="metrics">The metrics.</param>
    /// <param name="log">The broker's log.</param>
    /// <param name="timeProvider">The clock.</param>
    /// <param name="disruptions">The record by which stale requests are recognized.</param>
    /// <param name="maxConnections">The most open connections.</param>
    /// <exception cref="ListenException">
    /// The address is in use, belongs to another machine, or is not allowed.
    /// </exception>
    public MetricsListener(
        HttpAddress address,
        ServerTls? tls,
        int maxPerAddress,
        MetricsAuth auth,
        BrokerMetrics metrics,
        ILogger log,
        TimeProvider timeProvider,
        Disruptions? disruptions = null,
        int maxConnections = HttpSlots.MinLimit)
    {
        _metrics = metrics;
        _login = new HttpLogin(auth, metrics);
        _port = new HttpPort(address, "--metrics-listener-url", tls, maxPerAddress, log, timeProvider)
        {
            Disruptions = disruptions,
            Limits = new(maxConnections),
        };
        _port.Start(path => Array.Find(_sites, site => site.Has(path)) ?? this);
    }

    /// <summary>The routes of metrics and health checks.</summary>
    public static HttpRoutes Routes { get; } = new("GET /metrics /health /health/live /health/ready");

    public HttpMemory? Memory => _metrics.Broker?.HttpMemory;

    /// <inheritdoc cref="HttpPort.Address"/>
    public HttpAddress Address => _port.Address;

    public TimeSpan Timeout => TimeSpan.Zero;

    /// <summary>Serves further sites from now on, such as the console. Null ones are left out.</summary>
    public void Serve(params IHttpSite?[] sites) => _sites = [.. sites.OfType<IHttpSite>()];

    public bool Has(string path) => Routes.All.Contains($"GET {path}");

    public HttpAnswer Refuse(bool isBusy, string message) => new("503 Service Unavailable", $"{message}\n");

    public async Task<HttpAnswer> AnswerAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        if (!Has(request.Path))
        {
            return NotFound;
        }

        if (request.Method is not ("GET" or "HEAD"))
        {
            return NotAllowed;
        }

        if (await _login.RefuseAsync(request, cancellationToken) is { } refusal)
        {
            return refusal;
        }

        if (request.Path == "/metrics")
        {
            try
            {
                await request.EnterAsync(_scrapes, cancellationToken);
            }
            catch (CloseConnectionException busy)
            {
                return Refuse(isBusy: true, busy.Message);
            }

            await _metrics.RefreshAsync();
            return new HttpAnswer("200 OK", _metrics.Write()) { ContentType = PrometheusText.ContentType };
        }

        return request.Path != "/health/live" && await _metrics.ProblemAsync() is { } problem
            ? new HttpAnswer("503 Service Unavailable", $"not ready: {problem}\n")
            : new HttpAnswer("200 OK", "ok\n");
    }

    /// <summary>Stops serving at once.</summary>
    public ValueTask DisposeAsync() => _port.DisposeAsync();
}
