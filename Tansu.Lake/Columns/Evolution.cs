using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>The column of a field: its position among its siblings, and the columns of its parts.</summary>
/// <param name="Position">The position. Columns are only ever added at the end, so it stays valid.</param>
/// <param name="Parts">The binding of each part of the field's type; null if the table has no room for it.</param>
internal sealed record Binding(int Position, Binding?[] Parts);

/// <summary>Finds a column for each field of a type. It widens and adds columns, and never removes one.</summary>
internal sealed class Evolution
{
    /// <summary>The most columns without parts. Each costs memory and time in every row and every file.</summary>
    public const int MaxLeaves = 1000;

    /// <summary>The column for the whole value as JSON text, where a field has found no room.</summary>
    private const string WholeValue = "kafka_value";

    /// <summary>The digits of 2^64 - 1.</summary>
    private const int UnsignedDigits = 20;

    private readonly Dialect _dialect;
    private readonly string[] _partitionNames;
    private int _lastId;
    private int _leaves;
    private bool _hasChanged;
    private bool _lacksRoom;

    /// <summary>Binds the fields of a value, which become columns at the top.</summary>
    public Evolution(TableColumns columns, Dialect dialect, DataType[] fields, string partitionBy = "")
    {
        _partitionNames = partitionBy.Split([',', '.'], StringSplitOptions.TrimEntries);
        (_dialect, _lastId, _leaves) = (dialect, columns.LastId, columns.All.Sum(LeavesOf));
        List<Column> all = [.. columns.All];
        Fields = BindFields(all, fields, isTop: true);
        WholePosition = _lacksRoom ? all.FindIndex(column => column.Name == WholeValue) : null;
        if (WholePosition < 0)
        {
            (WholePosition, _hasChanged) = (all.Count, true);
            all.Add(new(++_lastId, WholeValue, DataKind.Text));
        }

        Columns = _hasChanged ? new(all, _lastId) : columns;
    }

    public TableColumns Columns { get; }

    public Binding?[] Fields { get; }

    /// <summary>The position of the column for the whole value; null if every field has a column.</summary>
    public int? WholePosition { get; }

    private static int LeavesOf(Column column) => column.Kind < DataKind.Struct ? 1 : column.Parts.Sum(LeavesOf);

    /// <summary>The fewest leaves with which a column of this type can exist.</summary>
    private static int LeastLeavesOf(DataType type) => type.Kind switch
    {
        DataKind.Struct => LeastLeavesOf(type.Parts[0]),
        DataKind.List or DataKind.Map => type.Parts.Sum(LeastLeavesOf),
        _ => 1,
    };

    private DataKind KindOf(DataType type) => type.Kind switch
    {
        // Delta has no time of day, and Spark cannot open an Iceberg table with one.
        DataKind.Time => DataKind.Long,
        var kind when _dialect == Dialect.Iceberg => kind,

        // Delta cannot widen a column without a table feature that many readers refuse. So its columns begin wide.
        DataKind.Int => DataKind.Long,
        DataKind.Float => DataKind.Double,
        DataKind.LocalTimestamp => DataKind.Timestamp,
        var kind => kind,
    };

    private bool Fits(Column column, DataType type, bool mayWiden) => (KindOf(type), column.Kind) switch
    {
        _ when ColumnNames.OriginOf(column).IsJson != type.IsJson => false,
        (_, var kind) when type.Kind == DataKind.Time => kind is DataKind.Time or DataKind.Long,
        (DataKind.Int, DataKind.Long) or (DataKind.Float, DataKind.Double) or (DataKind.Text, DataKind.Bytes) => true,
        (DataKind.Long, DataKind.Int) or (DataKind.Double, DataKind.Float) => mayWiden,
        (DataKind.Long, DataKind.Decimal) => type.MayOverflow && column is { Precision: UnsignedDigits, Scale: 0 },

        // Iceberg allows more digits, but Polars then refuses the older files.
        (DataKind.Decimal, DataKind.Decimal) => type.Scale == column.Scale && type.Precision <= column.Precision,
        (DataKind.List, DataKind.List) => FitsPart(column.Parts[0], type.Parts[0], mayWiden),
        (DataKind.Map, DataKind.Map) =>
            FitsPart(column.Parts[0], type.Parts[0], false) && FitsPart(column.Parts[1], type.Parts[1], mayWiden),
        var (kind, other) => kind == other,
    };

    // Delta keeps no comment for the parts of lists and maps, so their text may be JSON or not.
    private bool FitsPart(Column column, DataType type, bool mayWiden) =>
        type.IsJson ? column.Kind == DataKind.Text : Fits(column with { Comment = null }, type, mayWiden);

    private Binding?[] BindFields(List<Column> columns, DataType[] fields, bool isTop)
    {
        var byField = Enumerable.Range(0, columns.Count)
            .Where(position => !isTop || !ColumnNames.IsReserved(columns[position].Name))
            .ToLookup(position => ColumnNames.OriginOf(columns[position]).Field);
        var taken = columns.Select(column => ColumnNames.Folded(column.Name)).ToHashSet();
        var siblings = fields.Select(field => field.Name).ToHashSet();
        var used = new HashSet<int>();
        return Array.ConvertAll(fields, field =>
        {
            var origin = ColumnNames.OriginOf(field);
            var position = byField[origin.Field].OrderBy(other => columns[other].Kind != DataKind.Time).FirstOrDefault(
                other => Fits(columns[other], field, _dialect == Dialect.Iceberg) && used.Add(other), -1);
            if (position < 0 && _leaves + LeastLeavesOf(field) > MaxLeaves)
            {
                _lacksRoom = true;
                return null;
            }

            if (position < 0)
            {
                var plain = ColumnNames.Plain(field.Name);
                var stem = (isTop && ColumnNames.IsAvoided(plain) ? "value_" : "") + plain
                    + (byField.Contains(origin.Field) ? ColumnNames.SuffixOf(field) : "");
                var name = Enumerable.Range(1, int.MaxValue).Select(number => number == 1 ? stem : $"{stem}_{number}")
                    .Select(other => isTop && ColumnNames.IsAvoided(other) ? $"value_{other}" : other)
                    .First(other => (other == field.Name || !siblings.Contains(other))
                        && taken.Add(ColumnNames.Folded(other)));
                position = columns.Count;
                columns.Add(New(name, field) with { Comment = ColumnNames.CommentOf(origin, name) });
            }

            return Bind(columns, position, field);
        });
    }

    /// <summary>Makes a column. The fields of its structs are added when they are bound.</summary>
    private Column New(string name, DataType type)
    {
        _hasChanged = true;
        _leaves += type.Kind < DataKind.Struct ? 1 : 0;
        var id = ++_lastId;

        // A table cannot be partitioned by a decimal.
        if (type.IsUnsigned && !_partitionNames.Intersect([name, type.Name], StringComparer.OrdinalIgnoreCase).Any())
        {
            return new(id, name, DataKind.Decimal, []) { Precision = UnsignedDigits };
        }

        Column[] parts = type.Kind switch
        {
            DataKind.List => [New("element", type.Parts[0])],
            DataKind.Map => [New("key", type.Parts[0]) with { IsRequired = true }, New("value", type.Parts[1])],
            _ => [],
        };
        return new(id, name, KindOf(type), parts) { Precision = type.Precision, Scale = type.Scale };
    }

    private Binding Bind(List<Column> siblings, int position, DataType type)
    {
        var column = siblings[position];
        if (type.Kind < DataKind.Struct)
        {
            if (!FitsPart(column, type, mayWiden: false))
            {
                siblings[position] = column with { Kind = type.Kind };
                _hasChanged = true;
            }

            return new(position, []);
        }

        List<Column> parts = [.. column.Parts];
        var bindings = type.Kind == DataKind.Struct
            ? BindFields(parts, type.Parts, isTop: false)
            : [.. type.Parts.Select((part, index) => Bind(parts, index, part))];
        siblings[position] = column with { Parts = parts };
        return new(position, bindings);
    }
}
