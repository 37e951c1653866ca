using System.Security.Cryptography;
using System.Security.Cryptography.Pkcs;
using System.Security.Cryptography.X509Certificates;

namespace Tansu.Client;

/// <summary>
/// Reads the entries of a PKCS #12 file as Java does. <see cref="X509CertificateLoader"/> hides the attribute by which
/// Java marks a certificate as trusted, and fails if a key has its own password.
/// </summary>
internal sealed class Pkcs12Keystore
{
    private const string JavaTrustedUsage = "2.16.840.1.113894.746875.1.1";

    private readonly KeyFileEntries _entries = new();
    private readonly Dictionary<string, X509Certificate2> _certificatesByKeyId = [];
    private readonly List<(string? Id, StoredKey Key)> _keys = [];

    /// <summary>Whether a file is a sequence that starts with version 3, unlike a DER certificate or key.</summary>
    public static bool Matches(byte[] bytes)
    {
        if (bytes is not [0x30, var length, ..])
        {
            return false;
        }

        var headerBytes = 2 + Math.Max(0, length - 0x80);
        return headerBytes < bytes.Length && bytes.AsSpan(headerBytes) is [0x02, 1, 3, ..];
    }

    /// <summary>Reads the entries. As in Java, the MAC is checked only if there is a password.</summary>
    public static KeyFileEntries Read(byte[] bytes, string? password) => PasswordCiphers.Guarded(bytes, () =>
    {
        var file = Pkcs12Info.Decode(bytes, out _);
        if (password is not null && file.IntegrityMode == Pkcs12IntegrityMode.Password && !file.VerifyMac(password))
        {
            throw new CryptographicException("The MAC does not match.");
        }

        var reader = new Pkcs12Keystore();
        foreach (var part in file.AuthenticatedSafe)
        {
            reader.ReadPart(part, password);
        }

        reader.LinkKeys();
        return reader._entries;
    });

    private void ReadPart(Pkcs12SafeContents part, string? password)
    {
        if (part.ConfidentialityMode == Pkcs12ConfidentialityMode.Password)
        {
            part.Decrypt(password);
        }

        if (part.ConfidentialityMode != Pkcs12ConfidentialityMode.None)
        {
            throw new CryptographicException("A part is not protected by a password.");
        }

        foreach (var bag in part.GetBags())
        {
            ReadBag(bag);
        }
    }

    private void ReadBag(Pkcs12SafeBag bag)
    {
        var attributes = bag.Attributes.Cast<CryptographicAttributeObject>().ToArray();
        var keyId = attributes
            .SelectMany(static attribute => attribute.Values.OfType<Pkcs9LocalKeyId>())
            .Select(static id => Convert.ToHexString(id.KeyId.Span))
            .FirstOrDefault();
        if (bag is Pkcs12KeyBag or Pkcs12ShroudedKeyBag)
        {
            var label = bag is Pkcs12KeyBag ? StoredKey.Plain : StoredKey.Encrypted;
            _keys.Add((keyId, new StoredKey(label, bag.EncodedBagValue.ToArray(), Certificate: null)));
        }
        else if (bag is Pkcs12CertBag { IsX509Certificate: true } ofCertificate)
        {
            var certificate = ofCertificate.GetCertificate();
            _entries.Certificates.Add(certificate);
            if (Array.Exists(attributes, static attribute => attribute.Oid.Value == JavaTrustedUsage))
            {
                _entries.Trusted.Add(certificate);
            }
            else if (keyId is not null)
            {
                _certificatesByKeyId.TryAdd(keyId, certificate);
            }
        }
    }

    private void LinkKeys()
    {
        foreach (var (id, key) in _keys)
        {
            var certificate = id is null ? null : _certificatesByKeyId.GetValueOrDefault(id);

            // Released versions use the last of several keys, and an upgrade must not change a broker's certificate.
            _entries.Keys.Insert(0, key with { Certificate = certificate });

            // Java ignores unencrypted keys.
            if (certificate is not null && key.Label == StoredKey.Encrypted)
            {
                _entries.Trusted.Add(certificate);
            }
        }
    }
}
