using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Tansu.Client;

/// <summary>A private key as a file stores it.</summary>
/// <param name="Label">The PEM label of the key's encoding.</param>
/// <param name="Bytes">The encoded key.</param>
/// <param name="Certificate">The key's own certificate; null if the file does not link the two.</param>
internal sealed record StoredKey(string Label, byte[] Bytes, X509Certificate2? Certificate)
{
    /// <summary>The label of PKCS #8.</summary>
    public const string Plain = "PRIVATE KEY";

    /// <summary>The label of encrypted PKCS #8.</summary>
    public const string Encrypted = "ENCRYPTED PRIVATE KEY";

    /// <summary>Returns the RSA or ECDSA key; null if it is corrupt or the password is wrong.</summary>
    /// <exception cref="NotSupportedException">The key's type or cipher is unavailable.</exception>
    public AsymmetricAlgorithm? Open(string? password)
    {
        AsymmetricAlgorithm? key = null;
        try
        {
            var bytes = Label == Encrypted ? PasswordCiphers.DecryptKey(Bytes, password) : Bytes;
            key = AlgorithmOf(bytes) switch
            {
                KeyAlgorithms.Rsa => RSA.Create(),
                KeyAlgorithms.EllipticCurve => ECDsa.Create(),
                var other => throw new NotSupportedException(
                    $"the key's type is {KeyAlgorithms.NameOf(other)}, which is not supported: create an RSA or ECDSA "
                    + "key and a certificate for it, for example with 'keytool -genkeypair -keyalg RSA'"),
            };
            key.ImportFromPem(PemEncoding.Write(Label == Encrypted ? Plain : Label, bytes));
            return key;
        }
        catch (Exception failure) when (PasswordCiphers.IsBadData(failure))
        {
            key?.Dispose();
            return null;
        }
    }

    private string AlgorithmOf(byte[] bytes)
    {
        switch (Label)
        {
            case "RSA PRIVATE KEY":
                return KeyAlgorithms.Rsa;
            case "EC PRIVATE KEY":
                return KeyAlgorithms.EllipticCurve;
            case "DSA PRIVATE KEY":
                return KeyAlgorithms.Dsa;
            default:
                var info = new AsnReader(bytes, AsnEncodingRules.BER).ReadSequence();
                info.ReadIntegerBytes();
                return info.ReadSequence().ReadObjectIdentifier();
        }
    }
}
