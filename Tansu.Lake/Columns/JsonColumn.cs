using System.Buffers.Text;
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

    /// <summary>A long has every whole number with this many digits.</summary>
    private const int SafeDigits = 18;

    private readonly Dictionary<string, Field> _byField;
    private MemberPlace _previous = new(-1);

    public JsonColumn(Slot slot, int position = 0)
    {
        (Slot, Position, Kind, Origin) = (slot, position, slot.Column.Kind, ColumnNames.OriginOf(slot.Column));
        Parts = slot is Group group ? [.. group.Parts.Select((part, index) => new JsonColumn(part, index))] : [];
        Found = new JsonItem[Parts.Length];
        _byField = Parts.Where(part => slot.Parent is not null || !ColumnNames.IsReserved(part.Slot.Column.Name))
            .GroupBy(part => part.Origin.Field).Where(same => same.Key.Length <= ColumnNames.MaxLength)
            .ToDictionary(same => same.Key, same => new Field([.. same]));
    }

    public Slot Slot { get; }

    /// <summary>The position among the column's siblings.</summary>
    public int Position { get; }

    public DataKind Kind { get; }

    public Origin Origin { get; }

    public JsonColumn[] Parts { get; }

    /// <summary>The value of each part in the object that is being written.</summary>
    public JsonItem[] Found { get; }

    public static string NameOf(JsonItem member) => Encoding.UTF8.GetString(PlainJson.TextOf(member.Name));

    /// <summary>A number such as 10 or 10.0 as a long; null for any other.</summary>
    public static long? WholeOf(JsonItem number) =>
        Utf8Parser.TryParse(number.Raw, out long whole, out var length)
        && (number.IsPlain || !number.Raw[length..].ContainsAnyExcept(".0"u8))
            ? whole
            : null;

    /// <summary>The columns of a field of this struct, the oldest first.</summary>
    public JsonColumn[] ColumnsOf(JsonItem member)
    {
        if (_previous.FindNext(_byField, member.Name.Content) is Field field)
        {
            _previous = field;
            return field.Columns;
        }

        // A column has U+FFFD in place of half a surrogate pair.
        return member.Name.IsPlain ? [] : _byField.GetValueOrDefault(NameOf(member))?.Columns ?? [];
    }

    /// <summary>The oldest column of a field that its value fits; null if there is none.</summary>
    public JsonColumn? Choose(JsonItem member)
    {
        foreach (var column in ColumnsOf(member))
        {
            if (column.Fits(member))
            {
                return column;
            }
        }

        return null;
    }

    // Every object fits a struct, as each of its fields is judged alone.
    private bool Fits(JsonItem value) => (Kind, value.Kind) switch
    {
        (_, JsonValueKind.Null) or (DataKind.Struct, JsonValueKind.Object) => true,
        (DataKind.Boolean, JsonValueKind.True or JsonValueKind.False) => true,
        (DataKind.Text, JsonValueKind.String) when value.IsPlain => true,
        (DataKind.Long, JsonValueKind.Number) when value.IsPlain && value.Raw.Length <= SafeDigits => true,
        (DataKind.List, JsonValueKind.Array) => Parts[0].FitsAll(value),
        _ => FitsParsed(value),
    };

    private bool FitsAll(JsonItem elements)
    {
        foreach (var element in elements)
        {
            if (!Fits(element))
            {
                return false;
            }
        }

        return true;
    }

    private bool FitsParsed(JsonItem value) => (Kind, value.Kind) switch
    {
        (DataKind.Text, var kind) =>
            Origin.IsJson || (kind == JsonValueKind.String && JsonReals.NonFiniteOf(value) is null),
        (DataKind.Int, JsonValueKind.Number) => WholeOf(value) is >= int.MinValue and <= int.MaxValue,
        (DataKind.Long, JsonValueKind.Number) => WholeOf(value) is not null,
        (DataKind.Double, JsonValueKind.Number) =>
            value.IsPlain ? WholeOf(value) is >= -MaxExact and <= MaxExact : double.IsFinite(value.GetDouble()),
        (DataKind.Double, JsonValueKind.String) => JsonReals.NonFiniteOf(value) is not null,
        (DataKind.Timestamp, JsonValueKind.String) => PlainJson.InstantOf(PlainJson.TextOf(value)) is not null,
        _ => false,
    };

    private sealed class Field(JsonColumn[] columns) : MemberPlace(columns[0].Position)
    {
        public JsonColumn[] Columns => columns;
    }
}
