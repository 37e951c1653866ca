using System.Net;
using System.Net.Http.Headers;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Codec.Network;

namespace Tansu.Client;

internal sealed partial class RegistryClient : IDisposable
{
    private const string MediaType = "application/vnd.schemaregistry.v1+json";
    private const int MaxAnswerBytes = 64 * 1024 * 1024;
    private static readonly TimeSpan Backoff = TimeSpan.FromMilliseconds(200);

    private readonly HttpClient _http;
    private readonly TimeSpan _timeout;
    private volatile bool _hasAnswered;

    /// <summary>Creates a client. The first request opens a connection.</summary>
    public RegistryClient(RegistryOptions options)
    {
        var policy = new X509ChainPolicy
        {
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        if (options.Authorities is not null)
        {
            policy.TrustMode = X509ChainTrustMode.CustomRootTrust;
            policy.CustomTrustStore.AddRange(options.Authorities);
        }

        // A redirect could send schemas to a host that the user has not named.
        var handler = Dialer.CreateHttpHandler(usesProxy: !options.Url.IsLoopback);
        handler.SslOptions.CertificateChainPolicy = policy;
        _http = new HttpClient(handler)
        {
            Timeout = Timeout.InfiniteTimeSpan,
            MaxResponseContentBufferSize = MaxAnswerBytes,
        };
        _http.DefaultRequestHeaders.Accept.ParseAdd($"{MediaType}, application/json");
        _http.DefaultRequestHeaders.Authorization = options switch
        {
            { Token: { } token } => new AuthenticationHeaderValue("Bearer", token.ReplaceLineEndings("")),
            { User: { } user } => new AuthenticationHeaderValue(
                "Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user}:{options.Password}"))),
            _ => null,
        };
        _timeout = options.Timeout;
        Address = options.Url.GetComponents(UriComponents.SchemeAndServer | UriComponents.Path, UriFormat.UriEscaped)
            .TrimEnd('/');
    }

    /// <summary>The registry's URL, without secrets.</summary>
    public string Address { get; }

    /// <summary>The names of the settings for authentication, which a refusal with status 401 tells.</summary>
    public string LoginHint { get; init; } = "";

    /// <summary>The name of the setting for CAs, which a failed TLS handshake tells.</summary>
    public string TrustHint { get; init; } = "";

    /// <summary>The advice for an address at which nothing listens.</summary>
    public string AddressHint { get; init; } = "";

    public void Dispose() => _http.Dispose();

    private KafkaClientException Failure(string what, Exception? cause = null) =>
        new($"the registry at {Address} {what}", isRetriable: false, cause);

    private Task<T?> FindAsync<T>(string path, Func<JsonNode, T> read, CancellationToken cancellationToken)
        where T : class =>
        SendAsync<T?>(HttpMethod.Get, path, null, read, mayBeMissing: true, cancellationToken);

    private Task<T> CallAsync<T>(
        HttpMethod method, string path, JsonNode? body, Func<JsonNode, T> read, CancellationToken cancellationToken) =>
        SendAsync(method, path, body, read, mayBeMissing: false, cancellationToken);

    private async Task<T> SendAsync<T>(
        HttpMethod method,
        string path,
        JsonNode? body,
        Func<JsonNode, T> read,
        bool mayBeMissing,
        CancellationToken cancellationToken)
    {
        var (status, bytes) = await ExchangeAsync(method, path, body?.ToJsonString(), cancellationToken);
        var hint = status == HttpStatusCode.Unauthorized ? LoginHint : "";
        try
        {
            var answer = JsonNode.Parse(bytes) ?? throw new JsonException();
            if (status == HttpStatusCode.OK)
            {
                return read(answer);
            }

            // Any web server answers 404, but only a registry adds a code.
            var code = (int)RegisteredSchema.Needed(answer, "error_code");
            return mayBeMissing && status == HttpStatusCode.NotFound
                ? default!
                : throw Failure($"rejected the request: {$"{answer["message"]}".TrimEnd('.')} (error {code}){hint}");
        }
        catch (Exception odd) when (odd is JsonException or InvalidOperationException or FormatException or ArgumentException)
        {
            throw Failure(
                hint.Length > 0
                    ? $"rejected the request with status 401{hint}"
                    : $"returned status {(int)status}, but not a schema registry response: check the URL",
                odd);
        }
    }

    private async Task<(HttpStatusCode Status, byte[] Body)> ExchangeAsync(
        HttpMethod method, string path, string? body, CancellationToken cancellationToken)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        patience.CancelAfter(_timeout);
        var reason = "";
        try
        {
            for (; ; await Task.Delay(Backoff, patience.Token))
            {
                using var request = new HttpRequestMessage(method, $"{Address}/{path}");
                request.Content = body is null ? null : new StringContent(body, new MediaTypeHeaderValue(MediaType));
                try
                {
                    using var response = await _http.SendAsync(request, patience.Token);
                    _hasAnswered = true;
                    if ((int)response.StatusCode is not (408 or 429 or 499 or 502 or 503 or 504))
                    {
                        return (response.StatusCode, await response.Content.ReadAsByteArrayAsync(patience.Token));
                    }

                    reason = $": its last status was {(int)response.StatusCode}";
                }
                catch (HttpRequestException failure)
                {
                    // A registry that has answered before may be restarting. Otherwise the URL is probably wrong.
                    reason = $": {failure.GetBaseException().Message.TrimEnd('.')}";
                    if (!_hasAnswered)
                    {
                        var hint = failure.HttpRequestError switch
                        {
                            HttpRequestError.SecureConnectionError
                                when failure.InnerException is AuthenticationException => TrustHint,
                            HttpRequestError.ConnectionError => AddressHint,
                            _ => "",
                        };
                        throw Failure($"cannot be reached{reason}{hint}", failure);
                    }
                }
            }
        }
        catch (OperationCanceledException late) when (!cancellationToken.IsCancellationRequested)
        {
            throw Failure($"did not respond within {(long)_timeout.TotalMilliseconds} ms{reason}", late);
        }
    }
}
