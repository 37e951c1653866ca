using System.Numerics;
using System.Security.Cryptography;
using Tansu.Domain;

namespace Tansu.Broker.Login;

/// <summary>
/// The keys that are derived from a user's password. They can check a password, but nobody can log in with them.
/// </summary>
/// <param name="salt">The bytes that were hashed with the password.</param>
/// <param name="storedKey">The hash of the key by which a client proves that it knows the password.</param>
/// <param name="serverKey">The key by which the broker proves that it knows the user.</param>
/// <param name="iterations">How often the password was hashed.</param>
internal sealed class ScramKeys(byte[] salt, byte[] storedKey, byte[] serverKey, int iterations)
{
    private const int KafkaSaltBytes = 17;

    private static ReadOnlySpan<byte> KafkaSaltDigits => "0123456789abcdefghijklmnopqrstuvwxyz"u8;

    /// <summary>The bytes that were hashed with the password.</summary>
    public byte[] Salt => salt;

    /// <summary>The hash of the key by which a client proves that it knows the password.</summary>
    public byte[] StoredKey => storedKey;

    /// <summary>The key by which the broker proves that it knows the user.</summary>
    public byte[] ServerKey => serverKey;

    /// <summary>How often the password was hashed.</summary>
    public int Iterations => iterations;

    /// <summary>The keys as the catalog has them.</summary>
    public ScramCredential Credential => new(salt, storedKey, serverKey, iterations);

    /// <summary>Takes keys from the catalog.</summary>
    public static ScramKeys OfStored(ScramCredential stored) => new(stored.Salt, stored.StoredKey, stored.ServerKey, stored.Iterations);

    /// <summary>Derives the keys from a salted password.</summary>
    public static ScramKeys OfSalted(ScramMechanism mechanism, ReadOnlySpan<byte> saltedPassword, byte[] salt, int iterations) => new(
        salt,
        mechanism.Hash(mechanism.Sign(saltedPassword, "Client Key"u8)),
        mechanism.Sign(saltedPassword, "Server Key"u8),
        iterations);

    /// <summary>Makes a random salt. A password for both mechanisms has the same salt in both.</summary>
    public static byte[] NewSalt() => RandomNumberGenerator.GetBytes(ScramUserModule.SaltBytes);

    /// <summary>Derives the keys from a password and a salt, which is random unless it is given.</summary>
    public static ScramKeys Of(ScramMechanism mechanism, string password, byte[]? salt = null)
    {
        salt ??= NewSalt();
        return OfSalted(mechanism, mechanism.SaltPassword(password, salt, ScramUserModule.LeastIterations), salt, ScramUserModule.LeastIterations);
    }

    /// <summary>
    /// Creates keys that no password matches, in the form of others. A login of an unknown user then looks like one
    /// with a wrong password. The salt depends only on the name and the secret, so that each attempt gets the same.
    /// </summary>
    /// <param name="mechanism">The variant of SCRAM from which the salt is derived.</param>
    /// <param name="user">The unknown user.</param>
    /// <param name="secret">The secret that hides that the salt is made up.</param>
    /// <param name="like">The keys of another user.</param>
    public static ScramKeys Decoy(ScramMechanism mechanism, string user, byte[] secret, ScramKeys like)
    {
        var salt = mechanism.Expand(secret, user, Math.Max(like.Salt.Length, KafkaSaltBytes));
        return new ScramKeys(
            IsKafkaSalt(like.Salt) ? KafkaSalt(salt) : salt[..like.Salt.Length],
            RandomNumberGenerator.GetBytes(like.StoredKey.Length),
            like.ServerKey,
            like.Iterations);
    }

    /// <summary>Whether the keys were derived from this password.</summary>
    public bool Match(ScramMechanism mechanism, string password)
    {
        var given = OfSalted(mechanism, mechanism.SaltPassword(password, salt, iterations), salt, iterations);
        return CryptographicOperations.FixedTimeEquals(given.StoredKey, storedKey);
    }

    /// <summary>Whether a salt looks as if one of Kafka's tools had made it.</summary>
    private static bool IsKafkaSalt(byte[] salt) =>
        salt.Length is > 20 and <= 26 && salt.All(static digit => KafkaSaltDigits.Contains(digit));

    /// <summary>Makes a salt as Kafka's tools do: a number of 130 bits with 36 digits and letters.</summary>
    private static byte[] KafkaSalt(ReadOnlySpan<byte> random)
    {
        var number = new BigInteger(random[..KafkaSaltBytes], isUnsigned: true) & ((BigInteger.One << 130) - 1);
        var digits = new List<byte>();
        for (; number > 0; number /= 36)
        {
            digits.Insert(0, KafkaSaltDigits[(int)(number % 36)]);
        }

        return [.. digits];
    }
}
