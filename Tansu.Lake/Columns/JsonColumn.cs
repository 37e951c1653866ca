using System.Buffers.Text;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>A column as JSON without a schema meets it: the values that fit, and the columns of each field.</summary>
internal sealed class JsonColumn
{
    /// <summary>A double has every whole number up to this one.</summary>
    public const long MaxExact = 1L << 53;

    private readonly Dictionary<string, JsonColumn[]>.AlternateLookup<ReadOnlySpan<char>> _byField;

    public JsonColumn(Slot slot, int position = 0)
    {
        (Slot, Position, Kind, Origin) = (slot, position, slot.Column.Kind, ColumnNames.OriginOf(slot.Column));
        Parts = slot is Group group ? [.. group.Parts.Select((part, index) => new JsonColumn(part, index))] : [];
        Found = new JsonElement[Parts.Length];
        _byField = Parts.Where(part => slot.Parent is not null || !ColumnNames.IsReserved(part.Slot.Column.Name))
            .GroupBy(part => part.Origin.Field).ToDictionary(same => same.Key, same => same.ToArray())
            .GetAlternateLookup<ReadOnlySpan<char>>();
    }

    public Slot Slot { get; }

    /// <summary>The position among the column's siblings.</summary>
    public int Position { get; }

    public DataKind Kind { get; }

    public Origin Origin { get; }

    public JsonColumn[] Parts { get; }

    /// <summary>The value of each part in the object that is being written.</summary>
    public JsonElement[] Found { get; }

    public static string NameOf(JsonProperty member) => Encoding.UTF8.GetString(BytesOf(member));

    /// <summary>Whether a number is written with a point or an exponent.</summary>
    public static bool IsReal(JsonElement number) => JsonMarshal.GetRawUtf8Value(number).ContainsAny(".eE"u8);

    /// <summary>A number such as 10 or 10.0 as a long; null for any other.</summary>
    public static long? WholeOf(JsonElement number) =>
        Utf8Parser.TryParse(JsonMarshal.GetRawUtf8Value(number), out long whole, out var length)
        && !JsonMarshal.GetRawUtf8Value(number)[length..].ContainsAnyExcept(".0"u8)
            ? whole
            : null;

    /// <summary>The columns of a field of this struct, the oldest first.</summary>
    public JsonColumn[] ColumnsOf(JsonProperty member)
    {
        Span<char> name = stackalloc char[ColumnNames.MaxLength];
        return Encoding.UTF8.TryGetChars(BytesOf(member), name, out var length)
            && _byField.TryGetValue(name[..length], out var columns) ? columns : [];
    }

    /// <summary>The oldest column of a field that its value fits; null if there is none.</summary>
    public JsonColumn? Choose(JsonProperty member)
    {
        foreach (var column in ColumnsOf(member))
        {
            if (column.Fits(member.Value))
            {
                return column;
            }
        }

        return null;
    }

    private static ReadOnlySpan<byte> BytesOf(JsonProperty member) =>
        PlainJson.Unescape(JsonMarshal.GetRawUtf8PropertyName(member));

    // Every object fits a struct, as each of its fields is judged alone.
    private bool Fits(JsonElement value) => (Kind, value.ValueKind) switch
    {
        (_, JsonValueKind.Null) or (DataKind.Struct, JsonValueKind.Object) => true,
        (DataKind.Boolean, JsonValueKind.True or JsonValueKind.False) => true,
        (DataKind.Text, var kind) =>
            Origin.IsJson || (kind == JsonValueKind.String && JsonReals.NonFiniteOf(value) is null),
        (DataKind.Int, JsonValueKind.Number) => WholeOf(value) is >= int.MinValue and <= int.MaxValue,
        (DataKind.Long, JsonValueKind.Number) => WholeOf(value) is not null,
        (DataKind.Double, JsonValueKind.Number) => IsReal(value)
            ? value.TryGetDouble(out var real) && double.IsFinite(real)
            : WholeOf(value) is >= -MaxExact and <= MaxExact,
        (DataKind.Double, JsonValueKind.String) => JsonReals.NonFiniteOf(value) is not null,
        (DataKind.Timestamp, JsonValueKind.String) => PlainJson.InstantOf(PlainJson.TextOf(value)) is not null,
        (DataKind.List, JsonValueKind.Array) => value.EnumerateArray().All(Parts[0].Fits),
        _ => false,
    };
}
