using System.Globalization;
using System.Text.Json;
using Tansu.Schemas;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Writes JSON objects into one set of columns. Values that fit none go into the column of the rest.</summary>
internal sealed class InferredValues
{
    /// <summary>The column with a JSON object of the values that fit no column, by their JSON Pointers.</summary>
    public const string Rest = "kafka_rest";

    /// <summary>The column for a value that cannot be split into fields.</summary>
    public const string Unparsed = "kafka_unparsed";

    private readonly JsonColumn[] _others;
    private readonly Slot _restSlot;
    private readonly List<(string? Field, int Index)> _path = [];
    private readonly RestValues _rest = new();

    /// <summary>Takes rows that have the column of the rest, and the positions that the caller fills.</summary>
    public InferredValues(Rows rows, int[] own)
    {
        Root = new(rows.Root);
        _restSlot = rows.Root.Parts.First(slot => slot.Column.Name == Rest);
        _others = Array.FindAll(Root.Parts, part => part.Slot != _restSlot && !own.Contains(part.Position));
    }

    public JsonColumn Root { get; }

    /// <summary>Writes the values of a row. Returns whether each has found a column.</summary>
    /// <exception cref="SchemaException">The row is too large.</exception>
    public bool Write(JsonItem row)
    {
        _rest.Clear();
        _path.Clear();
        WriteFields(Root, _others, row);
        return EndRest();
    }

    private bool EndRest()
    {
        if (_rest.IsEmpty)
        {
            _restSlot.Null();
            return true;
        }

        _restSlot.Bytes(_rest.ToJson());
        return false;
    }

    // The last value of a name wins.
    private void WriteFields(JsonColumn column, JsonColumn[] parts, JsonItem value)
    {
        column.Found.AsSpan().Clear();
        foreach (var member in value)
        {
            if (column.Choose(member) is { } chosen)
            {
                column.Found[chosen.Position] = member;
            }
            else if (member.Kind != JsonValueKind.Null)
            {
                Keep((JsonColumn.NameOf(member), 0), member);
            }
        }

        foreach (var part in parts)
        {
            Write(part, (part.Origin.Field, 0), column.Found[part.Position], column.Slot.Part(part.Position));
        }
    }

    private void Write(JsonColumn column, (string?, int) step, JsonItem value, ValueSink sink)
    {
        switch (column.Kind)
        {
            case var _ when value.Kind is JsonValueKind.Null or JsonValueKind.Undefined: sink.Null(); break;
            case DataKind.Text when column.Origin.IsJson: sink.Bytes(value.Raw); break;
            case DataKind.Text: WriteText(step, value, sink); break;
            case DataKind.Boolean: sink.Number(value.Kind == JsonValueKind.True ? 1 : 0); break;
            case DataKind.Int or DataKind.Long: sink.Number(JsonColumn.WholeOf(value)!.Value); break;
            case DataKind.Double when value.Kind == JsonValueKind.String:
                sink.Real(JsonReals.NonFiniteOf(value)!.Value);
                break;
            case DataKind.Double: WriteReal(step, value, sink); break;
            case DataKind.Timestamp: WriteTime(step, value, sink); break;
            default:
                _path.Add(step);
                sink.Begin();
                WriteParts(column, value);
                sink.End();
                _path.RemoveAt(_path.Count - 1);
                break;
        }
    }

    private void WriteReal((string?, int) step, JsonItem value, ValueSink sink)
    {
        var real = value.GetDouble();
        sink.Real(real);
        if (JsonReals.IsRounded(value.Raw, real))
        {
            Keep(step, value);
        }
    }

    private void WriteText((string?, int) step, JsonItem value, ValueSink sink)
    {
        var text = PlainJson.TextOf(value);
        sink.Bytes(text);
        if (PlainJson.IsReplaced(value, text))
        {
            Keep(step, value);
        }
    }

    private void WriteTime((string?, int) step, JsonItem value, ValueSink sink)
    {
        var time = PlainJson.TimeOf(PlainJson.TextOf(value))!.Value;
        sink.Number(time.Micros);
        if (time.IsCut)
        {
            Keep(step, value);
        }
    }

    private void WriteParts(JsonColumn column, JsonItem value)
    {
        if (column.Kind == DataKind.Struct)
        {
            WriteFields(column, column.Parts, value);
            return;
        }

        var index = 0;
        foreach (var element in value)
        {
            Write(column.Parts[0], (null, index++), element, column.Slot.Part(0));
        }
    }

    private void Keep((string? Field, int Index) last, JsonItem value) => _rest.Add(
        _path.Append(last).Select(step => step.Field ?? step.Index.ToString(CultureInfo.InvariantCulture)),
        value.Raw);
}
