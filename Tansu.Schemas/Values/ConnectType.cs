using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;

namespace Tansu.Schemas.Values;

/// <summary>The notes that a converter of Kafka Connect has left on a type.</summary>
/// <param name="Name">The logical type, such as <c>io.debezium.time.Date</c>; empty for none.</param>
/// <param name="IsBytes">Whether the values are bytes, which JSON has in base64.</param>
/// <param name="Scale">The digits of a decimal after its point.</param>
internal sealed record ConnectType(string Name, bool IsBytes, int Scale)
{
    /// <summary>The digits of the source's decimal column; 0 if unknown.</summary>
    public int Precision { get; init; }

    /// <summary>Whether the values are integers of 16 bits.</summary>
    public bool IsShort { get; init; }

    /// <summary>The source's name of an array type, if Debezium propagates it; else empty.</summary>
    public string ArrayType { get; init; } = "";

    public bool IsDecimal => Name == "org.apache.kafka.connect.data.Decimal";

    /// <summary>Reads the notes in the definition of a type; null if it has none.</summary>
    /// <param name="type">The definition.</param>
    /// <param name="nameKey">The property that names the logical type.</param>
    /// <param name="prefix">The start of the names of the properties <c>type</c> and <c>parameters</c>.</param>
    public static ConnectType? Of(JsonElement type, string nameKey, string prefix = "connect.")
    {
        var (name, literal) = (WordOf(type, nameKey), WordOf(type, prefix + "type"));
        var parameters = MemberOf(type, prefix + "parameters");
        var arrayType = WordOf(type, "type") == "array" ? WordOf(parameters, "__debezium.source.column.type") : "";
        return literal is "bytes" or "int16" || arrayType.Length > 0
            || name.StartsWith("io.debezium.", StringComparison.Ordinal)
            || name.StartsWith("org.apache.kafka.connect.", StringComparison.Ordinal)
            ? new(name, literal == "bytes", NumberOf("scale"))
            {
                Precision = NumberOf("connect.decimal.precision"),
                IsShort = literal == "int16",
                ArrayType = arrayType,
            }
            : null;

        int NumberOf(string key) =>
            int.TryParse(WordOf(parameters, key), CultureInfo.InvariantCulture, out var number) ? number : 0;
    }

    /// <summary>A property of any value; undefined if it has none. Half a surrogate pair does not throw.</summary>
    public static JsonElement MemberOf(JsonElement value, string name) => value.ValueKind == JsonValueKind.Object
        ? value.EnumerateObject().Where(member => Ascii.Equals(JsonMarshal.GetRawUtf8PropertyName(member), name))
            .Select(member => member.Value).LastOrDefault()
        : default;

    /// <summary>A property that is a word or a number, as it is written; else empty.</summary>
    public static string WordOf(JsonElement value, string name) =>
        MemberOf(value, name) is { ValueKind: JsonValueKind.String or JsonValueKind.Number } word
            ? word.GetRawText().Trim('"')
            : "";
}
