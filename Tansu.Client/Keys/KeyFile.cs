using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;

namespace Tansu.Client;

/// <summary>
/// A file with certificates and keys, for the broker and the command line. The content determines the format, since
/// keytool also writes PKCS #12 to files named .jks. All members throw <see cref="TlsFileException"/>.
/// </summary>
internal sealed class KeyFile
{
    /// <summary>The reason against a file without certificates.</summary>
    public const string NoCertificate = "no certificate in PEM, PKCS #12, JKS or JCEKS format";

    private readonly string _name;
    private readonly string? _password;
    private readonly KeyFileEntries _entries;

    /// <summary>Parses a file.</summary>
    /// <param name="name">The path or setting with which messages start.</param>
    /// <param name="bytes">The content.</param>
    /// <param name="password">The password of a keystore or truststore; null for none.</param>
    public KeyFile(string name, byte[] bytes, string? password)
    {
        _name = name;
        _password = password is "" ? null : password;
        IsKeystore = JavaKeystore.Matches(bytes) || Pkcs12Keystore.Matches(bytes);
        _entries = IsKeystore ? ReadKeystore(bytes) : ReadPem(TextFiles.Decode(bytes));
    }

    /// <summary>Whether the file is PKCS #12, JKS or JCEKS.</summary>
    public bool IsKeystore { get; }

    /// <summary>All certificates in the file.</summary>
    public X509Certificate2Collection Certificates => _entries.Certificates;

    /// <summary>
    /// Returns the certificates to trust: all of a PEM file, but of a keystore only the trusted entries and each key's
    /// own certificate. As in Java, the CAs in a key's chain do not count.
    /// </summary>
    public X509Certificate2Collection Trusted() => _entries.Trusted.Count > 0 || Certificates.Count == 0
        ? _entries.Trusted
        : throw Error(
            "no certificate is marked as trusted, so Kafka would trust none either: add the CA with 'keytool "
            + "-importcert', or use a PEM file");

    /// <summary>Returns the first usable private key, and its certificate if the file has it; null for none.</summary>
    /// <param name="keyPassword">The key's password, if it differs from the file's.</param>
    public (AsymmetricAlgorithm Key, X509Certificate2? Certificate)? OpenKey(string? keyPassword)
    {
        TlsFileException? firstFailure = null;
        foreach (var stored in _entries.Keys)
        {
            try
            {
                var key = Open(stored, keyPassword);
                return (key, stored.Certificate ?? Certificates.FirstOrDefault(one => IsPair(one, key)));
            }
            catch (TlsFileException failure)
            {
                firstFailure ??= failure;
            }
        }

        return firstFailure is null ? null : throw firstFailure;
    }

    /// <summary>Whether a private key belongs to a certificate.</summary>
    public static bool IsPair(X509Certificate2 certificate, AsymmetricAlgorithm key) =>
        certificate.PublicKey.ExportSubjectPublicKeyInfo().AsSpan().SequenceEqual(key.ExportSubjectPublicKeyInfo());

    /// <summary>Prepares a certificate for handshakes, with its chain from this file.</summary>
    public SslStreamCertificateContext ContextOf(X509Certificate2 certificate, AsymmetricAlgorithm key)
    {
        try
        {
            var own = key is RSA rsa ? certificate.CopyWithPrivateKey(rsa) : certificate.CopyWithPrivateKey((ECDsa)key);
            return SslStreamCertificateContext.Create(TlsKeys.Usable(own), Certificates, offline: true);
        }
        catch (Exception failure) when (PasswordCiphers.IsBadData(failure) || failure is NotSupportedException)
        {
            throw Error($"the certificate cannot be used with its key ({failure.Message})", failure);
        }
    }

    private AsymmetricAlgorithm Open(StoredKey stored, string? keyPassword)
    {
        string?[] passwords = [keyPassword ?? _password, _password, _password ?? ""];
        try
        {
            return passwords.Distinct().Select(stored.Open).FirstOrDefault(static key => key is not null)
                ?? throw Error(stored switch
                {
                    { Label: not StoredKey.Encrypted } => "the key cannot be read: it is corrupt or incomplete",
                    { Bytes: [] } => "the key is password-protected, but not in PKCS #8 format: remove the password "
                        + "with 'openssl pkey -in FILE -out NEW-FILE'",
                    _ when keyPassword is not null => "the key's password is wrong: check ssl.key.password",
                    _ when _password is not null => "the key has a password of its own: set ssl.key.password",
                    _ => "the key is password-protected: set ssl.key.password, or remove the password of a PEM key "
                        + "with 'openssl pkey -in FILE -out NEW-FILE'",
                });
        }
        catch (NotSupportedException failure)
        {
            throw Error(failure.Message, failure);
        }
    }

    private KeyFileEntries ReadKeystore(byte[] bytes)
    {
        try
        {
            return JavaKeystore.Matches(bytes) ? JavaKeystore.Read(bytes, _password) : ReadPkcs12(bytes);
        }
        catch (NotSupportedException failure)
        {
            throw Error(failure.Message, failure);
        }
        catch (Exception failure) when (PasswordCiphers.IsBadData(failure))
        {
            // Without a password, a JKS file is not verified, and an intact PKCS #12 file fails only at its MAC.
            var reason = _password is not null ? "the file is corrupt, or its password is wrong"
                : failure is CryptographicException && Pkcs12Keystore.Matches(bytes) ? "its password is missing"
                : "the file is corrupt, or its password is missing";
            throw Error(
                $"{reason}: a truststore needs ssl.truststore.password, and a keystore needs ssl.keystore.password",
                failure);
        }
    }

    private KeyFileEntries ReadPkcs12(byte[] bytes)
    {
        try
        {
            return Pkcs12Keystore.Read(bytes, _password);
        }
        catch (Exception failure) when (_password is null && PasswordCiphers.IsBadData(failure))
        {
            // Tools disagree on whether a file without a password has an empty one.
            return Pkcs12Keystore.Read(bytes, "");
        }
    }

    private KeyFileEntries ReadPem(string text)
    {
        var entries = new KeyFileEntries();
        try
        {
            entries.Certificates.ImportFromPem(text);
        }
        catch (CryptographicException failure)
        {
            throw Error($"the certificate cannot be read ({failure.Message})", failure);
        }

        entries.Trusted.AddRange(entries.Certificates);
        for (var rest = text.AsSpan(); PemEncoding.TryFind(rest, out var block); rest = rest[block.Location.End..])
        {
            if (rest[block.Label].EndsWith(StoredKey.Plain))
            {
                var bytes = Convert.FromBase64String(rest[block.Base64Data].ToString());
                entries.Keys.Add(new StoredKey(rest[block.Label].ToString(), bytes, Certificate: null));
            }
        }

        // A malformed key, or one with OpenSSL's traditional encryption headers, is an error only if it is needed.
        if (entries.Keys.Count == 0 && text.Contains($"{StoredKey.Plain}-----", StringComparison.Ordinal))
        {
            var label = text.Contains("ENCRYPTED", StringComparison.Ordinal) ? StoredKey.Encrypted : StoredKey.Plain;
            entries.Keys.Add(new StoredKey(label, [], Certificate: null));
        }

        return entries;
    }

    private TlsFileException Error(string reason, Exception? cause = null) => new($"{_name}: {reason}", cause);
}
