using System.Globalization;
using System.Text.Json;

namespace Tansu.Adapters.Stores;

/// <summary>Requests OAuth tokens for a store, and keeps each until it expires or the store rejects it.</summary>
internal sealed class TokenSource(string name, bool isManaged, Func<HttpRequestMessage> request, TimeProvider time)
{
    /// <summary>How long before a token expires the next one is requested.</summary>
    private static readonly TimeSpan RenewsBefore = TimeSpan.FromMinutes(5);

    /// <summary>The time limit for getting a token. Shorter than the limit of the requests that wait for it.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(8);

    /// <summary>The pause between two requests while no token is usable. Each failure in a row doubles it.</summary>
    private static readonly TimeSpan ShortestPause = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The pause while a token is usable. A managed identity may answer with the same token until that expires.
    /// </summary>
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(30);

    private readonly Lock _gate = new();
    private Task<Token>? _asking;
    private Token? _token;
    private long _answeredAt;
    private int _failures;

    /// <summary>Whether tokens come from the machine or container itself, which no proxy can reach.</summary>
    public bool IsManaged => isManaged;

    /// <summary>
    /// Returns a token. Callers wait only while no token is usable, and then share one request. During the pause after
    /// a request they get its outcome again.
    /// </summary>
    /// <exception cref="ObjectServerException">No token is available.</exception>
    public async ValueTask<string> GetAsync(HttpMessageInvoker http, CancellationToken cancellationToken)
    {
        Task<Token> asking;
        lock (_gate)
        {
            var left = _token is null ? TimeSpan.Zero : _token.Lifetime - time.GetElapsedTime(_token.ReceivedAt);
            var isUsable = left > TimeSpan.Zero;
            if (_asking is null || (left <= RenewsBefore && _asking.IsCompleted && HasPaused(isUsable)))
            {
                _asking = RenewAsync(http);
            }

            if (isUsable)
            {
                return _token!.Text;
            }

            asking = _asking;
        }

        return (await asking.WaitAsync(cancellationToken).ConfigureAwait(false)).Text;
    }

    /// <summary>Drops a token that the store has rejected, unless a newer token has replaced it.</summary>
    public void Drop(string? rejected)
    {
        lock (_gate)
        {
            if (_token?.Text == rejected)
            {
                _token = null;
            }
        }
    }

    private static JsonElement? Property(byte[] body, string property)
    {
        try
        {
            using var answer = JsonDocument.Parse(body);
            return answer.RootElement.TryGetProperty(property, out var value) ? value.Clone() : null;
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            // Proxies, and an endpoint that is being updated, answer with other text.
            return null;
        }
    }

    // Entra sends a number, and a managed identity its digits in a string.
    private static TimeSpan? Seconds(JsonElement? value) =>
        uint.TryParse(value?.ToString(), CultureInfo.InvariantCulture, out var seconds)
            ? TimeSpan.FromSeconds(seconds)
            : null;

    private bool HasPaused(bool hasToken)
    {
        var since = time.GetElapsedTime(_answeredAt);
        return since >= LongestPause || (!hasToken && since / ShortestPause >= Math.Pow(2, _failures));
    }

    private async Task<Token> RenewAsync(HttpMessageInvoker http)
    {
        Token? token = null;
        try
        {
            return token = await AskAsync(http).ConfigureAwait(false);
        }
        finally
        {
            lock (_gate)
            {
                _token = token ?? _token;
                _failures = token is null ? _failures + 1 : 0;
                _answeredAt = time.GetTimestamp();
            }
        }
    }

    private async Task<Token> AskAsync(HttpMessageInvoker http)
    {
        using var deadline = new CancellationTokenSource(Patience, time);
        try
        {
            using var asked = request();
            using var response = await http.SendAsync(asked, deadline.Token).ConfigureAwait(false);
            var body = await response.Content.ReadAsByteArrayAsync(deadline.Token).ConfigureAwait(false);
            return response.IsSuccessStatusCode ? TokenOf(response, body) : throw RefusalOf(response, body);
        }
        catch (OperationCanceledException error)
        {
            throw Failed(S3Fault.NotSent, "timed out", error);
        }
        catch (Exception error)
            when (error is HttpRequestException or IOException or UnauthorizedAccessException or FormatException)
        {
            throw Failed(S3Fault.NotSent, error.Message, error);
        }
    }

    private Token TokenOf(HttpResponseMessage response, byte[] body)
    {
        // Azure's managed identity counts expires_in from a token's issue. Entra and Google send no expires_on.
        var now = (response.Headers.Date ?? time.GetUtcNow()) - DateTimeOffset.UnixEpoch;
        var lifetime = (Seconds(Property(body, "expires_on")) - now) ?? Seconds(Property(body, "expires_in"));
        return lifetime is not null && Property(body, "access_token") is { ValueKind: JsonValueKind.String } text
            ? new Token(text.ToString(), time.GetTimestamp(), lifetime.Value)
            : throw Failed(S3Fault.NotSent, "the response is missing the token or its expiry time", null);
    }

    private ObjectServerException RefusalOf(HttpResponseMessage response, byte[] body)
    {
        var status = (int)response.StatusCode;
        var reason = Property(body, "error_description")?.ToString() ?? response.ReasonPhrase;

        // The endpoint of a managed identity answers 404 or 410 while Azure updates it.
        var isFinal = HttpStatuses.IsFinal(status) && !(isManaged && status is 404 or 410);
        return Failed(isFinal ? S3Fault.Denied : S3Fault.NotSent, $"{status}, {reason}", null);
    }

    private ObjectServerException Failed(S3Fault fault, string reason, Exception? error) =>
        new(0, fault, $"cannot get a token for {name}: {reason.ReplaceLineEndings(" ")}", error);

    private sealed record Token(string Text, long ReceivedAt, TimeSpan Lifetime);
}
