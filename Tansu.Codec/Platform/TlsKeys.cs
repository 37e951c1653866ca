using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Tansu.Codec.Platform;

/// <summary>Prepares private keys for the system's TLS.</summary>
public static class TlsKeys
{
    /// <summary>ERROR_INVALID_PASSWORD, which .NET reports on every system.</summary>
    private const int InvalidPassword = unchecked((int)0x80070056);

    /// <summary>Reads a PKCS #12 file. Like Java, accepts hundreds of certificates and slow key derivation.</summary>
    /// <exception cref="CryptographicException">The file is corrupt, or the password is wrong.</exception>
    /// <exception cref="NotSupportedException">A cipher is unavailable. Its message lacks the subject.</exception>
    public static X509Certificate2Collection LoadPkcs12(byte[] bytes, string? password)
    {
        try
        {
            return X509CertificateLoader.LoadPkcs12Collection(
                bytes, password, X509KeyStorageFlags.Exportable, Pkcs12LoaderLimits.DangerousNoLimits);
        }
        catch (CryptographicException failure) when (
            failure.HResult != InvalidPassword && failure.GetBaseException() is not AsnContentException)
        {
            // The native binary has RC2. With .NET, that depends on the system's OpenSSL.
            throw new NotSupportedException(
                "uses an algorithm that is unavailable here, such as RC2 or RC4: convert it with 'keytool "
                + $"-importkeystore -srckeystore OLD -destkeystore NEW' of Java 17 or later ({failure.Message})",
                failure);
        }
    }

    /// <summary>Takes over a certificate with a key from PEM, and returns one that TLS can use.</summary>
    /// <remarks>
    /// Windows makes the handshake in another process, which cannot see a key in memory. Loading PKCS #12 puts the key
    /// into the user's key store until the certificate is disposed.
    /// </remarks>
    public static X509Certificate2 Usable(X509Certificate2 certificate)
    {
        if (!OperatingSystem.IsWindows())
        {
            return certificate;
        }

        using (certificate)
        {
            return X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pkcs12), password: null);
        }
    }
}
