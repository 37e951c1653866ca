using System.Security.Cryptography;

namespace Tansu.Codec.Platform;

/// <summary>The OpenSSL library. The native binary links it statically, so system updates do not replace it.</summary>
public static class OpenSsl
{
    /// <summary>The version, such as <c>3.0.17</c>; null on systems where .NET uses another TLS library.</summary>
    public static string? Version => OperatingSystem.IsLinux() ? Format(SafeEvpPKeyHandle.OpenSslVersion) : null;

    // The hexadecimal digits are MNN00PP0 since OpenSSL 3, and were MNNFFPPS before.
    private static string Format(long number) =>
        $"{number >> 28}.{(number >> 20) & 0xFF}.{(number >> (number >> 28 >= 3 ? 4 : 12)) & 0xFF}";
}
