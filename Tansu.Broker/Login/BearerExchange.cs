using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using Microsoft.IdentityModel.JsonWebTokens;
using Tansu.Broker.Network;

namespace Tansu.Broker.Login;

/// <summary>The broker's side of one login by OAUTHBEARER (RFC 7628) with a signed token (JWT, RFC 7519).</summary>
/// <param name="settings">How tokens are judged.</param>
/// <param name="source">The issuer's public keys.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class BearerExchange(TokenSettings settings, TokenKeySource source, TimeProvider timeProvider) : ILoginExchange
{
    /// <summary>The name of the SASL mechanism.</summary>
    public const string Name = "OAUTHBEARER";

    private const string Scheme = "auth=Bearer ";
    private const int MaxMessageBytes = 64 * 1024;

    public string Mechanism => Name;

    /// <summary>Sends a request to the store, whose response corrects a clock that was frozen.</summary>
    public Func<Task> CheckClockAsync { get; init; } = static () => Task.CompletedTask;

    public async ValueTask<LoginStep> AnswerAsync(ReadOnlyMemory<byte> message, CancellationToken cancellationToken)
    {
        // The message is `n,a=user,` and then fields, each after a byte of value 1. Its end has two of these bytes.
        var parts = message.Length > MaxMessageBytes ? [] : Encoding.UTF8.GetString(message.Span).Split('\u0001');
        var field = parts.Skip(1).FirstOrDefault(static part => part.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase));
        if (field is null || parts[0].Split(',') is not ["n" or "y", var asked, ""])
        {
            return Refuse("malformed OAUTHBEARER message");
        }

        try
        {
            var step = await JudgeAsync(field[Scheme.Length..].Trim(), cancellationToken).ConfigureAwait(false);
            return step.User is null || asked is "" or "a=" || asked == $"a={step.User}" ? step : LoginStep.Fail(
                $"user {Names.Printable(step.User)} requested a different authorization id",
                "Authentication failed: Client requested an authorization id that is different from the token's principal name");
        }
        catch (Exception malformed) when (malformed is JsonException or FormatException or InvalidOperationException
            or ArgumentException or OverflowException)
        {
            return Refuse("malformed token");
        }
    }

    private async ValueTask<LoginStep> JudgeAsync(string text, CancellationToken cancellationToken)
    {
        // An encrypted token has five parts, and is kept from the library's code that decrypts and decompresses.
        if (text.AsSpan().Count('.') != 2)
        {
            return Refuse("unsigned token");
        }

        var token = new JsonWebToken(text);
        if (token.TryGetHeaderValue<object>("crit", out _))
        {
            return Refuse("the token has an unsupported critical extension");
        }

        if (await source.GetAsync(TokenKeys.IdOf(token), cancellationToken).ConfigureAwait(false) is not { } keys)
        {
            return Refuse("no keys are available to verify tokens");
        }

        if (!await keys.HaveSignedAsync(token).ConfigureAwait(false))
        {
            return Refuse("the token has no valid signature from a known key");
        }

        // Take the claims with the types that they were signed with. The library makes a user of a number.
        using var claims = JsonDocument.Parse(Base64Url.DecodeFromChars(token.EncodedPayload));
        if (IsEarly(claims.RootElement))
        {
            // Clients do not retry a failed authentication.
            await CheckClockAsync().ConfigureAwait(false);
        }

        return Judge(claims.RootElement);
    }

    private bool IsEarly(JsonElement claims) => TimeOf(claims, "nbf") - settings.ClockSkew > timeProvider.GetUtcNow();

    private LoginStep Judge(JsonElement claims)
    {
        var now = timeProvider.GetUtcNow();
        if (TimeOf(claims, "exp") is not { } expires)
        {
            return Refuse("the token has no expiration time");
        }

        if (expires + settings.ClockSkew <= now)
        {
            return Refuse("expired token");
        }

        if (IsEarly(claims))
        {
            return Refuse("the token is not valid yet");
        }

        if (settings.Issuer is not null && TextOf(claims, "iss") != settings.Issuer)
        {
            return Refuse("wrong token issuer");
        }

        if (settings.Audiences.Count > 0 && !settings.Audiences.Any(one => HasAudience(claims, one)))
        {
            return Refuse("wrong token audience");
        }

        if (GroupsClaim.Read(claims, settings.GroupsClaim, out var groups) is { } problem)
        {
            return Refuse(problem);
        }

        return TextOf(claims, settings.PrincipalClaim) is { Length: > 0 } user
            ? LoginStep.Succeed(user, [], (expires + settings.ClockSkew).ToUnixTimeMilliseconds()) with { Groups = groups }
            : Refuse($"the token is missing the claim {settings.PrincipalClaim}");
    }

    private static string? TextOf(JsonElement claims, string name) =>
        claims.TryGetProperty(name, out var value) && value.ValueKind == JsonValueKind.String
            ? value.GetString()
            : null;

    private static DateTimeOffset? TimeOf(JsonElement claims, string name) =>
        claims.TryGetProperty(name, out var value) ? DateTimeOffset.FromUnixTimeSeconds(checked((long)value.GetDouble())) : null;

    private static bool HasAudience(JsonElement claims, string wanted) =>
        wanted.Length > 0
        && claims.TryGetProperty("aud", out var audience) && (audience.ValueKind == JsonValueKind.Array
            ? audience.EnumerateArray().Any(one => one.ValueKind == JsonValueKind.String && one.ValueEquals(wanted))
            : audience.ValueKind == JsonValueKind.String && audience.ValueEquals(wanted));

    // Kafka tells clients no more, either.
    private static LoginStep Refuse(string problem) => LoginStep.Fail(problem, "{\"status\":\"invalid_token\"}");
}
