using System.Text.Json;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>Hands the whole payload of a <see cref="ConnectJson"/> to a sink, with its logical types.</summary>
public sealed class RowWalker : DatumWalker
{
    private readonly JsonWalker _payloads;
    private readonly LogicalValues _row;

    /// <summary>Takes the same arguments as a <see cref="ChangeWalker"/>.</summary>
    /// <exception cref="SchemaException">The schema is no valid struct.</exception>
    public RowWalker(JsonElement schema, Func<string, bool> mayBeText)
    {
        _payloads = new(schema);
        _row = _payloads.Type.Kind == DataKind.Struct
            ? LogicalValues.OfParts(_payloads.Type, mayBeText)
            : throw new SchemaException("the \"schema\" field does not describe a struct");
    }

    /// <inheritdoc/>
    public override DataType Type => _row.Type;

    /// <summary>The values of the last row that do not fit their columns.</summary>
    public RestValues Rest => _row.Rest;

    private protected override void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        _row.Target = sink;
        Rest.Clear();
        _payloads.Walk(datum, isFramed, _row);
    }
}
