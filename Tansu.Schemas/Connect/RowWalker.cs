using System.Text.Json;
using Tansu.Schemas.Formats;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>Hands a row from Kafka Connect, such as a flattened event, to a sink, with its logical types.</summary>
public sealed class RowWalker : DatumWalker
{
    private readonly DatumWalker _payloads;
    private readonly LogicalValues _row;

    /// <summary>Takes the same arguments as a <see cref="ChangeWalker"/>.</summary>
    /// <exception cref="SchemaException">The schema is no valid struct.</exception>
    public RowWalker(JsonElement schema, Func<string, bool> mayBeText)
        : this(new JsonWalker(schema), mayBeText)
    {
    }

    private RowWalker(DatumWalker payloads, Func<string, bool> mayBeText)
    {
        _payloads = payloads;
        _row = _payloads.Type.Kind == DataKind.Struct
            ? LogicalValues.OfRow(_payloads, _payloads.Type, mayBeText)
            : throw new SchemaException("the \"schema\" field does not describe a struct");
    }

    /// <inheritdoc/>
    public override DataType Type => _row.Type;

    private protected override DatumWalker Reader => _payloads;

    /// <summary>Like <see cref="SchemaFormats.WalkerOf"/>, but applies Connect's types if the schema has any.</summary>
    public static DatumWalker Of(Schema schema, object key, Func<string, bool> mayBeText)
    {
        var plain = SchemaFormats.WalkerOf(schema, key);
        var noted = schema is JsonSchema json ? json.NewConnectWalker() : plain;
        return noted.Type.Kind == DataKind.Struct && HasLogicalType(noted.Type)
            ? new RowWalker(noted, mayBeText)
            : plain;

        static bool HasLogicalType(DataType type) =>
            type.Connect is { IsShort: false } and not { Name: "", IsBytes: false } || type.Parts.Any(HasLogicalType);
    }

    private protected override void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        _row.Target = sink;
        _payloads.Walk(datum, isFramed, _row);
    }
}
