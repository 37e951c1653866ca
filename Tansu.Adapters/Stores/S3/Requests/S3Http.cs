using System.Net;
using System.Security.Cryptography.X509Certificates;
using Amazon.Runtime;
using Tansu.Codec.Network;

namespace Tansu.Adapters.Stores;

/// <summary>Sends the driver's requests, counts them, and remembers the store's time.</summary>
internal sealed class S3Http : DelegatingHandler
{
    /// <summary>The most connections at a time. Further requests wait for one.</summary>
    public const int MaxConnections = 256;

    private const int MostXmlBytes = 16 * 1024 * 1024;

    private long _storeTimeTicks;
    private long _undatedResponses;

    public S3Http(HttpMessageHandler inner)
        : base(inner)
    {
    }

    public S3Requests Requests { get; } = new();

    /// <summary>Receives the headers of each response.</summary>
    public BucketPolicies? Policies { get; init; }

    /// <summary>The name of the server's software, from its first response; null before that.</summary>
    public string? Software { get; private set; }

    /// <summary>Receives the time of each response.</summary>
    public required StoreClock Clock { get; init; }

    /// <summary>Runs a request for a session with the store's timeouts and retries, apart from any other.</summary>
    public required SessionRequestRunner RunSessionRequestAsync { get; init; }

    /// <summary>The number of responses that reported a result without a usable Date header.</summary>
    public long UndatedResponses => Interlocked.Read(ref _undatedResponses);

    /// <summary>Receives lines that an operator should know about the server.</summary>
    public Action<string>? OnNotice { get; init; }

    /// <summary>
    /// The store's clock in its latest response, in whole seconds. <see cref="DateTimeOffset.MinValue"/> before the
    /// first response.
    /// </summary>
    public DateTimeOffset StoreTime => new(Interlocked.Read(ref _storeTimeTicks), TimeSpan.Zero);

    /// <summary>
    /// Makes the handler for the network connections. It does not repeat a request whose connection ended before the
    /// reply.
    /// </summary>
    public static SocketsHttpHandler Connections(TimeSpan connectTimeout, X509ChainPolicy? trust)
    {
        var handler = Dialer.CreateHttpHandler();
        handler.SslOptions.CertificateChainPolicy = trust;
        handler.ConnectTimeout = connectTimeout;
        handler.MaxConnectionsPerServer = MaxConnections;

        // S3 closes idle connections after about 20 s. Closing them earlier avoids sending a PUT into a closed
        // connection.
        handler.PooledConnectionIdleTimeout = TimeSpan.FromSeconds(15);

        // Connect anew from time to time, because S3's addresses change.
        handler.PooledConnectionLifetime = TimeSpan.FromMinutes(5);
        return handler;
    }

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        // Waiting for the server's 100 (Continue) would cost every PUT a round trip.
        request.Headers.ExpectContinue = false;
        Requests.Count(request);
        var sentAt = Clock.GetTimestamp();
        var response = await base.SendAsync(request, cancellationToken).ConfigureAwait(false);
        Policies?.Observe(request, response);
        Software ??= SoftwareOf(response);

        // MinIO closes the connection after a 412 without announcing it. The next PUT there would be lost, and its
        // outcome unknown. The connection returns to the pool only when the body has been read below.
        if (response.StatusCode == HttpStatusCode.PreconditionFailed
            && Software.StartsWith("MinIO", StringComparison.Ordinal))
        {
            Transfer.Current?.RetireConnections();
        }

        if (response.Headers.Date is { } date)
        {
            Report(sentAt, date);
        }
        else if (response.IsSuccessStatusCode || response.StatusCode == HttpStatusCode.NotFound)
        {
            Interlocked.Increment(ref _undatedResponses);
        }

        // A cancelled driver disposes a response while it still reads the body. That read would then take bytes of the
        // connection's next response. So give it bodies in memory, but for objects, which only Tansu reads.
        if (!response.IsSuccessStatusCode
            || request.Method != HttpMethod.Get
            || request.RequestUri!.Query.Contains("list-type=", StringComparison.Ordinal))
        {
            try
            {
                await (request.Method == HttpMethod.Head
                    ? Task.CompletedTask
                    : response.Content.LoadIntoBufferAsync(MostXmlBytes, cancellationToken)).ConfigureAwait(false);
            }
            catch
            {
                response.Dispose();
                throw;
            }
        }

        return response;
    }

    /// <summary>Gives the time of a response to <see cref="Clock"/>.</summary>
    public void Report(long sentAt, DateTimeOffset storeTime)
    {
        if (!Clock.Report(sentAt, storeTime))
        {
            Interlocked.Increment(ref _undatedResponses);
        }

        // Keep the last time, not the highest: one wrong date must not end all later grace periods.
        Interlocked.Exchange(ref _storeTimeTicks, storeTime.UtcTicks);
    }

    private static string SoftwareOf(HttpResponseMessage response)
    {
        var headers = response.Headers.NonValidated;
        var name = headers.TryGetValues("Server", out var names) ? names.ToString() : "";

        // moto reports only its web server, and sends a request id under a name that S3 does not use.
        return name.StartsWith("Werkzeug", StringComparison.Ordinal) && headers.Contains("x-amzn-requestid")
            ? "moto"
            : name;
    }
}

/// <summary>Makes the driver send its requests through <see cref="S3Http"/>, or through a handler before it.</summary>
internal sealed class S3HttpClientFactory(HttpMessageHandler sender) : HttpClientFactory
{
    public override HttpClient CreateHttpClient(IClientConfig clientConfig) =>
        new(sender, disposeHandler: false) { Timeout = Timeout.InfiniteTimeSpan };

    public override bool UseSDKHttpClientCaching(IClientConfig clientConfig) => false;

    public override bool DisposeHttpClientsAfterUse(IClientConfig clientConfig) => false;
}
