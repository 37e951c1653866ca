using System.Buffers.Text;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Tansu.Web.Tables;

/// <summary>Makes and checks the bearer tokens of the broker's Iceberg catalog, which open nothing else.</summary>
/// <remarks>A token has its end, its user and a signature. Brokers keep nothing, so each of them accepts it.</remarks>
/// <param name="secretOf">Finds the secret that signs a user's tokens; null if there is no such user.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class CatalogTokens(Func<string, byte[]?> secretOf, TimeProvider timeProvider)
{
    public const int LifetimeSeconds = 3600;

    private long NowSeconds => timeProvider.GetUtcNow().ToUnixTimeSeconds();

    /// <summary>Makes a token; null if there is no such user.</summary>
    public string? Issue(string user) => TokenOf(user, NowSeconds + LifetimeSeconds);

    /// <summary>Finds the user of a token; null if the token has expired, or is not one of these.</summary>
    public string? FindUser(string? token)
    {
        if (token?.Split('~', 3) is not [var end, var encoded, _]
            || !long.TryParse(end, NumberStyles.None, CultureInfo.InvariantCulture, out var endSeconds)
            || endSeconds <= NowSeconds
            || !Base64Url.IsValid(encoded))
        {
            return null;
        }

        var user = Encoding.UTF8.GetString(Base64Url.DecodeFromChars(encoded));
        var expected = Encoding.UTF8.GetBytes(TokenOf(user, endSeconds) ?? "");
        return CryptographicOperations.FixedTimeEquals(expected, Encoding.UTF8.GetBytes(token)) ? user : null;
    }

    private string? TokenOf(string user, long endSeconds)
    {
        var name = Base64Url.EncodeToString(Encoding.UTF8.GetBytes(user));
        var claim = string.Create(CultureInfo.InvariantCulture, $"{endSeconds}~{name}~");
        return secretOf(user) is { } secret
            ? claim + Convert.ToHexString(HMACSHA256.HashData(secret, Encoding.UTF8.GetBytes($"catalog token {claim}")))
            : null;
    }
}
