using System.Text.Json;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Finds the columns that a table lacks for one JSON object. The columns are its only state.</summary>
/// <param name="root">The table's row.</param>
/// <param name="mayChange">Whether the type of a column can still change, by its id.</param>
internal sealed class Inference(JsonColumn root, Func<int, bool> mayChange)
{
    /// <summary>The most columns without parts, and the most fields of a struct.</summary>
    public const int MaxLeaves = 500, MaxFields = 100;

    /// <summary>A name with more digits is an id. A year in a name has four.</summary>
    private const int MaxDigits = 4;

    private readonly HashSet<int> _widened = [];
    private int _room = MaxLeaves - root.Slot.Leaves.Length;

    /// <summary>Returns the same columns if nothing is lacking. An array may need several calls.</summary>
    public TableColumns Grow(TableColumns columns, Dialect dialect, JsonItem row)
    {
        var lacking = Lacking(root, row, 0);
        columns = _widened.Count == 0 ? columns : new([.. columns.All.Select(Widened)], columns.LastId);
        return lacking is null ? columns : new Evolution(columns, dialect, lacking.Parts).Columns;
    }

    /// <summary>Whether a name looks like an id, a date, a path or an address.</summary>
    private static bool IsData(string name) => name.Length > ColumnNames.MaxLength || !name.Any(char.IsLetter)
        || name.Count(char.IsAsciiDigit) > MaxDigits || name.Contains('/') || name.LastIndexOf('@') > 0;

    private static bool HasReal(JsonItem value) => value.Kind == JsonValueKind.Array
        ? value.Parts.Any(HasReal)
        : value.Kind == JsonValueKind.Number ? !value.IsPlain : JsonReals.NonFiniteOf(value) is not null;

    /// <summary>The column without parts at the place where a type, or its innermost list, has doubles.</summary>
    private static Leaf? NumbersOf(Slot slot, DataType type) => type.Kind switch
    {
        DataKind.List when slot.Column.Kind == DataKind.List => NumbersOf(((Group)slot).Parts[0], type.Parts[0]),
        DataKind.Double => slot as Leaf,
        _ => null,
    };

    private Column Widened(Column column) => _widened.Contains(column.Id)
        ? column with { Kind = DataKind.Double }
        : column with { Parts = [.. column.Parts.Select(Widened)] };

    /// <summary>The type of a column with only the parts that it lacks for a fitting value; null for none.</summary>
    private DataType? Lacking(JsonColumn column, JsonItem value, int depth)
    {
        DataType[] parts = (column.Kind, value.Kind) switch
        {
            (DataKind.Struct, JsonValueKind.Object) => FieldsOf(column, value, depth + 1),
            (DataKind.List, JsonValueKind.Array) => [.. value.Parts
                .Select(element => Lacking(column.Parts[0], element, depth + 1)).OfType<DataType>().Take(1)],
            _ => [],
        };
        return parts is [] ? null : new(column.Origin.Field, column.Kind, parts);
    }

    private DataType[] FieldsOf(JsonColumn? known, JsonItem value, int depth)
    {
        var fields = new OrderedDictionary<string, DataType>();
        var places = known == root ? MaxLeaves : MaxFields - (known?.Parts.Length ?? 0);
        foreach (var member in value)
        {
            DataType? type = null;
            if (known?.Choose(member) is { } chosen)
            {
                type = Lacking(chosen, member, depth);
            }
            else if (known?.ColumnsOf(member) is [_, ..] unfit)
            {
                type = Wider(unfit, member, depth);
            }
            else if (places > 0 && _room > 0 && JsonColumn.NameOf(member) is var name && !IsData(name))
            {
                type = TypeOf(name, member, HasReal(member), depth);
                places -= type is null ? 0 : 1;
            }

            if (type is not null)
            {
                fields[type.Name] = type;
            }
        }

        return [.. fields.Values];
    }

    /// <summary>Makes room for a fraction in a field of longs. A stored column gets a further one.</summary>
    private DataType? Wider(JsonColumn[] unfit, JsonItem value, int depth)
    {
        var room = _room;
        var type = HasReal(value) ? TypeOf(unfit[0].Origin.Field, value, isReal: true, depth) : null;
        _room = room;
        if (type is null || unfit.Select(column => NumbersOf(column.Slot, type)).OfType<Leaf>().ToArray()
            is not [{ Column.Kind: DataKind.Long } longs])
        {
            return null;
        }

        if (_widened.Contains(longs.Column.Id) || (mayChange(longs.Column.Id)
            && !longs.Numbers.ContainsAnyExceptInRange(-JsonColumn.MaxExact, JsonColumn.MaxExact)))
        {
            _widened.Add(longs.Column.Id);
            return null;
        }

        // The commit usually joins both columns again, so the further one may exceed the limit.
        return type;
    }

    /// <summary>The type of a new column; null for a value that shows none, such as null or an empty array.</summary>
    private DataType? TypeOf(string name, JsonItem value, bool isReal, int depth)
    {
        return value.Kind switch
        {
            // Pandas writes NaN for a missing value of any type.
            JsonValueKind.String when JsonReals.NonFiniteOf(value) is { } real =>
                double.IsNaN(real) ? null : Scalar(DataKind.Double),
            JsonValueKind.Null => null,
            JsonValueKind.True or JsonValueKind.False => Scalar(DataKind.Boolean),
            JsonValueKind.Number => Scalar(isReal ? DataKind.Double : DataKind.Long),
            JsonValueKind.String =>
                Scalar(PlainJson.InstantOf(PlainJson.TextOf(value)) is null ? DataKind.Text : DataKind.Timestamp),
            _ when depth >= DatumWalker.MaxDepth => Scalar(DataKind.Text, isJson: true),
            JsonValueKind.Array => value.Parts.Select(one => TypeOf(name, one, isReal, depth + 1))
                .FirstOrDefault(type => type is not null) is var element && element is { IsJson: false }
                    ? new(name, DataKind.List, element)
                    : element,
            _ when value.Count is var count && (count > MaxFields
                || 2 * value.Parts.Select(JsonColumn.NameOf).Count(IsData) > count) =>
                Scalar(DataKind.Text, isJson: true),
            _ => FieldsOf(null, value, depth + 1) is [_, ..] fields ? new(name, DataKind.Struct, fields) : null,
        };

        DataType Scalar(DataKind kind, bool isJson = false)
        {
            _room--;
            return new(name, kind) { IsJson = isJson };
        }
    }
}
