using System.Text;

namespace Tansu.Codec.Text;

/// <summary>Reads the text files of users in all forms in which editors and shells save them.</summary>
public static class TextFiles
{
    /// <summary>The words for a text that is not <see cref="IsExact"/>, to follow its name.</summary>
    public const string Inexact = "is neither UTF-8 nor UTF-16 (it may be Windows-1252 or Latin-1): save it as UTF-8";

    /// <summary>
    /// Decodes UTF-8, UTF-16 or UTF-32, and leaves the byte-order mark out. Bytes of another encoding become U+FFFD.
    /// </summary>
    public static string Decode(byte[] bytes) =>
        (WideText.EncodingOf(bytes) ?? Encoding.UTF8).GetString(bytes).TrimStart('\uFEFF');

    /// <summary>
    /// Whether all bytes of a decoded text were understood. The bytes of a code page do not tell which one it is, and a
    /// wrong guess would be another password or name.
    /// </summary>
    public static bool IsExact(string text) => !text.AsSpan().ContainsAny('\uFFFD', '\0');

    /// <summary>Decodes the first line, and does not wait for further ones.</summary>
    /// <exception cref="IOException">The line is longer than 64 KiB.</exception>
    public static string FirstLine(Stream input)
    {
        var bytes = new byte[64 * 1024];
        for (var filled = 0; filled < bytes.Length;)
        {
            var count = input.Read(bytes, filled, bytes.Length - filled);
            filled += count;
            var text = Decode(bytes[..filled]);
            var lineEnd = text.AsSpan().IndexOfAny('\r', '\n');
            if (lineEnd >= 0 || count == 0)
            {
                return lineEnd < 0 ? text : text[..lineEnd];
            }
        }

        throw new IOException("its first line is longer than 64 KiB");
    }
}
