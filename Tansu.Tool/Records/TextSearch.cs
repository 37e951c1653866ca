using System.Buffers;
using System.Globalization;
using System.Text;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>Finds a text in records, even where the producer has written it with JSON's escapes.</summary>
internal sealed class TextSearch(string text, bool ignoresCase)
{
    private readonly byte[] _bytes = Encoding.UTF8.GetBytes(text);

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
            var character = json[at];
            if (json[at..] is ['\\', 'u', _, _, _, _, ..]
                && ushort.TryParse(json.Slice(at + 2, 4), NumberStyles.AllowHexSpecifier, null, out var code))
            {
                character = (char)code;
                at += 5;
            }
            else if (json[at..] is ['\\', var next, ..] && "\"\\/bfnrt".AsSpan().IndexOf(next) is >= 0 and var index)
            {
                character = "\"\\/\b\f\n\r\t"[index];
                at++;
            }

            json[length++] = character;
        }

        return json[..length];
    }

    private bool Matches(ReadOnlyMemory<byte>? field)
    {
        var bytes = field.GetValueOrDefault().Span;
        if (bytes.IndexOf(_bytes) >= 0)
        {
            return true;
        }

        var hasEscapes = bytes.Contains((byte)'\\');
        if (!ignoresCase && !hasEscapes)
        {
            return false;
        }

        var comparison = ignoresCase ? StringComparison.OrdinalIgnoreCase : StringComparison.Ordinal;
        var rented = ArrayPool<char>.Shared.Rent(bytes.Length);
        var decoded = rented.AsSpan(0, Encoding.UTF8.GetChars(bytes, rented));
        var matches = decoded.Contains(text, comparison)
            || (hasEscapes && Unescape(decoded).Contains(text, comparison));
        ArrayPool<char>.Shared.Return(rented);
        return matches;
    }
}
