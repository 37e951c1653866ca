using System.Net.Http.Headers;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Catalogs;

/// <summary>The client of an external Iceberg REST catalog. Any thread may use it.</summary>
/// <param name="http">The client for all requests. It must not follow redirects.</param>
/// <param name="settings">The catalog's address and credentials.</param>
/// <param name="clock">The source of time for signatures and for the expiry of tokens.</param>
public sealed class RestCatalog(HttpClient http, RestCatalogSettings settings, TimeProvider clock)
{
    internal const string DeadLettersSuffix = "~dead-letters";
    internal const string DeadLettersNamespaceSuffix = "_dead_letters";

    private const int MaxAnswerBytes = 16 << 20;

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(60);

    private readonly (string Root, string? Prefix) _url = PartsOf(settings.ToString().TrimEnd('/') + "/");
    private volatile string? _prefix;
    private volatile AccessToken? _token;

    /// <summary>Opens a place outside the lake at which the catalog keeps tables; null if that is impossible.</summary>
    public Func<string, ILakeFiles?> OpenFiles { get; init; } = static _ => null;

    internal RestCatalogSettings Settings => settings;

    /// <summary>Whether the catalog has called itself Nessie. It is known after the first request.</summary>
    internal bool IsNessie { get; private set; }

    /// <summary>The namespace and the name of the table in a folder.</summary>
    internal (string Namespace, string Name) NameOf(TableFolder folder)
    {
        var (space, name) = folder.Name.EndsWith(DeadLettersSuffix, StringComparison.Ordinal)
            ? (settings.Namespace + DeadLettersNamespaceSuffix, folder.Name[..^DeadLettersSuffix.Length])
            : (settings.Namespace, folder.Name);

        // S3 Tables allows only small letters and digits, and underscores between them.
        return settings.IsS3Tables
            ? (space, name.ToLowerInvariant().Replace('-', '_').Replace('.', '_').Trim('_'))
            : (space, name);
    }

    /// <summary>Sends a request to a path below the catalog's prefix, and returns any answer.</summary>
    /// <exception cref="LakeException">The catalog does not answer.</exception>
    internal async Task<CatalogAnswer> SendAsync(
        HttpMethod method, string path, JsonObject? body, CancellationToken token)
    {
        if (_prefix is null)
        {
            // An overridden `uri` is not followed, so that credentials go only where the operator has said.
            var query = settings.Warehouse is { } warehouse ? "?warehouse=" + Uri.EscapeDataString(warehouse) : "";
            var config = Require(
                await AuthenticatedAsync(HttpMethod.Get, "config" + query, null, token), "its configuration");
            var prefix = config["overrides"].TextOrNull("prefix") ?? _url.Prefix
                ?? config["defaults"].TextOrNull("prefix");
            IsNessie = config["overrides"].TextOrNull("nessie.is-nessie-catalog") == "true";
            _prefix = string.IsNullOrEmpty(prefix) ? "" : prefix.Trim('/') + "/";
        }

        return await AuthenticatedAsync(method, _prefix + path, body, token);
    }

    /// <summary>The body of a successful answer.</summary>
    /// <exception cref="LakeException">The catalog has refused.</exception>
    internal JsonObject Require(CatalogAnswer answer, string subject)
    {
        if (answer.Status is >= 200 and < 300)
        {
            return answer.Body;
        }

        // A refusal of credentials may quote them, or the signed request with its session token.
        var mayQuote = answer.Status == 401 || (answer.Status == 403 && settings.SigningRegion is not null);
        var message = mayQuote ? "" : Printable((answer.Body["error"] as JsonObject).TextOrNull("message") ?? "");
        throw new LakeException(
            $"the catalog at {settings} returned HTTP {answer.Status} for {subject}"
            + (message == "" ? ": " : $" ({message}): ")
            + (answer.Status is 401 or 403
                ? "check the broker's credentials and permissions"
                : "check the catalog's URL, warehouse and log"));
    }

    /// <summary>A text of the catalog as one short line, without the broker's secrets.</summary>
    internal string Printable(string text)
    {
        foreach (var secret in new[] { settings.Token, settings.Credential?.Split(':', 2)[^1], _token?.Value })
        {
            text = string.IsNullOrEmpty(secret) ? text : text.Replace(secret, "***", StringComparison.Ordinal);
        }

        return string.Concat(text.Take(300).Select(c => char.IsControl(c) ? ' ' : c));
    }

    /// <summary>Splits a URL after its last <c>/v1/</c>. That of BigLake has one before the API begins.</summary>
    private static (string Root, string? Prefix) PartsOf(string url)
    {
        const string Version = "/v1/";
        var end = url.LastIndexOf(Version, StringComparison.Ordinal) + Version.Length;
        return end < Version.Length || url.EndsWith("/iceberg/v1/restcatalog/", StringComparison.Ordinal)
            ? (url + Version[1..], null)
            : (url[..end], end < url.Length ? url[end..] : null);
    }

    private async Task<CatalogAnswer> AuthenticatedAsync(
        HttpMethod method, string path, JsonObject? body, CancellationToken token)
    {
        var bytes = body?.ToBytes() ?? [];
        for (var isRetry = false; ; isRetry = true)
        {
            using var request = new HttpRequestMessage(method, _url.Root + path);
            if (body is not null)
            {
                request.Content = new ByteArrayContent(bytes) { Headers = { ContentType = new("application/json") } };
            }

            if (settings is { SigningRegion: { } region, AwsKeys: { } keys })
            {
                SigV4.Sign(request, bytes, await keys(token), region, settings.SigningName, clock.GetUtcNow());
            }
            else if ((settings.Token ?? await AccessTokenAsync(isRetry, token)) is { } bearer)
            {
                request.Headers.Authorization = bearer.Any(c => c is <= ' ' or > '~')
                    ? throw new LakeException(
                        $"the token for the catalog at {settings} contains spaces or line breaks: remove them")
                    : new AuthenticationHeaderValue("Bearer", bearer);
            }

            var answer = await ExchangeAsync(request, token);
            if (answer.Status is not (401 or 419) || settings.Credential is null || isRetry)
            {
                return answer;
            }
        }
    }

    private async Task<string?> AccessTokenAsync(bool wasRefused, CancellationToken token)
    {
        if (settings.Credential?.Split(':', 2) is not { } credential)
        {
            return null;
        }

        if (!wasRefused && _token is { } known && clock.GetUtcNow() < known.RenewAt)
        {
            return known.Value;
        }

        Dictionary<string, string> form = new()
        {
            ["grant_type"] = "client_credentials",
            ["client_secret"] = credential[^1],
            ["scope"] = settings.Scope,
        };
        if (credential.Length == 2)
        {
            form["client_id"] = credential[0];
        }

        var endpoint = settings.TokenUrl ?? new(_url.Root + "oauth/tokens");
        using var request = new HttpRequestMessage(HttpMethod.Post, endpoint);
        request.Content = new FormUrlEncodedContent(form);
        var (status, body) = await ExchangeAsync(request, token);
        var value = (status == 200 ? body.TextOrNull("access_token") : null) ?? throw new LakeException(
            $"the token endpoint of the catalog at {settings} returned HTTP {status} without a token: "
            + "check the credential, the scope and the endpoint's URL");
        var seconds = Math.Clamp(body.NumberOrNull("expires_in") ?? 3600, 0, 86_400);
        _token = new(value, clock.GetUtcNow().AddSeconds(seconds * 0.8));
        return value;
    }

    private async Task<CatalogAnswer> ExchangeAsync(HttpRequestMessage request, CancellationToken token)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(token);
        deadline.CancelAfter(RequestTimeout);
        try
        {
            using var response =
                await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, deadline.Token);
            await response.Content.LoadIntoBufferAsync(MaxAnswerBytes, deadline.Token);
            return new((int)response.StatusCode, BodyOf(await response.Content.ReadAsByteArrayAsync(deadline.Token)));
        }
        catch (Exception error) when (error is HttpRequestException or IOException or OperationCanceledException
            && !token.IsCancellationRequested)
        {
            throw new LakeException(
                $"the catalog at {settings} is unreachable ({error.Message}): check its URL", error);
        }

        static JsonObject BodyOf(byte[] bytes)
        {
            try
            {
                return bytes.Length == 0 ? [] : Json.Parse(bytes);
            }
            catch (Exception error) when (error is JsonException or InvalidDataException)
            {
                // A proxy's page of an error has only its status to tell.
                return [];
            }
        }
    }

    private sealed record AccessToken(string Value, DateTimeOffset RenewAt);
}

/// <summary>A catalog's answer. The body is empty unless it is a JSON object.</summary>
internal sealed record CatalogAnswer(int Status, JsonObject Body);
