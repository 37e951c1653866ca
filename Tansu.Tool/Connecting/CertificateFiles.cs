using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Tansu.Client;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;

namespace Tansu.Tool.Connecting;

/// <summary>Reads the certificates, keys and other files that settings specify.</summary>
internal static class CertificateFiles
{
    /// <summary>The usual limit of a file's size.</summary>
    public const int MostBytes = 16 * 1024 * 1024;

    /// <summary>Reads a file.</summary>
    /// <param name="setting">The setting that names the file, for messages.</param>
    /// <param name="path">The file.</param>
    /// <param name="maxBytes">The limit of its size.</param>
    public static byte[] Read(string setting, string path, int maxBytes = MostBytes)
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
                if (bytes.Length > maxBytes)
                {
                    throw ClientProtection.Refuse($"{setting}: {path} has more than {maxBytes} bytes");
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
    /// <param name="maxBytes">The limit of its size.</param>
    public static string ReadText(string setting, string path, int maxBytes = MostBytes)
    {
        var text = TextFiles.Decode(Read(setting, path, maxBytes));
        return TextFiles.IsExact(text) ? text : throw ClientProtection.Refuse($"{setting}: {path} {TextFiles.Inexact}");
    }

    /// <summary>Returns the certificates of trusted authorities.</summary>
    /// <param name="setting">The setting that has them, for messages.</param>
    /// <param name="content">The file's content.</param>
    /// <param name="password">The password of the file; null for none.</param>
    public static X509Certificate2Collection Authorities(string setting, byte[] content, string? password)
    {
        try
        {
            var trusted = new KeyFile(setting, content, password).Trusted();
            return trusted.Count > 0
                ? trusted
                : throw ClientProtection.Refuse($"{setting} has {KeyFile.NoCertificate}");
        }
        catch (TlsFileException failure)
        {
            throw ClientProtection.Refuse(failure.Message, failure);
        }
    }

    /// <summary>
    /// Returns the client's own certificate, with its key and the certificates between it and its authority. As in
    /// Java, a keystore with only trusted certificates gives none.
    /// </summary>
    /// <param name="setting">The setting that has them, for messages.</param>
    /// <param name="content">The file's content.</param>
    /// <param name="password">The password of the file; null for none.</param>
    /// <param name="keyPassword">The password of the key; null for none.</param>
    public static SslStreamCertificateContext? Own(
        string setting, byte[] content, string? password, string? keyPassword)
    {
        try
        {
            var file = new KeyFile(setting, content, password ?? keyPassword);
            if (file.OpenKey(keyPassword) is not var (key, certificate))
            {
                return file.IsKeystore ? null : throw ClientProtection.Refuse($"{setting} has no private key");
            }

            using (key)
            {
                return certificate is null
                    ? throw ClientProtection.Refuse($"{setting} has no certificate for its private key")
                    : file.ContextOf(certificate, key);
            }
        }
        catch (TlsFileException failure)
        {
            throw ClientProtection.Refuse(failure.Message, failure);
        }
    }
}
