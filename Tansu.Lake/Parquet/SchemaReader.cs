using System.Text;
using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Parquet;

/// <summary>The way in which a file stores the values of a leaf.</summary>
/// <param name="Physical">The physical type.</param>
/// <param name="Length">The bytes of a value; 0 if they vary, or are a bit.</param>
/// <param name="Unit">The microseconds in a unit of a time; 0 for nanoseconds.</param>
/// <param name="IsReadable">False for a type that no table has, such as an unsigned number.</param>
internal sealed record Stored(Physical Physical, int Length, int Unit, bool IsReadable);

/// <summary>Reads a file's schema as columns, also with the older forms of lists and maps.</summary>
internal sealed class SchemaReader
{
    private const int MaxElements = 50_000, MaxDepth = 48;

    private readonly Queue<ThriftValue> _elements;

    public SchemaReader(ThriftValue schema)
    {
        _elements = new(schema.Elements().Take(MaxElements + 1));
        var root = _elements.Count <= MaxElements
            ? Next(0).Column
            : throw Format.Unsupported($"its schema has more than {MaxElements} elements");
        Columns = root.Kind == DataKind.Struct && _elements.Count == 0
            ? new(root.Parts)
            : throw Format.Damaged("its schema is not a tree");
    }

    public TableColumns Columns { get; }

    public List<Stored> Leaves { get; } = [];

    /// <summary>A repeated element outside of an annotated list is a required list of required elements.</summary>
    private static Column FieldOf(Element element) => element.IsRepeated
        ? new(element.Column.Id, element.Column.Name, DataKind.List, element.Column with { Id = 0, Name = "element" })
        {
            IsRequired = true,
        }
        : element.Column;

    private Element Next(int depth)
    {
        var fields = depth < MaxDepth && _elements.TryDequeue(out var next)
            ? next.Fields()
            : throw Format.Damaged("its schema is incomplete, or nested too deeply");
        var repetition = (Repetition?)fields[3].Optional;
        var name = Encoding.UTF8.GetString(fields[4].Binary.Span);
        var column = new Column(fields[9].Optional ?? 0, name, DataKind.Struct)
        {
            IsRequired = repetition != Repetition.Optional,
        };
        var (logical, details) = fields[10].Members().FirstOrDefault();
        var parts = new List<Element>();
        while (parts.Count < fields[5].Optional)
        {
            parts.Add(Next(depth + 1));
        }

        var converted = (Converted?)fields[6].Optional;
        column = parts switch
        {
            [] => LeafOf(column, fields, (Logical)logical, details?.Fields() ?? []),
            [{ IsRepeated: true, Column: var inner }]
                when converted == Converted.List || logical == (int)Logical.List =>
                column with
                {
                    Kind = DataKind.List,
                    Parts = inner is { Kind: DataKind.Struct, Parts.Count: 1, Name: not "array" }
                        && inner.Name != $"{column.Name}_tuple"
                        ? [inner.Parts[0] with { Name = "element" }]
                        : [inner with { Name = "element" }],
                },
            [{ IsRepeated: true, Column: { Kind: DataKind.Struct, Parts: [var key, var value] } }]
                when converted is Converted.Map or Converted.MapKeyValue || logical == (int)Logical.Map =>
                column with { Kind = DataKind.Map, Parts = [key with { Name = "key" }, value with { Name = "value" }] },
            _ when parts.DistinctBy(part => part.Column.Name).Count() < parts.Count =>
                throw Format.Unsupported("two of its columns have the same name"),
            _ => column with { Parts = parts.ConvertAll(FieldOf) },
        };
        return new(column, repetition == Repetition.Repeated);
    }

    private Column LeafOf(Column column, ThriftValue[] fields, Logical logical, ThriftValue[] details)
    {
        var (physical, converted) = ((Physical)fields[1].Int32, (Converted?)fields[6].Optional);
        var length = physical switch
        {
            Physical.Boolean or Physical.ByteArray => 0,
            Physical.Int32 or Physical.Float => 4,
            Physical.Int64 or Physical.Double => 8,
            Physical.Int96 => 12,
            Physical.FixedLength when fields[2].Int32 > 0 => fields[2].Int32,
            _ => throw Format.Damaged("a column has an unknown type"),
        };
        var isWhole = physical is Physical.Int32 or Physical.Int64;
        var (precision, scale) = logical == Logical.Decimal
            ? (details[2].Int32, details[1].Int32)
            : (fields[8].Optional ?? 0, fields[7].Optional ?? 0);
        var kind = (physical, logical, converted) switch
        {
            (Physical.Boolean, _, _) => DataKind.Boolean,
            (Physical.Float, _, _) => DataKind.Float,
            (Physical.Double, _, _) => DataKind.Double,
            (Physical.Int96, _, _) => DataKind.Timestamp,
            (_, Logical.Decimal, _) or (_, _, Converted.Decimal) => DataKind.Decimal,
            (_, Logical.String or Logical.Enum or Logical.Json, _)
                or (_, _, Converted.Utf8 or Converted.Enum or Converted.Json) when !isWhole => DataKind.Text,
            _ when !isWhole => DataKind.Bytes,
            (_, Logical.Timestamp, _) when details[1].Type == Thrift.False => DataKind.LocalTimestamp,
            (_, Logical.Timestamp, _) or (_, _, Converted.TimestampMillis or Converted.TimestampMicros) =>
                DataKind.Timestamp,
            (_, Logical.Time, _) or (_, _, Converted.TimeMillis or Converted.TimeMicros) => DataKind.Time,
            (Physical.Int32, Logical.Date, _) or (Physical.Int32, _, Converted.Date) => DataKind.Date,
            _ => physical == Physical.Int32 ? DataKind.Int : DataKind.Long,
        };
        var unit = kind is not (DataKind.Time or DataKind.Timestamp or DataKind.LocalTimestamp) ? 1
            : logical is Logical.Time or Logical.Timestamp
                ? details[2].Members().FirstOrDefault().Id switch { 1 => 1000, 2 => 1, _ => 0 }
            : converted is Converted.TimeMillis or Converted.TimestampMillis ? 1000
            : 1;
        var isReadable = converted is not (Converted.UInt32 or Converted.UInt64)
            && (kind != DataKind.Decimal || Decimals.IsType(precision, scale));
        Leaves.Add(new(physical, length, unit, isReadable));
        return kind == DataKind.Decimal && isReadable
            ? column with { Kind = kind, Precision = precision, Scale = scale }
            : column with { Kind = kind };
    }

    private sealed record Element(Column Column, bool IsRepeated);
}
