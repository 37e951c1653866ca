using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Text;

#pragma warning disable CA5350, CA5351 // Existing files determine the algorithms, and are only read.

namespace Tansu.Client;

/// <summary>Decrypts the keys of JKS and JCEKS files, whose schemes only Java has.</summary>
internal static class JavaCiphers
{
    /// <summary>Decrypts an EncryptedPrivateKeyInfo; null if it has another scheme.</summary>
    public static byte[]? TryDecryptKey(byte[] encrypted, string password)
    {
        var info = new AsnReader(encrypted, AsnEncodingRules.BER).ReadSequence();
        var algorithm = info.ReadSequence();
        return algorithm.ReadObjectIdentifier() switch
        {
            "1.3.6.1.4.1.42.2.17.1.1" => DecryptJks(info.ReadOctetString(), password),
            "1.3.6.1.4.1.42.2.19.1" => DecryptJceks(info.ReadOctetString(), algorithm.ReadSequence(), password),
            _ => null,
        };
    }

    /// <summary>JKS stores a salt, the key XORed with a chain of SHA-1 digests, and a digest of the key.</summary>
    private static byte[] DecryptJks(byte[] stored, string password)
    {
        const int DigestBytes = SHA1.HashSizeInBytes;
        var secret = Encoding.BigEndianUnicode.GetBytes(password);
        var digest = stored[..DigestBytes];
        var key = stored[DigestBytes..^DigestBytes];
        for (var index = 0; index < key.Length; index++)
        {
            digest = index % DigestBytes == 0 ? SHA1.HashData([.. secret, .. digest]) : digest;
            key[index] ^= digest[index % DigestBytes];
        }

        return stored.AsSpan().EndsWith(SHA1.HashData([.. secret, .. key]))
            ? key
            : throw new CryptographicException("Wrong password.");
    }

    /// <summary>JCEKS uses PBEWithMD5AndTripleDES, which hashes each half of the salt separately.</summary>
    private static byte[] DecryptJceks(byte[] stored, AsnReader parameters, string password)
    {
        var secret = Encoding.UTF8.GetBytes(password);
        var salt = parameters.ReadOctetString();
        var (first, second) = (salt[..4], salt[4..]);
        if (!parameters.TryReadInt32(out var iterations))
        {
            throw new CryptographicException("The number of iterations is corrupt.");
        }

        for (var round = 0; round < iterations; round++)
        {
            first = MD5.HashData([.. first, .. secret]);
            second = MD5.HashData([.. second, .. secret]);
        }

        using var cipher = TripleDES.Create();
        cipher.Key = [.. first, .. second[..8]];
        return cipher.DecryptCbc(stored, iv: second.AsSpan(8));
    }
}
