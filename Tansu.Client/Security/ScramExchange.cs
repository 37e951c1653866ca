using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Tansu.Client;

/// <summary>
/// SCRAM (RFC 5802): client and broker prove to each other that they know the password, without sending it. Kafka
/// leaves out the normalization of passwords (SASLprep).
/// </summary>
internal sealed class ScramExchange : SaslExchange
{
    private const string NoChannelBinding = "n,,";
    private const int NonceBytes = 24;

    // Kafka refuses fewer iterations. The upper limit keeps a broker from making the client calculate for minutes.
    private const int MinIterations = 4096;
    private const int MaxIterations = 10_000_000;

    private readonly HashAlgorithmName _hash;
    private readonly byte[] _password;
    private readonly string _nonce;
    private readonly string _firstBare;
    private byte[]? _serverSignature;
    private bool _isBegun;

    /// <summary>Starts a login with a random nonce.</summary>
    public ScramExchange(SaslLogin login)
        : this(login, Convert.ToBase64String(RandomNumberGenerator.GetBytes(NonceBytes)))
    {
    }

    /// <summary>Starts a login with a given nonce, for tests with known answers.</summary>
    internal ScramExchange(SaslLogin login, string nonce)
    {
        _hash = login.Mechanism == SaslLogin.Scram256 ? HashAlgorithmName.SHA256 : HashAlgorithmName.SHA512;
        _password = Encoding.UTF8.GetBytes(login.Password);
        _nonce = nonce;
        var user = login.User.Replace("=", "=3D", StringComparison.Ordinal).Replace(",", "=2C", StringComparison.Ordinal);
        _firstBare = $"n={user},r={nonce}{(login.IsDelegationToken ? ",tokenauth=true" : "")}";
    }

    public override byte[] First() => Encoding.UTF8.GetBytes(NoChannelBinding + _firstBare);

    public override byte[]? Next(ReadOnlySpan<byte> message)
    {
        var text = Encoding.UTF8.GetString(message);
        if (!_isBegun)
        {
            _isBegun = true;
            return Prove(text);
        }

        CheckServer(text);
        return null;
    }

    private byte[] Prove(string challenge)
    {
        ThrowIfRefused(challenge);
        var nonce = Attribute(challenge, "r=");
        if (!nonce.StartsWith(_nonce, StringComparison.Ordinal) || nonce.Length == _nonce.Length)
        {
            throw SaslRefusal.Of("the broker's SCRAM nonce does not match the client's");
        }

        if (!int.TryParse(Attribute(challenge, "i="), NumberStyles.None, CultureInfo.InvariantCulture, out var iterations)
            || iterations is < MinIterations or > MaxIterations)
        {
            throw SaslRefusal.Of(
                $"the broker's number of SCRAM iterations is outside the range {MinIterations} to {MaxIterations}");
        }

        var bytes = _hash == HashAlgorithmName.SHA256 ? SHA256.HashSizeInBytes : SHA512.HashSizeInBytes;
        var salted = Rfc2898DeriveBytes.Pbkdf2(_password, Decode(Attribute(challenge, "s=")), iterations, _hash, bytes);
        var withoutProof = $"c={Convert.ToBase64String(Encoding.UTF8.GetBytes(NoChannelBinding))},r={nonce}";
        var signed = Encoding.UTF8.GetBytes($"{_firstBare},{challenge},{withoutProof}");
        var clientKey = CryptographicOperations.HmacData(_hash, salted, "Client Key"u8);
        var proof = CryptographicOperations.HmacData(_hash, CryptographicOperations.HashData(_hash, clientKey), signed);
        for (var index = 0; index < proof.Length; index++)
        {
            proof[index] ^= clientKey[index];
        }

        _serverSignature = CryptographicOperations.HmacData(
            _hash, CryptographicOperations.HmacData(_hash, salted, "Server Key"u8), signed);
        return Encoding.UTF8.GetBytes($"{withoutProof},p={Convert.ToBase64String(proof)}");
    }

    private void CheckServer(string answer)
    {
        ThrowIfRefused(answer);
        if (!CryptographicOperations.FixedTimeEquals(Decode(Attribute(answer, "v=")), _serverSignature))
        {
            throw SaslRefusal.Of(
                "the SCRAM server signature is invalid, so the server may be impersonating the broker");
        }
    }

    private static void ThrowIfRefused(string message)
    {
        if (message.StartsWith("e=", StringComparison.Ordinal))
        {
            throw SaslRefusal.Of($"wrong user or password ({message[2..]})");
        }
    }

    private static string Attribute(string message, string name) =>
        Array.Find(message.Split(','), part => part.StartsWith(name, StringComparison.Ordinal))?[name.Length..]
        ?? throw SaslRefusal.Of($"the broker's message has no '{name}'");

    private static byte[] Decode(string base64)
    {
        try
        {
            return Convert.FromBase64String(base64);
        }
        catch (FormatException)
        {
            throw SaslRefusal.Of("the broker's message is malformed");
        }
    }
}
