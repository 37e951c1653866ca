using System.Text;

namespace Tansu.Codec.Text;

/// <summary>Reads the text files of users. They are UTF-8, unless a byte-order mark specifies otherwise.</summary>
public static class TextFiles
{
    /// <summary>The words for a text that is not <see cref="IsExact"/>, to follow its name.</summary>
    public const string Inexact =
        "is neither UTF-8 nor UTF-16 with a byte-order mark (it may be Windows-1252 or Latin-1): save it as UTF-8";

    /// <summary>Decodes as <see cref="File.ReadAllText(string)"/> does: invalid bytes become U+FFFD.</summary>
    public static string Decode(byte[] bytes)
    {
        using var reader = new StreamReader(new MemoryStream(bytes));
        return reader.ReadToEnd();
    }

    /// <summary>
    /// Whether all bytes of a decoded text were understood. The bytes of a code page do not tell which one it is, and a
    /// wrong guess would be another password or name.
    /// </summary>
    public static bool IsExact(string text) => !text.AsSpan().ContainsAny('\uFFFD', '\0');

    /// <summary>Returns the text.</summary>
    /// <exception cref="FormatException">The text is not <see cref="IsExact"/>.</exception>
    public static string Exact(string text) => IsExact(text) ? text : throw new FormatException($"the text {Inexact}");

    /// <summary>Returns the encoding of a byte-order mark, which throws for invalid bytes; null for no mark.</summary>
    public static Encoding? MarkedEncoding(ReadOnlySpan<byte> start)
    {
        using var reader = new StreamReader(
            new MemoryStream(start[..Math.Min(start.Length, sizeof(int))].ToArray()), Encoding.Latin1);
        reader.Peek();
        return reader.CurrentEncoding is { Preamble.IsEmpty: false, CodePage: var codePage }
            ? Encoding.GetEncoding(codePage, EncoderFallback.ExceptionFallback, DecoderFallback.ExceptionFallback)
            : null;
    }

    /// <summary>Decodes the first line, and does not wait for further ones.</summary>
    /// <exception cref="IOException">The line is too long.</exception>
    public static string FirstLine(Stream input)
    {
        const int maxCharacters = 65_536;
        using var reader = new StreamReader(input, leaveOpen: true);
        var line = new StringBuilder();
        while (line.Length < maxCharacters && reader.Read() is not (-1 or '\r' or '\n') and var letter)
        {
            line.Append((char)letter);
        }

        return line.Length < maxCharacters ? line.ToString() : throw new IOException("its first line exceeds 64 KiB");
    }
}
