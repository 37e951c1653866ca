using System.Buffers;
using System.Globalization;
using System.Numerics;
using System.Runtime.Intrinsics;
using System.Text;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>Finds a text in records, even where the producer has written it with JSON's escapes.</summary>
internal sealed class TextSearch(string text, bool ignoresCase)
{
    private readonly byte[] _bytes = Encoding.UTF8.GetBytes(text);

    /// <summary>The text's longest run of ASCII, which no other characters equal in any case.</summary>
    private readonly byte[] _ascii = LongestAsciiOf(text);

    private StringComparison Comparison => ignoresCase ? StringComparison.OrdinalIgnoreCase : StringComparison.Ordinal;

    /// <summary>Whether the key, the value or a header contains the text.</summary>
    public bool Matches(in Record record)
    {
        var matches = Matches(record.Key) || Matches(record.Value);
        for (var headers = record.Headers.GetEnumerator(); !matches && headers.MoveNext();)
        {
            matches = Matches(headers.Current.Key) || Matches(DeadLetterHeaders.Readable(headers.Current));
        }

        return matches;
    }

    /// <summary>Replaces JSON's escapes in place, since no escape is shorter than its character.</summary>
    public static Span<char> Unescape(Span<char> json)
    {
        var length = 0;
        for (var at = 0; at < json.Length; at++)
        {
            json[length++] = json[at] == '\\' ? Escaped(json, ref at) : json[at];
        }

        return json[..length];
    }

    // Reads the escape at a backslash, and moves to its last character. An invalid escape stands for itself.
    private static char Escaped(ReadOnlySpan<char> json, ref int at)
    {
        if (json[at..] is [_, 'u', _, _, _, _, ..]
            && ushort.TryParse(json.Slice(at + 2, 4), NumberStyles.AllowHexSpecifier, null, out var code))
        {
            at += 5;
            return (char)code;
        }

        if (json[at..] is [_, var next, ..] && "\"\\/bfnrt".AsSpan().IndexOf(next) is >= 0 and var index)
        {
            at++;
            return "\"\\/\b\f\n\r\t"[index];
        }

        return '\\';
    }

    private static byte[] LongestAsciiOf(string text)
    {
        var bytes = Encoding.UTF8.GetBytes(text);
        var longest = 0..0;
        for (int start = 0, at = 0; at < bytes.Length; at++)
        {
            start = bytes[at] < 0x80 ? start : at + 1;
            longest = at + 1 - start > longest.End.Value - longest.Start.Value ? start..(at + 1) : longest;
        }

        return bytes[longest];
    }

    // Compares the first and last byte at 16 positions at once, without the bit that tells the case of a letter.
    private static bool ContainsInAnyCase(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> ascii)
    {
        const byte CaseBit = 0x20;
        var positions = bytes.Length - ascii.Length + 1;
        if (positions < Vector128<byte>.Count)
        {
            for (var at = 0; at < positions; at++)
            {
                if ((bytes[at] | CaseBit) == (ascii[0] | CaseBit)
                    && Ascii.EqualsIgnoreCase(bytes.Slice(at, ascii.Length), ascii))
                {
                    return true;
                }
            }

            return false;
        }

        var caseBits = Vector128.Create(CaseBit);
        var first = Vector128.Create(ascii[0]) | caseBits;
        var last = Vector128.Create(ascii[^1]) | caseBits;
        var ends = bytes[(ascii.Length - 1)..];
        for (var next = 0; next < positions; next += Vector128<byte>.Count)
        {
            // The last block overlaps the one before it.
            var at = Math.Min(next, positions - Vector128<byte>.Count);
            var fits = Vector128.Equals(Vector128.Create(bytes[at..]) | caseBits, first)
                & Vector128.Equals(Vector128.Create(ends[at..]) | caseBits, last);
            for (var bits = fits.ExtractMostSignificantBits(); bits != 0; bits &= bits - 1)
            {
                var start = at + BitOperations.TrailingZeroCount(bits);
                if (Ascii.EqualsIgnoreCase(bytes.Slice(start, ascii.Length), ascii))
                {
                    return true;
                }
            }
        }

        return false;
    }

    private bool Matches(ReadOnlyMemory<byte>? field)
    {
        var bytes = field.GetValueOrDefault().Span;
        var isAscii = _ascii.Length == _bytes.Length;
        if (_bytes.Length == 0
            || (ignoresCase && isAscii ? ContainsInAnyCase(bytes, _ascii) : bytes.IndexOf(_bytes) >= 0))
        {
            return true;
        }

        var firstEscape = bytes.IndexOf((byte)'\\');
        var mayMatch = isAscii ? firstEscape >= 0 && HasEscapeOfText(bytes[firstEscape..])
            : firstEscape >= 0 ? MayHaveAscii(bytes) || HasEscapeOfText(bytes[firstEscape..])
            : ignoresCase && MayHaveAscii(bytes) && !Ascii.IsValid(bytes);
        return mayMatch && MatchesDecoded(bytes, hasEscapes: firstEscape >= 0);
    }

    private bool MayHaveAscii(ReadOnlySpan<byte> bytes) => _ascii.Length == 0 || ContainsInAnyCase(bytes, _ascii);

    // Unescaping only helps if an escape stands for a character of the text's ASCII.
    private bool HasEscapeOfText(ReadOnlySpan<byte> bytes)
    {
        Span<char> escape = stackalloc char[6];
        while (bytes.IndexOf((byte)'\\') is >= 0 and var start)
        {
            var length = Encoding.Latin1.GetChars(bytes[start..Math.Min(bytes.Length, start + escape.Length)], escape);
            var end = 0;
            if (Escaped(escape[..length], ref end) is < '\x80' and var meant
                && _ascii.AsSpan().ContainsAny((byte)char.ToLowerInvariant(meant), (byte)char.ToUpperInvariant(meant)))
            {
                return true;
            }

            bytes = bytes[(start + end + 1)..];
        }

        return false;
    }

    private bool MatchesDecoded(ReadOnlySpan<byte> bytes, bool hasEscapes)
    {
        var rented = ArrayPool<char>.Shared.Rent(bytes.Length);
        var decoded = rented.AsSpan(0, Encoding.UTF8.GetChars(bytes, rented));
        var matches = decoded.Contains(text, Comparison)
            || (hasEscapes && Unescape(decoded).Contains(text, Comparison));
        ArrayPool<char>.Shared.Return(rented);
        return matches;
    }
}
