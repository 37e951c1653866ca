using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Schemas;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Rows in memory, column by column. For one thread.</summary>
/// <remarks>
/// A boxed value is a bool, int, long, float, double, string or byte[]. A date is an int, and a time is a long of
/// microseconds. A decimal is an Int128 without its scale.
/// </remarks>
public sealed class Rows
{
    /// <summary>The most memory for the row of one record.</summary>
    public const int MaxRowBytes = 16 << 20;

    /// <summary>The most memory for the nulls of new columns in one copy. Each element of a list needs them.</summary>
    private const int MaxNullBytes = 48 << 20;

    private readonly Meter _meter = new();
    private Projection? _projection;
    private long _bytes;

    /// <summary>Begins without rows.</summary>
    public Rows(TableColumns columns)
    {
        Columns = columns;
        Root = new(new(0, "row", DataKind.Struct, columns.All) { IsRequired = true }, null, _meter);
    }

    /// <summary>The columns.</summary>
    public TableColumns Columns { get; }

    /// <summary>The number of rows.</summary>
    public int Count { get; private set; }

    /// <summary>The memory that the rows fill. The buffers may be twice as large.</summary>
    public long Bytes => _bytes;

    internal Group Root { get; }

    /// <summary>Removes all rows, and keeps buffers that were well used.</summary>
    public void Clear()
    {
        foreach (var leaf in Root.Leaves)
        {
            leaf.Trim();
            leaf.Clear();
        }

        (Count, _bytes, _meter.Used) = (0, 0, 0);
    }

    /// <summary>Adds a row of boxed values, one for each column. No column is nested.</summary>
    public void Add(params ReadOnlySpan<object?> values)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(values.Length, Root.Parts.Length);
        BeginRow();
        for (var index = 0; index < values.Length; index++)
        {
            var sink = Root.Part(index);
            switch (values[index])
            {
                case null: sink.Null(); break;
                case bool flag: sink.Number(flag ? 1 : 0); break;
                case int number: sink.Number(number); break;
                case long number: sink.Number(number); break;
                case float real: sink.Real(real); break;
                case double real: sink.Real(real); break;
                case Int128 unscaled: sink.Unscaled(unscaled); break;
                case string text: sink.Bytes(Encoding.UTF8.GetBytes(text)); break;
                case var other: sink.Bytes((byte[])other); break;
            }
        }

        EndRows(1);
    }

    /// <summary>Adds a JSON object as a row. Unknown properties are left out, and missing ones are null.</summary>
    /// <exception cref="InvalidDataException">A value does not fit its column. No row was added.</exception>
    public void AddJson(JsonElement row)
    {
        BeginRow();
        try
        {
            JsonRows.Add(Root, row);
            EndRows(1);
        }
        catch (Exception wrong) when (wrong is SchemaException or InvalidOperationException or FormatException)
        {
            UndoRow();
            throw new InvalidDataException($"a row does not fit its columns: {wrong.Message}", wrong);
        }
    }

    /// <summary>The rows as JSON objects, without the fields that are null. Bytes are in base64.</summary>
    public IEnumerable<JsonObject> ToJson() => new JsonRows(this).Read();

    /// <summary>Copies rows of the same or of older columns. Columns that the source lacks are null.</summary>
    /// <param name="source">The rows to copy.</param>
    /// <param name="chosen">The positions of the rows in the source, ascending.</param>
    /// <exception cref="InvalidDataException">The rows do not fit. This object must then be cleared.</exception>
    public void Append(Rows source, ReadOnlySpan<int> chosen)
    {
        if (_projection?.Source != source.Columns)
        {
            _projection = new(source, this, byName: false);
        }

        Append(_projection, source, chosen);
    }

    /// <summary>Copies all rows of the same or of older columns.</summary>
    /// <exception cref="InvalidDataException">The rows do not fit. This object must then be cleared.</exception>
    public void Append(Rows source) => Append(source, source.Positions());

    /// <summary>The values of a column that is not nested and in no list or map, until the rows change.</summary>
    public ColumnValues ValuesOf(int id) =>
        new(Array.Find(Root.Leaves, leaf => leaf.Column.Id == id && leaf.Depth == 0)
            ?? throw new ArgumentOutOfRangeException(nameof(id), id, "no such column has one value for each row"));

    /// <summary>The column at the top with this name; null for none.</summary>
    internal Slot? SlotOf(string name) => Array.FindLast(Root.Parts, slot => slot.Column.Name == name);

    internal int[] Positions() => [.. Enumerable.Range(0, Count)];

    internal void Append(Projection projection, Rows source, ReadOnlySpan<int> chosen)
    {
        _meter.Limit = _bytes + source._bytes + MaxNullBytes;
        try
        {
            projection.Copy(source, this, chosen);
            EndRows(chosen.Length);
        }
        catch (SchemaException)
        {
            throw new InvalidDataException($"filling new columns with nulls needs more than {MaxNullBytes >> 20} MiB");
        }
    }

    internal void BeginRow(int maxBytes = MaxRowBytes) => _meter.Limit = _bytes + maxBytes;

    internal void EndRows(int count) => (Count, _bytes) = (Count + count, _meter.Used);

    internal void UndoRow()
    {
        foreach (var leaf in Root.Leaves)
        {
            leaf.Undo(Count);
            leaf.Trim();
        }

        _meter.Used = _bytes;
    }
}
