using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using System.Text.Unicode;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>The ways to read the bytes of a key or value.</summary>
internal enum FieldFormat
{
    /// <summary>The stored bytes.</summary>
    Raw,

    /// <summary>JSON if the field has a schema, and otherwise the stored bytes.</summary>
    Auto,

    /// <summary>JSON by the field's schema.</summary>
    Schema,

    /// <summary>UTF-8, with U+FFFD for bytes that are no text.</summary>
    Text,

    /// <summary>A signed integer of 1, 2, 4 or 8 bytes, big-endian as Kafka's serializers write it.</summary>
    Integer,

    /// <summary>A UUID of 16 bytes, or as the text that Kafka's serializer writes.</summary>
    Uuid,

    /// <summary>Two hexadecimal digits for each byte.</summary>
    Hex,

    /// <summary>Base64.</summary>
    Base64,
}

/// <summary>Turns keys and values into text. The broker does that, so that a search finds what a page shows.</summary>
internal static class FieldFormats
{
    private const int UuidBytes = 16;

    /// <summary>Reads the format that a parameter names. Without it, other parameters choose.</summary>
    public static FieldFormat Parse(HttpRequest request, string parameter) => request.Parameter(parameter) switch
    {
        null => request.Parameter("decode") == "true" || ScanFields.AreAskedBy(request)
            ? FieldFormat.Auto
            : FieldFormat.Raw,
        "json" => FieldFormat.Raw,
        "schema" => FieldFormat.Schema,
        "text" => FieldFormat.Text,
        "integer" => FieldFormat.Integer,
        "uuid" => FieldFormat.Uuid,
        "hex" => FieldFormat.Hex,
        "base64" => FieldFormat.Base64,
        _ => throw new FormatException($"{parameter} must be text, json, integer, uuid, hex, base64 or schema"),
    };

    /// <summary>Converts a field. A field that does not fit its format stays as it is, with the reason.</summary>
    /// <param name="format">The format.</param>
    /// <param name="field">The field, which is decoded already if it has a schema that counts.</param>
    /// <param name="maxBytes">The most memory for the text. Only the beginning of a longer field is converted.</param>
    public static ShownField Apply(FieldFormat format, ShownField field, int maxBytes)
    {
        if (field.Bytes is not { Span: var bytes } || format is FieldFormat.Raw or FieldFormat.Auto)
        {
            return field;
        }

        // A byte becomes two characters of two bytes each, and these become UTF-8.
        var beginning = bytes[..Math.Min(bytes.Length, maxBytes / 6)];
        return format switch
        {
            FieldFormat.Text => Utf8.IsValid(bytes) ? field : Of(Encoding.UTF8.GetString(beginning)),
            FieldFormat.Hex => Of(Convert.ToHexStringLower(beginning)),
            FieldFormat.Base64 => Of(Convert.ToBase64String(beginning)),
            FieldFormat.Integer => IntegerOf(bytes) is { } number
                ? Of(number.ToString(CultureInfo.InvariantCulture))
                : field with { Problem = $"an integer has 1, 2, 4 or 8 bytes, not {bytes.Length}" },
            FieldFormat.Uuid when bytes.Length == UuidBytes => Of(new Guid(bytes, bigEndian: true).ToString()),
            FieldFormat.Uuid => Guid.TryParse(bytes, out _)
                ? field
                : field with { Problem = $"a UUID has 16 bytes, not {bytes.Length}" },
            _ => field is { SchemaId: null, Problem: null }
                ? field with { Problem = "it does not refer to a schema that you are authorized to read" }
                : field,
        };
    }

    private static ShownField Of(string text) => new(Encoding.UTF8.GetBytes(text));

    private static long? IntegerOf(ReadOnlySpan<byte> bytes) => bytes.Length switch
    {
        sizeof(sbyte) => (sbyte)bytes[0],
        sizeof(short) => BinaryPrimitives.ReadInt16BigEndian(bytes),
        sizeof(int) => BinaryPrimitives.ReadInt32BigEndian(bytes),
        sizeof(long) => BinaryPrimitives.ReadInt64BigEndian(bytes),
        _ => null,
    };
}
