using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>Hands the values of a JSON text to a sink. A valid datum always keeps its row.</summary>
internal sealed partial class JsonWalker : DatumWalker
{
    /// <summary>The schema that checks each datum; null for Kafka Connect, whose decimals may not fit.</summary>
    private readonly JsonSchema? _schema;
    private readonly Node _root;

    public JsonWalker(JsonSchema? schema, Rules rules)
    {
        _schema = schema;
        _root = NodeOf("value", [new(rules)], 0);
    }

    public override DataType Type => _root;

    private protected override void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        using var document = _schema?.Checked(datum) ?? PlainJson.Parse(datum)
            ?? throw new SchemaException("the bytes are not JSON");
        Value(_root, document.RootElement, sink);
    }

    private protected override string KeyOf(DataType map) =>
        JsonText.Decode(JsonMarshal.GetRawUtf8PropertyName(((Node)map).Entry));

    /// <summary>A JSON number in units of a scale; null if it has too many digits.</summary>
    private static Int128? Unscaled(JsonElement value, int scale)
    {
        var (sign, digits, exponent) = ExactNumber.Of(JsonMarshal.GetRawUtf8Value(value));
        Int128? number = Int128.TryParse($"0{digits}", CultureInfo.InvariantCulture, out var all) ? sign * all : null;
        return Decimals.TryShift(number, exponent + scale, Decimals.MaxPrecision);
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
                if ((value.TryGetInt64(out var small) ? small : Unscaled(value, 0)) is not { } number
                    || !sink.TryInteger(number))
                {
                    Unfit(node, value, sink);
                }

                break;
            case (DataKind.Double, JsonValueKind.Number):
                Real(node, value, sink);
                break;
            case (DataKind.Double, JsonValueKind.String) when _schema is null
                && double.TryParse(JsonText.Raw(value), CultureInfo.InvariantCulture, out var unusual):
                // Kafka Connect writes NaN and the infinities as strings.
                sink.Real(unusual);
                break;
            case (DataKind.Decimal, JsonValueKind.Number) when Unscaled(value, node.Scale) is { } unscaled:
                sink.Unscaled(unscaled);
                break;
            case (DataKind.Date or DataKind.Timestamp, JsonValueKind.String)
                when PlainJson.TimeOf(PlainJson.TextOf(value)) is { } time:
                Time(node, value, time, sink);
                break;
            case (DataKind.Text, JsonValueKind.String):
                var text = PlainJson.TextOf(value);
                sink.Bytes(text);
                KeepIf(PlainJson.IsReplaced(value, text), node, value);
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
                    sink.Part(0).Bytes(PlainJson.Unescape(JsonMarshal.GetRawUtf8PropertyName(entry)));
                    Value(node.Nodes[1], entry.Value, sink.Part(1));
                }

                Current = node;
                sink.End();
                break;
            default:
                Unfit(node, value, sink);
                break;
        }
    }

    private void Unfit(Node node, JsonElement value, ValueSink sink)
    {
        if (_schema is null || (node == _root && node.Kind == DataKind.Struct))
        {
            sink.Unfit(JsonMarshal.GetRawUtf8Value(value), "the value's type does not match the schema");
            return;
        }

        Keep(node, JsonMarshal.GetRawUtf8Value(value), isUnfit: true);
        sink.Null();
    }

    private void KeepIf(bool isInexact, Node node, JsonElement value)
    {
        if (isInexact)
        {
            Keep(node, JsonMarshal.GetRawUtf8Value(value));
        }
    }

    private void Real(Node node, JsonElement value, ValueSink sink)
    {
        var text = JsonMarshal.GetRawUtf8Value(value);
        var real = double.Parse(text, CultureInfo.InvariantCulture);
        if (!double.IsFinite(real))
        {
            Unfit(node, value, sink);
            return;
        }

        // Kafka Connect's fractions were doubles already, though Java may print them with a digit too many.
        sink.Real(real);
        KeepIf((_schema is not null || !text.Contains((byte)'.')) && JsonReals.IsRounded(text, real), node, value);
    }

    private void Time(Node node, JsonElement value, ParsedTime time, ValueSink sink)
    {
        var unit = node.Kind == DataKind.Date ? TimeSpan.MicrosecondsPerDay : 1;
        var (whole, remainder) = Math.DivRem(time.Micros, unit);
        sink.Number(whole - (remainder < 0 ? 1 : 0));
        KeepIf(time.IsCut || remainder != 0, node, value);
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
            else if (property.Value.ValueKind != JsonValueKind.Null)
            {
                Keep(node, JsonMarshal.GetRawUtf8Value(property.Value), JsonText.Decode(name));
            }
        }

        sink.Begin();
        for (var index = 0; index < found.Length; index++)
        {
            Value(node.Nodes[index], found[index], sink.Part(index));
        }

        sink.End();
    }

    private sealed class Node(string name, DataKind kind, params Node[] parts) : DataType(name, kind, parts)
    {
        public Node[] Nodes => parts;

        /// <summary>The entry of the map that is being read.</summary>
        public JsonProperty Entry { get; set; }

        public Dictionary<string, int> Positions =>
            field ??= Nodes.Index().ToDictionary(part => part.Item.Name, part => part.Index);

        /// <summary>The value of each property in the object that is being read.</summary>
        public JsonElement[] Found => field ??= new JsonElement[Nodes.Length];
    }
}
