using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>Hands the values of a JSON text to a sink. Properties that the schema does not name are left out.</summary>
internal sealed partial class JsonWalker : DatumWalker
{
    /// <summary>The schema that checks each datum; null for Kafka Connect, whose decimals may not fit.</summary>
    private readonly JsonSchema? _schema;
    private readonly Node _root;
    private readonly RestValues _rest = new();

    public JsonWalker(JsonSchema? schema, Rules rules)
    {
        _schema = schema;
        _root = NodeOf("value", [new(rules)], 0);
    }

    public override DataType Type => _root;

    public override RestValues Rest => _rest;

    private protected override void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        _rest.Clear();
        using var document = _schema?.Checked(datum) ?? PlainJson.Parse(datum)
            ?? throw new SchemaException("the bytes are not JSON");
        Value(_root, document.RootElement, sink);
    }

    /// <summary>A JSON number in units of a scale; null if it has too many digits.</summary>
    private static Int128? Unscaled(JsonElement value, int scale)
    {
        var (sign, digits, exponent) = ExactNumber.Of(JsonMarshal.GetRawUtf8Value(value));
        Int128? number = Int128.TryParse($"0{digits}", CultureInfo.InvariantCulture, out var all) ? sign * all : null;
        return Decimals.TryShift(number, exponent + scale, Decimals.MaxPrecision);
    }

    private static long TimeOf(DataKind kind, JsonElement value)
    {
        // A time without an offset is UTC, whatever the broker's zone is. Half a surrogate pair would throw.
        var text = JsonText.Raw(value);
        if (text.IndexOf("\\uD"u8) >= 0 || text.IndexOf("\\ud"u8) >= 0 || !value.TryGetDateTime(out var time))
        {
            throw new SchemaException("the string is not an RFC 3339 date or time");
        }

        time = time.Kind == DateTimeKind.Local && value.TryGetDateTimeOffset(out var zoned) ? zoned.UtcDateTime : time;
        var unit = kind == DataKind.Date ? TimeSpan.TicksPerDay : TimeSpan.TicksPerMicrosecond;
        return (time.Ticks / unit) - (DateTime.UnixEpoch.Ticks / unit);
    }

    private void Value(Node node, JsonElement value, ValueSink sink)
    {
        Current = node;
        switch (node.Kind, value.ValueKind)
        {
            case var _ when sink == UnusedSink.Instance:
                break;
            case (_, JsonValueKind.Null or JsonValueKind.Undefined):
                sink.Null();
                break;
            case var _ when node.IsJson:
                sink.Bytes(JsonMarshal.GetRawUtf8Value(value));
                break;
            case (DataKind.Boolean, JsonValueKind.True or JsonValueKind.False):
                sink.Number(value.ValueKind == JsonValueKind.True ? 1 : 0);
                break;
            case (DataKind.Long, JsonValueKind.Number):
                Integer(node, value, sink);
                break;
            case (DataKind.Double, JsonValueKind.Number):
                sink.Real(double.Parse(JsonMarshal.GetRawUtf8Value(value), CultureInfo.InvariantCulture));
                break;
            case (DataKind.Double, JsonValueKind.String) when _schema is null
                && double.TryParse(JsonText.Raw(value), CultureInfo.InvariantCulture, out var unusual):
                // Kafka Connect writes NaN and the infinities as strings.
                sink.Real(unusual);
                break;
            case (DataKind.Decimal, JsonValueKind.Number):
                sink.Unscaled(Unscaled(value, node.Scale)
                    ?? throw new SchemaException("the number has more digits than its column allows"));
                break;
            case (DataKind.Date or DataKind.Timestamp, JsonValueKind.String):
                sink.Number(TimeOf(node.Kind, value));
                break;
            case (DataKind.Text, JsonValueKind.String):
                Text(JsonText.Raw(value), sink);
                break;
            case (DataKind.Struct, JsonValueKind.Object):
                Properties(node, value, sink);
                break;
            case (DataKind.List, JsonValueKind.Array):
                sink.Begin();
                node.ElementIndex = 0;
                foreach (var element in value.EnumerateArray())
                {
                    Value(node.Nodes[0], element, sink.Part(0));
                    node.ElementIndex++;
                }

                sink.End();
                break;
            case (DataKind.Map, JsonValueKind.Object):
                sink.Begin();
                foreach (var entry in value.EnumerateObject())
                {
                    node.Entry = entry;
                    Text(JsonMarshal.GetRawUtf8PropertyName(entry), sink.Part(0));
                    Value(node.Nodes[1], entry.Value, sink.Part(1));
                }

                Current = node;
                sink.End();
                break;
            default:
                sink.Unfit(JsonMarshal.GetRawUtf8Value(value), "the value's type does not match the schema");
                break;
        }
    }

    /// <summary>Hands over an integer that may exceed its column. The record is valid, so it keeps its row.</summary>
    private void Integer(Node node, JsonElement value, ValueSink sink)
    {
        if ((value.TryGetInt64(out var small) ? small : Unscaled(value, 0)) is { } number && sink.TryInteger(number))
        {
            return;
        }

        if (!node.MayOverflow)
        {
            sink.Unfit(JsonMarshal.GetRawUtf8Value(value), "the number is not a 64-bit integer");
            return;
        }

        _rest.Add(node.Path, JsonMarshal.GetRawUtf8Value(value));
        sink.Null();
    }

    private void Text(ReadOnlySpan<byte> raw, ValueSink sink)
    {
        if (raw.Contains((byte)'\\'))
        {
            Hand(JsonText.Decode(raw), sink);
        }
        else
        {
            sink.Bytes(raw);
        }
    }

    // The last value of a name wins. Properties mostly come in the schema's order, which saves the search.
    private void Properties(Node node, JsonElement value, ValueSink sink)
    {
        var (found, next) = (node.Found, 0);
        Array.Clear(found);
        foreach (var property in value.EnumerateObject())
        {
            var name = JsonMarshal.GetRawUtf8PropertyName(property);
            var index = next < found.Length && !name.Contains((byte)'\\') && Ascii.Equals(name, node.Nodes[next].Name)
                ? next
                : node.Positions.GetValueOrDefault(JsonText.Decode(name), -1);
            if (index >= 0)
            {
                (found[index], next) = (property.Value, index + 1);
            }
        }

        sink.Begin();
        for (var index = 0; index < found.Length; index++)
        {
            Value(node.Nodes[index], found[index], sink.Part(index));
        }

        sink.End();
    }

    private sealed class Node : DataType
    {
        private Node? _parent;

        public Node(string name, DataKind kind, params Node[] parts) : base(name, kind, parts)
        {
            Nodes = parts;
            Array.ForEach(parts, part => part._parent = this);
        }

        public Node[] Nodes { get; }

        /// <summary>The position in the list that is being read.</summary>
        public int ElementIndex { get; set; }

        /// <summary>The entry of the map that is being read.</summary>
        public JsonProperty Entry { get; set; }

        /// <summary>The names and indexes that lead to the value that is being read.</summary>
        public IEnumerable<string> Path => _parent?.Path.Append(_parent.Kind switch
        {
            DataKind.List => _parent.ElementIndex.ToString(CultureInfo.InvariantCulture),
            DataKind.Map => JsonText.Decode(JsonMarshal.GetRawUtf8PropertyName(_parent.Entry)),
            _ => Name,
        }) ?? [];

        public Dictionary<string, int> Positions =>
            field ??= Nodes.Index().ToDictionary(part => part.Item.Name, part => part.Index);

        /// <summary>The value of each property in the object that is being read.</summary>
        public JsonElement[] Found => field ??= new JsonElement[Nodes.Length];
    }
}
