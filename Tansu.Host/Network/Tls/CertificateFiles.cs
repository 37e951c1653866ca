using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;

namespace Tansu.Host.Network;

/// <summary>
/// Reads certificates and keys from PEM files. A key belongs to the certificate with the same public key, whatever the
/// names of the files.
/// </summary>
internal sealed class CertificateFiles
{
    /// <summary>The most bytes of one file. Larger ones are no certificates.</summary>
    private const int MaxFileBytes = 1024 * 1024;

    private readonly List<(string Path, byte[] Bytes, bool IsNamed)> _files;
    private readonly string[]? _passwords;

    private CertificateFiles(List<(string Path, byte[] Bytes, bool IsNamed)> files, string[]? passwords)
    {
        _files = files;
        _passwords = passwords;
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (var (path, bytes, _) in files)
        {
            hash.AppendData(Encoding.UTF8.GetBytes($"{path}\0{bytes.Length}\0"));
            hash.AppendData(bytes);
        }

        Fingerprint = Convert.ToHexString(hash.GetHashAndReset());
    }

    /// <summary>A hash of all files, which tells whether one has changed.</summary>
    public string Fingerprint { get; }

    /// <summary>The paths of the files.</summary>
    public IEnumerable<string> Paths => _files.Select(static file => file.Path);

    /// <summary>The files as PEM. Decrypting a keystore is slow, so the check for changes does without it.</summary>
    private List<(string Path, string Text, bool IsNamed)> Texts => field ??= _files.ConvertAll(file => (
        file.Path,
        _passwords is not null && JavaKeystore.IsKeystore(file.Bytes)
            ? JavaKeystore.ToPem(file.Path, file.Bytes, _passwords)
            : TextFiles.Decode(file.Bytes),
        file.IsNamed));

    /// <summary>Reads the files.</summary>
    /// <param name="certificates">Files with certificates, or directories, separated by commas.</param>
    /// <param name="keys">Files with keys, or directories, separated by commas; null if they are with the
    /// certificates.</param>
    /// <param name="passwords">The passwords to try on Java keystores; null to accept only PEM.</param>
    /// <exception cref="TlsFileException">A file cannot be read.</exception>
    public static CertificateFiles Read(string certificates, string? keys, string[]? passwords = null)
    {
        var files = new List<(string Path, byte[] Bytes, bool IsNamed)>();
        foreach (var path in Split(certificates))
        {
            Add(files, path, isCertificate: true);
        }

        foreach (var path in Split(keys ?? ""))
        {
            Add(files, path, isCertificate: false);
        }

        return new CertificateFiles(files, passwords);
    }

    /// <summary>Splits a list of files or directories.</summary>
    public static string[] Split(string paths) => paths.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);

    /// <summary>Reads a file with certificates or keys.</summary>
    /// <exception cref="TlsFileException">The file cannot be read.</exception>
    private static byte[] BytesOf(string path)
    {
        try
        {
            return new FileInfo(path).Length > MaxFileBytes
                ? throw new TlsFileException($"{path}: too large for a certificate")
                : File.ReadAllBytes(path);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new TlsFileException($"{path}: {error.Message}", error);
        }
    }

    /// <summary>Makes certificates with their keys and chains, in the order of the files.</summary>
    /// <exception cref="TlsFileException">A file has no certificate, or there is no key for it.</exception>
    public List<ServerCertificate> Load()
    {
        var keys = Keys();
        try
        {
            var loaded = new List<ServerCertificate>();
            foreach (var (path, text, isNamed) in Texts)
            {
                var chain = Chain(path, text);
                if (chain.Count > 0 && keys.TryGetValue(PublicKey(chain[0]), out var key))
                {
                    AddOrReplace(loaded, path, chain, key);
                }
                else if (isNamed)
                {
                    throw new TlsFileException(chain.Count == 0
                        ? $"{path}: no certificate in PEM format"
                        : $"{path}: the key of this certificate is missing (--tls-key)");
                }
            }

            return loaded.Count > 0 ? loaded : throw new TlsFileException("no certificate with its key in the directory (--tls-certificate)");
        }
        finally
        {
            foreach (var key in keys.Values)
            {
                key.Dispose();
            }
        }
    }

    /// <summary>Returns all certificates in the files, for use as CAs.</summary>
    /// <exception cref="TlsFileException">A certificate is damaged, or there is none.</exception>
    public X509Certificate2Collection LoadAuthorities()
    {
        X509Certificate2Collection all = [.. Texts.SelectMany(static file => Chain(file.Path, file.Text))];
        return all.Count > 0
            ? all
            : throw new TlsFileException(
                "client certificate authentication is enabled, but --tls-client-ca specifies no CA");
    }

    /// <summary>Returns all keys in the files, by their public keys.</summary>
    private Dictionary<string, AsymmetricAlgorithm> Keys()
    {
        var keys = new Dictionary<string, AsymmetricAlgorithm>(StringComparer.Ordinal);
        foreach (var (path, text, _) in Texts)
        {
            if (Key(path, text) is { } key)
            {
                keys[Convert.ToBase64String(key.ExportSubjectPublicKeyInfo())] = key;
            }
        }

        return keys;
    }

    private static string PublicKey(X509Certificate2 certificate) => Convert.ToBase64String(certificate.PublicKey.ExportSubjectPublicKeyInfo());

    private static void Add(List<(string Path, byte[] Bytes, bool IsNamed)> files, string path, bool isCertificate)
    {
        try
        {
            if (!Directory.Exists(path))
            {
                files.Add((path, BytesOf(path), isCertificate));
                return;
            }

            foreach (var file in Directory.GetFiles(path).Order(StringComparer.Ordinal))
            {
                if (Path.GetExtension(file) is ".pem" or ".crt" or ".cer" or ".key")
                {
                    files.Add((file, BytesOf(file), false));
                }
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new TlsFileException($"{path}: {error.Message}", error);
        }
    }

    // A directory often has the same certificate twice, alone and with its chain. Clients need the chain.
    private static void AddOrReplace(List<ServerCertificate> loaded, string path, X509Certificate2Collection chain, AsymmetricAlgorithm key)
    {
        var same = loaded.FindIndex(one => one.Certificate.RawDataMemory.Span.SequenceEqual(chain[0].RawDataMemory.Span));
        if (same >= 0 && chain.Count == 1)
        {
            return;
        }

        var certificate = TlsKeys.Usable(key switch
        {
            RSA rsa => chain[0].CopyWithPrivateKey(rsa),
            _ => chain[0].CopyWithPrivateKey((ECDsa)key),
        });
        var made = new ServerCertificate(path, certificate, SslStreamCertificateContext.Create(certificate, chain, offline: true));
        if (same >= 0)
        {
            loaded[same] = made;
        }
        else
        {
            loaded.Add(made);
        }
    }

    private static X509Certificate2Collection Chain(string path, string text)
    {
        try
        {
            var chain = new X509Certificate2Collection();
            chain.ImportFromPem(text);
            return chain;
        }
        catch (CryptographicException error)
        {
            throw new TlsFileException($"{path}: the certificate cannot be read ({error.Message})", error);
        }
    }

    private static AsymmetricAlgorithm? Key(string path, string text)
    {
        if (!text.Contains("PRIVATE KEY-----", StringComparison.Ordinal))
        {
            return null;
        }

        if (text.Contains("ENCRYPTED", StringComparison.Ordinal))
        {
            throw new TlsFileException(
                $"{path}: the key is password-protected; `openssl pkey -in FILE -out NEW-FILE` removes the password");
        }

        try
        {
            return Imported(RSA.Create(), text);
        }
        catch (Exception error) when (error is CryptographicException or ArgumentException)
        {
            // The key is not for RSA.
        }

        try
        {
            return Imported(ECDsa.Create(), text);
        }
        catch (Exception error) when (error is CryptographicException or ArgumentException)
        {
            throw new TlsFileException(
                $"{path}: the key cannot be read; RSA and ECDSA keys in PEM format are supported", error);
        }
    }

    private static AsymmetricAlgorithm Imported(AsymmetricAlgorithm key, string text)
    {
        try
        {
            key.ImportFromPem(text);
            return key;
        }
        catch
        {
            key.Dispose();
            throw;
        }
    }
}
