using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Tansu.Client;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;

namespace Tansu.Tool.Connecting;

/// <summary>
/// Reads certificates and keys, as PEM or PKCS #12. The content tells the format: Java's `keytool` writes PKCS #12 also
/// into files that are called JKS.
/// </summary>
internal static class CertificateFiles
{
    private const int MostBytes = 16 * 1024 * 1024;

    /// <summary>Reads a file.</summary>
    /// <param name="setting">The setting that names the file, for messages.</param>
    /// <param name="path">The file.</param>
    public static byte[] Read(string setting, string path)
    {
        try
        {
            // A pipe or a device has no length, so `<(…)` of a shell works too.
            using var file = LocalPaths.OpenRead(path);
            using var bytes = new MemoryStream();
            var buffer = new byte[64 * 1024];
            for (int read; (read = file.Read(buffer)) > 0;)
            {
                bytes.Write(buffer, 0, read);
                if (bytes.Length > MostBytes)
                {
                    throw ClientProtection.Refuse($"{setting}: {path} has more than {MostBytes} bytes");
                }
            }

            return bytes.ToArray();
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException or ArgumentException or NotSupportedException)
        {
            var reason = failure is FileNotFoundException or DirectoryNotFoundException ? "does not exist" : "cannot be read";
            throw ClientProtection.Refuse($"{setting}: {path} {reason}", failure);
        }
    }

    /// <summary>Reads a text file of which each letter counts, such as a token or a schema.</summary>
    /// <param name="setting">The setting that names the file, for messages.</param>
    /// <param name="path">The file.</param>
    public static string ReadText(string setting, string path)
    {
        var text = TextFiles.Decode(Read(setting, path));
        return TextFiles.IsExact(text) ? text : throw ClientProtection.Refuse($"{setting}: {path} {TextFiles.Inexact}");
    }

    /// <summary>Returns the certificates of trusted authorities.</summary>
    /// <param name="setting">The setting that has them, for messages.</param>
    /// <param name="content">The file's content.</param>
    /// <param name="password">The password of PKCS #12; null for none.</param>
    public static X509Certificate2Collection Authorities(string setting, byte[] content, string? password)
    {
        var authorities = new X509Certificate2Collection();
        try
        {
            if (IsPem(setting, content))
            {
                authorities.ImportFromPem(TextFiles.Decode(content));
            }
            else
            {
                authorities = TlsKeys.LoadPkcs12(content, password);
            }
        }
        catch (Exception failure) when (failure is CryptographicException or NotSupportedException)
        {
            throw Unreadable(setting, failure);
        }

        return authorities.Count > 0 ? authorities : throw ClientProtection.Refuse($"{setting} has no certificate");
    }

    /// <summary>
    /// Returns the client's own certificate, with its key and the certificates between it and its authority.
    /// </summary>
    /// <param name="setting">The setting that has them, for messages.</param>
    /// <param name="content">The file's content.</param>
    /// <param name="password">The password of PKCS #12; null for none.</param>
    /// <param name="keyPassword">The password of a key in PEM; null for none.</param>
    public static SslStreamCertificateContext Own(string setting, byte[] content, string? password, string? keyPassword)
    {
        try
        {
            var all = new X509Certificate2Collection();
            X509Certificate2? own;
            if (IsPem(setting, content))
            {
                var pem = TextFiles.Decode(content);
                all.ImportFromPem(pem);
                own = TlsKeys.Usable(pem.Contains("-----BEGIN ENCRYPTED PRIVATE KEY-----", StringComparison.Ordinal)
                    ? X509Certificate2.CreateFromEncryptedPem(pem, pem, keyPassword)
                    : X509Certificate2.CreateFromPem(pem, pem));
            }
            else
            {
                all = TlsKeys.LoadPkcs12(content, password ?? keyPassword);
                own = all.FirstOrDefault(certificate => certificate.HasPrivateKey);
            }

            return own is null
                ? throw ClientProtection.Refuse($"{setting} has no private key")
                : SslStreamCertificateContext.Create(own, all, offline: true);
        }
        catch (Exception failure) when (failure is CryptographicException or ArgumentException or NotSupportedException)
        {
            throw Unreadable(setting, failure);
        }
    }

    private static bool IsPem(string setting, byte[] content)
    {
        ReadOnlySpan<byte> javaKeystore = [0xFE, 0xED, 0xFE, 0xED];
        const byte sequence = 0x30;
        return content.AsSpan().StartsWith(javaKeystore)
            ? throw ClientProtection.Refuse(
                $"{setting} is in the legacy JKS format: convert it with 'keytool -importkeystore -srckeystore OLD "
                + "-destkeystore NEW -deststoretype PKCS12'")
            : content.Length == 0 || content[0] != sequence;
    }

    private static KafkaClientException Unreadable(string setting, Exception failure) =>
        ClientProtection.Refuse(
            failure is NotSupportedException
                ? $"{setting} {failure.Message}"
                : $"{setting} cannot be read, or its password is wrong: {failure.Message.TrimEnd('.')}",
            failure);
}
