using System.Security.Cryptography;
using System.Text.Json;
using Microsoft.IdentityModel.JsonWebTokens;
using Microsoft.IdentityModel.Tokens;

namespace Tansu.Broker.Login;

/// <summary>
/// The public keys of a JWKS document (RFC 7517): RSA, and EC over P-256, P-384 and P-521. Any thread may use them.
/// </summary>
internal sealed class TokenKeys
{
    private const int MaxKeys = 100;

    /// <summary>The most keys that are tried for one token, since any client can send tokens.</summary>
    private const int MaxTried = 10;

    private const int LeastRsaBits = 2048;

    private readonly JsonWebTokenHandler _handler = new();

    // The library's cache is static, and would keep the keys that the issuer has removed.
    private readonly CryptoProviderFactory _providers = new() { CacheSignatureProviders = false };
    private readonly List<SecurityKey> _keys;

    /// <summary>Reads a document. Keys that are damaged, too short, or of other types are left out.</summary>
    /// <exception cref="JsonException">The text is not JSON.</exception>
    /// <exception cref="FormatException">The text is not a JWKS document, or none of its keys can be used.</exception>
    public TokenKeys(ReadOnlyMemory<byte> json)
    {
        // The library takes any object for a document without keys, also an issuer's error message.
        using var document = JsonDocument.Parse(json);
        if (document.RootElement is not { ValueKind: JsonValueKind.Object } root
            || !root.TryGetProperty("keys", out var keys)
            || keys.ValueKind != JsonValueKind.Array
            || keys.GetArrayLength() > MaxKeys)
        {
            throw new FormatException("it is not a JWKS document, or has too many keys");
        }

        _keys = [.. keys.EnumerateArray().SelectMany(Read).Where(IsUsable)];
        if (_keys.Count == 0 && keys.GetArrayLength() > 0)
        {
            throw new FormatException("it contains no supported key");
        }
    }

    /// <summary>Whether a key has this id. A token without an id may be signed by any key.</summary>
    public bool Has(string? id) => id is null || _keys.Exists(key => key.KeyId == id);

    /// <summary>Returns the id of a token's key; null if the token names none.</summary>
    public static string? IdOf(JsonWebToken token) => token.Kid is { Length: > 0 } id ? id : null;

    /// <summary>Whether one of the keys has signed a token. The caller checks the claims.</summary>
    public async Task<bool> HaveSignedAsync(JsonWebToken token)
    {
        var id = IdOf(token);
        var fitting = _keys.Where(key => (id is null || key.KeyId == id) && Fits(key, token.Alg));
#pragma warning disable CA5404 // BearerExchange checks these claims by the broker's clock, and names each cause.
        var onlySignature = new TokenValidationParameters
        {
            IssuerSigningKeyResolver = (_, _, _, _) => fitting.Take(MaxTried),
            TryAllIssuerSigningKeys = false,
            CryptoProviderFactory = _providers,
            ValidateLifetime = false,
            ValidateIssuer = false,
            ValidateAudience = false,
        };
#pragma warning restore CA5404
        return (await _handler.ValidateTokenAsync(token, onlySignature).ConfigureAwait(false)).IsValid;
    }

    // Read each key alone, since the library refuses a whole document for one malformed key.
    private static IList<SecurityKey> Read(JsonElement key)
    {
        try
        {
            return new JsonWebKeySet { Keys = { new JsonWebKey(key.GetRawText()) } }.GetSigningKeys();
        }
        catch (Exception malformed) when (malformed is ArgumentException or InvalidOperationException)
        {
            return [];
        }
    }

    private static bool IsUsable(SecurityKey key)
    {
        try
        {
            // The library looks at the numbers of an RSA key only when a token comes.
            using var rsa = key is RsaSecurityKey { Parameters: var numbers } ? RSA.Create(numbers) : null;
            return key is ECDsaSecurityKey || rsa?.KeySize >= LeastRsaBits;
        }
        catch (CryptographicException)
        {
            return false;
        }
    }

    /// <summary>
    /// Whether a key can sign by an algorithm. The key decides, so that neither <c>none</c> nor a hash under a public
    /// key passes.
    /// </summary>
    private static bool Fits(SecurityKey key, string algorithm) => algorithm switch
    {
        "RS256" or "RS384" or "RS512" or "PS256" or "PS384" or "PS512" => key is RsaSecurityKey,
        "ES256" => key is ECDsaSecurityKey { KeySize: 256 },
        "ES384" => key is ECDsaSecurityKey { KeySize: 384 },
        "ES512" => key is ECDsaSecurityKey { KeySize: 521 },
        _ => false,
    };
}
