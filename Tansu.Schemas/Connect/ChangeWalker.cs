using System.Text;
using System.Text.Json;
using Tansu.Schemas.Formats;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>Hands the row <c>after</c> of Debezium's change events to a sink, with its logical types.</summary>
/// <remarks>Callers pass <c>mayBeText</c>, which says whether a field's wide decimals may become text.</remarks>
public sealed class ChangeWalker : DatumWalker
{
    /// <summary>The reason why a value of another form is refused.</summary>
    public const string NoEvent =
        "the value is not a change event with a string \"op\" and a struct \"after\": for rows without Debezium's "
        + "envelope, use the mode upsert";

    /// <summary>The operation of logical decoding messages, which also stands for other events without a row.</summary>
    public const string Message = "m";

    private readonly string _defaultOperation = "";
    private readonly DatumWalker _events;
    private readonly Envelope _envelope;
    private readonly Presence _before = new();

    private ChangeWalker(DatumWalker events, Func<string, bool> mayBeText, ChangeSource? source = null)
    {
        var fields = events.Type.Parts;
        var after = Array.FindIndex(fields, one => one is { Name: "after", Kind: DataKind.Struct });
        var operation = Array.FindIndex(fields, one => one is { Name: "op", Kind: DataKind.Text });
        if (after < 0 || operation < 0)
        {
            _defaultOperation = IsMetadata([.. fields.Select(one => one.Name)])
                ? Message
                : throw new SchemaException(NoEvent);
        }

        _events = events;
        var row = after < 0 ? new DataType("after", DataKind.Struct) : fields[after];
        var others = Array.ConvertAll(fields, one => source?.SinkOf(one) ?? UnusedSink.Instance);
        FieldsWithoutPlaceholder = [.. row.Parts.Select(OmittedField.Of).OfType<OmittedField>()];
        if (FieldsWithoutPlaceholder.Count > 0
            && Array.FindIndex(fields, one => one.Name == "before") is >= 0 and var before)
        {
            others[before] = _before;
        }

        _envelope = new(after, operation, LogicalValues.OfRow(events, row, mayBeText), others);
    }

    /// <inheritdoc/>
    public override DataType Type => _envelope.Row.Type;

    /// <summary>The field <c>op</c> of the last event; empty if it had none.</summary>
    public string Operation => _envelope.Operation;

    /// <summary>Whether the last event had a row.</summary>
    public bool HasRow => _envelope.Row.HasBegun;

    /// <summary>The row's fields whose unchanged TOAST values Debezium may send as null.</summary>
    public List<OmittedField> FieldsWithoutPlaceholder { get; }

    /// <summary>Whether the last event had a row <c>before</c>. Only known for rows with such fields.</summary>
    public bool HasOldRow => _before.HasBegun;

    private protected override DatumWalker Reader => _events;

    /// <summary>Makes the walker for all data with a result of <see cref="SchemaFormats.KeyOf"/>.</summary>
    /// <exception cref="SchemaException">The type is no change event.</exception>
    public static ChangeWalker Of(Schema schema, object key, Func<string, bool> mayBeText, ChangeSource source) => new(
        schema is JsonSchema json ? json.NewConnectWalker() : SchemaFormats.WalkerOf(schema, key), mayBeText, source);

    /// <summary>Makes the walker for the payloads with a <see cref="ConnectJson.Schema"/>.</summary>
    /// <exception cref="SchemaException">The type is no change event.</exception>
    public static ChangeWalker Of(JsonElement schema, Func<string, bool> mayBeText) =>
        new(new JsonWalker(schema), mayBeText);

    /// <summary>Whether the fields make a heartbeat, transaction marker, notification, DDL or message.</summary>
    internal static bool IsMetadata(HashSet<string> fields) => fields.SetEquals(["ts_ms"])
        || fields.IsSupersetOf(["status", "id", "event_count", "data_collections"])
        || fields.IsSupersetOf(["id", "type", "aggregate_type", "additional_data"])
        || fields.IsSupersetOf(["source", "ddl"])
        || fields.IsSupersetOf(["source", "op", "message"]);

    private protected override void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        (_envelope.Row.Target, _envelope.Row.HasBegun, _envelope.Operation) = (sink, false, _defaultOperation);
        _before.HasBegun = false;
        _events.Walk(datum, isFramed, _envelope);
    }

    private sealed class Presence : UnusedSink
    {
        public bool HasBegun { get; set; }

        public override void Begin() => HasBegun = true;
    }

    /// <summary>The sink of a whole event, which also takes the text of <c>op</c>.</summary>
    private sealed class Envelope(int after, int operation, LogicalValues row, ValueSink[] others) : IgnoringSink
    {
        public LogicalValues Row => row;

        public string Operation { get; set; } = "";

        public override void Bytes(ReadOnlySpan<byte> value) => Operation = Encoding.UTF8.GetString(value);

        public override ValueSink Part(int index) =>
            index == after ? row : index == operation ? this : others[index];
    }
}
