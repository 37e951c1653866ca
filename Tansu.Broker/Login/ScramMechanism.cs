using System.Security.Cryptography;
using System.Text;
using Tansu.Domain;

namespace Tansu.Broker.Login;

/// <summary>A variant of SCRAM: the name, and the hash with its sizes (RFC 5802, RFC 7677).</summary>
internal sealed class ScramMechanism
{
    /// <summary>SCRAM-SHA-256.</summary>
    public static readonly ScramMechanism Sha256 = new("SCRAM-SHA-256", 1, HashAlgorithmName.SHA256, 32);

    /// <summary>SCRAM-SHA-512.</summary>
    public static readonly ScramMechanism Sha512 = new("SCRAM-SHA-512", 2, HashAlgorithmName.SHA512, 64);

    private readonly HashAlgorithmName _hash;
    private readonly int _hashBytes;

    private ScramMechanism(string name, sbyte number, HashAlgorithmName hash, int hashBytes)
    {
        Name = name;
        Number = number;
        _hash = hash;
        _hashBytes = hashBytes;
    }

    /// <summary>Both variants.</summary>
    public static IReadOnlyList<ScramMechanism> All { get; } = [Sha256, Sha512];

    /// <summary>The name of the SASL mechanism.</summary>
    public string Name { get; }

    /// <summary>The number in requests for credentials.</summary>
    public sbyte Number { get; }

    /// <summary>The variant as the catalog has it.</summary>
    public ScramVariant Variant => (ScramVariant)Number;

    /// <summary>Finds a variant by its number; null if there is none.</summary>
    public static ScramMechanism? Find(sbyte number) => All.FirstOrDefault(one => one.Number == number);

    /// <summary>Computes the keyed hash (HMAC) of a text.</summary>
    public byte[] Sign(ReadOnlySpan<byte> key, ReadOnlySpan<byte> text) =>
        this == Sha256 ? HMACSHA256.HashData(key, text) : HMACSHA512.HashData(key, text);

    /// <summary>Computes the hash of some bytes.</summary>
    public byte[] Hash(ReadOnlySpan<byte> bytes) => this == Sha256 ? SHA256.HashData(bytes) : SHA512.HashData(bytes);

    /// <summary>Computes the salted password, which takes about a millisecond.</summary>
    public byte[] SaltPassword(string password, ReadOnlySpan<byte> salt, int iterations) =>
        Rfc2898DeriveBytes.Pbkdf2(Encoding.UTF8.GetBytes(password), salt, iterations, _hash, _hashBytes);

    /// <summary>Computes bytes of any number that look random to a reader who does not know the secret.</summary>
    public byte[] Expand(byte[] secret, string text, int length) =>
        Rfc2898DeriveBytes.Pbkdf2(secret, Encoding.UTF8.GetBytes(text), 1, _hash, length);
}
