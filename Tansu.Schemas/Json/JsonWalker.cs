using System.Globalization;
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
        var tree = JsonTree.OfThread;
        try
        {
            var value = Parsed.Kind != JsonValueKind.Undefined
                ? Parsed
                : _schema?.Checked(datum.Span, tree) ?? PlainJson.Parse(datum.Span, tree);
            Value(
                _root,
                value.Kind == JsonValueKind.Undefined ? throw new SchemaException("the bytes are not JSON") : value,
                sink);
        }
        finally
        {
            tree.Trim();
        }
    }

    private protected override string KeyOf(DataType map) => JsonText.Decode(((Node)map).Entry.Name.Content);

    /// <summary>A JSON number in units of a scale; null if it has too many digits.</summary>
    private static Int128? Unscaled(JsonItem value, int scale)
    {
        var (sign, digits, exponent) = ExactNumber.Of(value.Raw);
        Int128? number = Int128.TryParse($"0{digits}", CultureInfo.InvariantCulture, out var all) ? sign * all : null;
        return Decimals.TryShift(number, exponent + scale, Decimals.MaxPrecision);
    }

    private void Value(Node node, JsonItem value, ValueSink sink)
    {
        Current = node;
        if (sink == UnusedSink.Instance)
        {
            return;
        }

        switch (value.Kind)
        {
            case JsonValueKind.Null or JsonValueKind.Undefined:
                sink.Null();
                break;
            case var _ when node.IsJson:
                sink.Bytes(value.Raw);
                break;
            case JsonValueKind.String when node.Kind == DataKind.Text:
                var text = PlainJson.TextOf(value);
                sink.Bytes(text);
                KeepIf(PlainJson.IsReplaced(value, text), node, value);
                break;
            case JsonValueKind.Number when node.Kind == DataKind.Long && value.TryGetInt64(out var whole):
                if (!sink.TryInteger(whole))
                {
                    Unfit(node, value, sink);
                }

                break;
            case JsonValueKind.Number when node.Kind == DataKind.Double:
                Real(node, value, sink);
                break;
            case JsonValueKind.True or JsonValueKind.False when node.Kind == DataKind.Boolean:
                sink.Number(value.Kind == JsonValueKind.True ? 1 : 0);
                break;
            case JsonValueKind.Object when node.Kind == DataKind.Struct:
                Properties(node, value, sink);
                break;
            case JsonValueKind.Object when node.Kind == DataKind.Map:
                Entries(node, value, sink);
                break;
            case JsonValueKind.Array when node.Kind == DataKind.List:
                Elements(node, value, sink);
                break;
            default:
                Converted(node, value, sink);
                break;
        }
    }

    /// <summary>Hands over a value that JSON writes in another form than its type has.</summary>
    private void Converted(Node node, JsonItem value, ValueSink sink)
    {
        switch (node.Kind, value.Kind)
        {
            case (DataKind.Long, JsonValueKind.Number) when Unscaled(value, 0) is { } whole && sink.TryInteger(whole):
                break;
            case (DataKind.Double, JsonValueKind.String) when _schema is null
                && double.TryParse(value.Content, CultureInfo.InvariantCulture, out var unusual):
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
            default:
                Unfit(node, value, sink);
                break;
        }
    }

    private void Elements(Node node, JsonItem value, ValueSink sink)
    {
        sink.Begin();
        node.ElementIndex = 0;
        foreach (var element in value)
        {
            Value(node.Nodes[0], element, sink.Part(0));
            node.ElementIndex++;
        }

        sink.End();
    }

    private void Entries(Node node, JsonItem value, ValueSink sink)
    {
        sink.Begin();
        foreach (var entry in value)
        {
            node.Entry = entry;
            sink.Part(0).Bytes(PlainJson.TextOf(entry.Name));
            Value(node.Nodes[1], entry, sink.Part(1));
        }

        Current = node;
        sink.End();
    }

    private void Unfit(Node node, JsonItem value, ValueSink sink)
    {
        if (_schema is null || (node == _root && node.Kind == DataKind.Struct))
        {
            sink.Unfit(value.Raw, "the value's type does not match the schema");
            return;
        }

        Keep(node, value.Raw, isUnfit: true);
        sink.Null();
    }

    private void KeepIf(bool isInexact, Node node, JsonItem value)
    {
        if (isInexact)
        {
            Keep(node, value.Raw);
        }
    }

    private void Real(Node node, JsonItem value, ValueSink sink)
    {
        var text = value.Raw;
        var real = value.GetDouble();
        if (!double.IsFinite(real))
        {
            Unfit(node, value, sink);
            return;
        }

        // Kafka Connect's fractions were doubles already, though Java may print them with a digit too many.
        sink.Real(real);
        KeepIf((_schema is not null || !text.Contains((byte)'.')) && JsonReals.IsRounded(text, real), node, value);
    }

    private void Time(Node node, JsonItem value, ParsedTime time, ValueSink sink)
    {
        var unit = node.Kind == DataKind.Date ? TimeSpan.MicrosecondsPerDay : 1;
        var (whole, remainder) = Math.DivRem(time.Micros, unit);
        sink.Number(whole - (remainder < 0 ? 1 : 0));
        KeepIf(time.IsCut || remainder != 0, node, value);
    }

    // The last value of a name wins.
    private void Properties(Node node, JsonItem value, ValueSink sink)
    {
        var (found, places, previous) = (node.Found, node.Places, node.Start);
        found.AsSpan().Clear();
        foreach (var property in value)
        {
            if (previous.FindNext(places, property.Name.Content) is { } place)
            {
                found[place.Index] = property;
                previous = place;
            }
            else if (property.Kind != JsonValueKind.Null)
            {
                Keep(node, property.Raw, JsonText.Decode(property.Name.Content));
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
        public JsonItem Entry { get; set; }

        public Dictionary<string, MemberPlace> Places =>
            field ??= Nodes.Index().ToDictionary(part => part.Item.Name, part => new MemberPlace(part.Index));

        public MemberPlace Start => field ??= new(-1);

        /// <summary>The value of each property in the object that is being read.</summary>
        public JsonItem[] Found => field ??= new JsonItem[Nodes.Length];
    }
}
