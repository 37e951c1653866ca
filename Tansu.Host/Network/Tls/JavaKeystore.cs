using System.Buffers.Binary;
using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Tansu.Codec.Platform;

namespace Tansu.Host.Network;

/// <summary>Converts Kafka's keystores and truststores, in PKCS #12 or JKS format, to PEM in memory.</summary>
internal static class JavaKeystore
{
    private const int DigestBytes = 20;

    private static ReadOnlySpan<byte> JksVersion2 => [0xFE, 0xED, 0xFE, 0xED, 0, 0, 0, 2];

    /// <summary>Detects both formats by content, since keytool also writes PKCS #12 to files named .jks.</summary>
    public static bool IsKeystore(ReadOnlySpan<byte> bytes) =>
        bytes is [0x30, >= 0x80, ..] || bytes.StartsWith(JksVersion2);

    /// <summary>Returns the first private key and all certificates, starting with the key's own.</summary>
    /// <exception cref="TlsFileException">The file is corrupt, or none of the passwords opens it.</exception>
    public static string ToPem(string path, byte[] bytes, string[] passwords)
    {
        Exception? last = null;
        foreach (var password in passwords.Append(""))
        {
            try
            {
                var blocks =
                    bytes.AsSpan().StartsWith(JksVersion2) ? OfJks(bytes, password) : OfPkcs12(bytes, password);
                return string.Join('\n', blocks);
            }
            catch (Exception failure) when (failure
                is CryptographicException or AsnContentException or ArgumentException)
            {
                last = failure;
            }
            catch (NotSupportedException failure)
            {
                throw new TlsFileException($"{path}: the keystore {failure.Message}", failure);
            }
        }

        throw new TlsFileException($"{path}: the keystore is corrupt, or its password is wrong", last);
    }

    private static List<string> OfPkcs12(byte[] bytes, string password)
    {
        var all = TlsKeys.LoadPkcs12(bytes, password);
        var own = all.FirstOrDefault(static one => one.HasPrivateKey);
        using var key = (AsymmetricAlgorithm?)own?.GetRSAPrivateKey() ?? own?.GetECDsaPrivateKey();
        return
        [
            key?.ExportPkcs8PrivateKeyPem() ?? "",
            .. all.OrderBy(one => !ReferenceEquals(one, own)).Select(static one => one.ExportCertificatePem()),
        ];
    }

    /// <summary>Reads the entries. The file's trailing digest is optional for readers, and is not checked.</summary>
    private static List<string> OfJks(byte[] bytes, string password)
    {
        const int PrivateKeyEntry = 1;
        var position = JksVersion2.Length;
        var (own, others) = (new List<string>(), new List<string>());
        for (var entries = Int32(); entries > 0; entries--)
        {
            // An entry starts with its type, alias and creation time.
            var hasKey = Int32() == PrivateKeyEntry;
            SkipString();
            Take(sizeof(long));
            var key = hasKey ? Take(Int32()).ToArray() : [];
            var blocks = hasKey && own.Count == 0 ? own : others;
            if (blocks == own)
            {
                own.Add(PemEncoding.WriteString("PRIVATE KEY", Decrypt(key, password)));
            }

            for (var certificates = hasKey ? Int32() : 1; certificates > 0; certificates--)
            {
                SkipString();
                blocks.Add(PemEncoding.WriteString("CERTIFICATE", Take(Int32())));
            }
        }

        return [.. own, .. others];

        int Int32() => BinaryPrimitives.ReadInt32BigEndian(Take(sizeof(int)));

        void SkipString() => Take(BinaryPrimitives.ReadUInt16BigEndian(Take(sizeof(ushort))));

        ReadOnlySpan<byte> Take(int count)
        {
            var taken = bytes.AsSpan(position, count);
            position += count;
            return taken;
        }
    }

    /// <summary>JKS stores a salt, the key XORed with a chain of SHA-1 digests, and a digest of the key.</summary>
    private static byte[] Decrypt(byte[] encryptedKeyInfo, string password)
    {
        var info = new AsnReader(encryptedKeyInfo, AsnEncodingRules.BER).ReadSequence();
        info.ReadSequence();
        var stored = info.ReadOctetString();
        var (digest, key) = (stored[..DigestBytes], stored[DigestBytes..^DigestBytes]);
        for (var index = 0; index < key.Length; index++)
        {
            digest = index % DigestBytes == 0 ? Hash(digest) : digest;
            key[index] ^= digest[index % DigestBytes];
        }

        return stored.AsSpan().EndsWith(Hash(key)) ? key : throw new CryptographicException("Wrong password.");

        byte[] Hash(byte[] data) => CryptographicOperations.HashData(
            HashAlgorithmName.SHA1, (byte[])[.. Encoding.BigEndianUnicode.GetBytes(password), .. data]);
    }
}
