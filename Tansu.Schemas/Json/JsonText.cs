using System.Buffers;
using System.Buffers.Text;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>The forms in which <see cref="JsonText"/> writes a value. None has white space.</summary>
internal enum JsonForm
{
    /// <summary>Properties keep their order, and numbers their spelling.</summary>
    Compact,

    /// <summary>Properties are sorted by name.</summary>
    Sorted,

    /// <summary>Equal values have equal texts: properties are sorted, and 1.0 is 1.</summary>
    Comparable,
}

/// <summary>Reads and writes the text of JSON values. Half a surrogate pair is a character like any other.</summary>
internal static class JsonText
{
    private const int MaxQuotedLength = 80;

    /// <summary>Writes a value.</summary>
    public static string Of(JsonElement value, JsonForm form) => Append(new StringBuilder(), value, form).ToString();

    /// <inheritdoc cref="Of(JsonElement, JsonForm)"/>
    public static string Of(JsonItem value, JsonForm form)
    {
        if (value.Kind is JsonValueKind.Object or JsonValueKind.Array)
        {
            using var document = JsonDocument.Parse(value.Memory);
            return Of(document.RootElement, form);
        }

        return value.IsPlain && form != JsonForm.Comparable
            ? Encoding.UTF8.GetString(value.Raw)
            : AppendScalar(new(), value.Kind, value.Raw, form).ToString();
    }

    /// <summary>Shortens a text from a client for a message.</summary>
    public static string Short(ReadOnlySpan<char> text) => text.Length <= MaxQuotedLength
        ? text.ToString()
        : $"{text[..(char.IsLowSurrogate(text[MaxQuotedLength]) ? MaxQuotedLength - 1 : MaxQuotedLength)]}...";

    /// <summary>The bytes of a string between its quotes.</summary>
    public static ReadOnlySpan<byte> Raw(JsonElement text) => JsonMarshal.GetRawUtf8Value(text)[1..^1];

    /// <summary>Decodes the valid bytes of a string or name.</summary>
    public static string Decode(ReadOnlySpan<byte> raw) =>
        raw.Contains((byte)'\\') ? Decode(raw, new char[raw.Length]).ToString() : Encoding.UTF8.GetString(raw);

    /// <summary>Decodes the valid bytes of a string or name into a buffer that is as long as they are.</summary>
    public static ReadOnlySpan<char> Decode(ReadOnlySpan<byte> raw, Span<char> buffer)
    {
        var length = 0;
        for (int escape; (escape = raw.IndexOf((byte)'\\')) >= 0;)
        {
            length += Encoding.UTF8.GetChars(raw[..escape], buffer[length..]);
            var letter = (char)raw[escape + 1];
            buffer[length++] = letter switch
            {
                'u' => Utf8Parser.TryParse(raw.Slice(escape + 2, 4), out ushort code, out _, 'x') ? (char)code : letter,
                'b' => '\b',
                'f' => '\f',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                _ => letter,
            };
            raw = raw[(escape + (letter == 'u' ? 6 : 2))..];
        }

        return buffer[..(length + Encoding.UTF8.GetChars(raw, buffer[length..]))];
    }

    private static StringBuilder Append(StringBuilder text, JsonElement value, JsonForm form)
    {
        var separator = "";
        switch (value.ValueKind)
        {
            case JsonValueKind.Object:
                var members = value.EnumerateObject()
                    .Select(member => (Name: Decode(JsonMarshal.GetRawUtf8PropertyName(member)), member.Value));
                text.Append('{');
                foreach (var member in form == JsonForm.Compact ? members : members.OrderBy(member => member.Name, StringComparer.Ordinal))
                {
                    Append(Quote(text.Append(separator), member.Name).Append(':'), member.Value, form);
                    separator = ",";
                }

                return text.Append('}');
            case JsonValueKind.Array:
                text.Append('[');
                foreach (var item in value.EnumerateArray())
                {
                    Append(text.Append(separator), item, form);
                    separator = ",";
                }

                return text.Append(']');
            default:
                return AppendScalar(text, value.ValueKind, JsonMarshal.GetRawUtf8Value(value), form);
        }
    }

    private static StringBuilder AppendScalar(
        StringBuilder text, JsonValueKind kind, ReadOnlySpan<byte> raw, JsonForm form)
    {
        switch (kind)
        {
            case JsonValueKind.String:
                return Quote(text, Decode(raw[1..^1]));
            case JsonValueKind.Number when form == JsonForm.Comparable:
                var (sign, digits, exponent) = ExactNumber.Of(raw);
                text.Append(sign < 0 ? "-" : sign == 0 ? "0" : "").Append(digits);
                return exponent is >= 0 and < 8
                    ? text.Append('0', (int)exponent)
                    : text.Append(CultureInfo.InvariantCulture, $"e{exponent}");
            default:
                return text.Append(Encoding.UTF8.GetString(raw));
        }
    }

    /// <summary>A text as a JSON string.</summary>
    public static string Quote(string text) => Quote(new(), text).ToString();

    /// <summary>Appends a string with its quotes.</summary>
    public static StringBuilder Quote(StringBuilder text, ReadOnlySpan<char> rest)
    {
        text.Append('"');
        for (int length; !rest.IsEmpty; rest = rest[length..])
        {
            var isWhole = Rune.DecodeFromUtf16(rest, out _, out length) == OperationStatus.Done;
            if ("\"\\\b\f\n\r\t".IndexOf(rest[0], StringComparison.Ordinal) is >= 0 and var escape)
            {
                text.Append('\\').Append("\"\\bfnrt"[escape]);
            }
            else if (isWhole && rest[0] >= ' ')
            {
                text.Append(rest[..length]);
            }
            else
            {
                text.Append(CultureInfo.InvariantCulture, $"\\u{(int)rest[0]:X4}");
            }
        }

        return text.Append('"');
    }
}
