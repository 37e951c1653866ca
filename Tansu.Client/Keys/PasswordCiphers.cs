using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Security.Cryptography.Pkcs;
using System.Text.RegularExpressions;

namespace Tansu.Client;

/// <summary>
/// Runs .NET's password-based schemes of PKCS #5 and PKCS #12. Adds a limit on iterations, and tells an unsupported
/// algorithm from a wrong password.
/// </summary>
internal static partial class PasswordCiphers
{
    /// <summary>Java's limit, which keeps a corrupt count from blocking the start.</summary>
    private const int MaxIterations = 5_000_000;

    /// <summary>The limit of .NET for the legacy ciphers of PKCS #12, which it reports as a wrong password.</summary>
    private const int MaxLegacyIterations = 600_000;

    private const string LegacyCiphers = "1.2.840.113549.1.12.1.";

    /// <summary>The depth of a key's salt in a PKCS #12 file, with a margin.</summary>
    private const int MaxDepth = 20;

    /// <summary>Decrypts a PKCS #8 key. A wrong password gives an exception of <see cref="IsBadData"/>.</summary>
    /// <param name="encrypted">The EncryptedPrivateKeyInfo.</param>
    /// <param name="password">The password. PKCS #12 distinguishes an empty one from none.</param>
    /// <exception cref="NotSupportedException">The algorithm is unavailable.</exception>
    public static byte[] DecryptKey(byte[] encrypted, string? password) => Guarded(
        encrypted,
        () => JavaCiphers.TryDecryptKey(encrypted, password ?? "")
            ?? Pkcs8PrivateKeyInfo.DecryptAndDecode(password.AsSpan(), encrypted, out _).Encode());

    /// <summary>Runs a function that decrypts or verifies the encoded bytes.</summary>
    /// <exception cref="NotSupportedException">An algorithm is unavailable, or has too many iterations.</exception>
    public static T Guarded<T>(byte[] encoded, Func<T> decrypt)
    {
        CheckKeyDerivations(encoded, MaxIterations, depth: 0);
        try
        {
            return decrypt();
        }
        catch (CryptographicException failure) when (UnavailableIn(failure) is { } algorithm)
        {
            throw Unavailable(algorithm);
        }
    }

    /// <summary>Whether an exception comes from parsing corrupt or wrongly decrypted bytes.</summary>
    public static bool IsBadData(Exception failure) =>
        failure is CryptographicException or AsnContentException or ArgumentException;

    private static NotSupportedException Unavailable(string algorithm) => new(
        $"the file is protected with the unsupported algorithm {algorithm}: convert it with 'keytool -importkeystore "
        + "-srckeystore OLD -destkeystore NEW' of Java 17 or later, or a PEM key with 'openssl pkcs8 -topk8'");

    /// <summary>
    /// Checks each number that follows a salt, since .NET neither limits nor exposes the counts. PKCS #12 nests its
    /// structures in octet strings, so those are searched too. Also rejects scrypt, which .NET lacks.
    /// </summary>
    private static void CheckKeyDerivations(ReadOnlySpan<byte> values, int limit, int depth)
    {
        const AsnEncodingRules Rules = AsnEncodingRules.BER;
        var followsSalt = false;
        try
        {
            while (depth < MaxDepth && !values.IsEmpty)
            {
                var tag = AsnDecoder.ReadEncodedValue(values, Rules, out var start, out var length, out var end);
                var isOctets = tag.HasSameClassAndValue(Asn1Tag.PrimitiveOctetString);
                if (isOctets || tag.IsConstructed)
                {
                    var inner = isOctets
                        ? AsnDecoder.ReadOctetString(values, Rules, out _)
                        : values.Slice(start, length);
                    CheckKeyDerivations(inner, limit, depth + 1);
                }
                else if (tag == Asn1Tag.ObjectIdentifier)
                {
                    limit = LimitOf(AsnDecoder.ReadObjectIdentifier(values, Rules, out _)) ?? limit;
                }
                else if (followsSalt && AsnDecoder.TryReadInt32(values, Rules, out var count, out _) && count > limit)
                {
                    throw new NotSupportedException(
                        $"the password is hashed more than {limit} times: export the file with fewer iterations");
                }

                followsSalt = isOctets;
                values = values[end..];
            }
        }
        catch (AsnContentException)
        {
            // Salts and ciphertext are not ASN.1, and the decryption reports corrupt files.
        }
    }

    private static int? LimitOf(string algorithm) => algorithm switch
    {
        // .NET would blame the cipher beside it.
        "1.3.6.1.4.1.11591.4.11" => throw Unavailable("scrypt"),
        _ when algorithm.StartsWith(LegacyCiphers, StringComparison.Ordinal) => MaxLegacyIterations,
        _ => null,
    };

    /// <summary>.NET has no exception type for an unknown algorithm, but its message quotes the identifier.</summary>
    private static string? UnavailableIn(Exception failure) => AlgorithmId().Match(failure.Message).Value switch
    {
        LegacyCiphers + "1" or LegacyCiphers + "2" => "RC4",
        [_, ..] id => id,

        // The native binary has both ciphers. With .NET, that depends on the system's OpenSSL.
        _ when failure.Message.EndsWith(":unsupported", StringComparison.Ordinal) => "RC2 or DES",
        _ => failure.InnerException is { } cause ? UnavailableIn(cause) : null,
    };

    [GeneratedRegex(@"\d+(\.\d+){4,}")]
    private static partial Regex AlgorithmId();
}
