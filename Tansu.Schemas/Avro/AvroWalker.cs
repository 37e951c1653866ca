using Tansu.Schemas.Values;

namespace Tansu.Schemas.Avro;

/// <summary>A type in common terms, with the Avro type that encodes it.</summary>
internal sealed class AvroNode(string name, DataKind kind, AvroType source, params AvroNode[] parts)
    : DataType(name, kind, parts)
{
    public AvroType Source => source;

    public AvroNode[] Nodes => parts;

    /// <summary>The union of the source and null, whose index stands before the value.</summary>
    public AvroType? Optional { get; set; }

    /// <summary>The microseconds in a unit of a time; 0 for nanoseconds.</summary>
    public int Unit { get; init; } = 1;

    /// <summary>The bytes of the datum from the start of the entry that is being read in a map.</summary>
    public int EntryBytesLeft { get; set; }
}

/// <summary>Maps the types of an Avro schema to common ones. An invalid logical type counts as none.</summary>
internal sealed class AvroWalker : DatumWalker
{
    private readonly HashSet<AvroType> _path = [];
    private readonly AvroNode _root;
    private readonly bool _isRaw;
    private ReadOnlyMemory<byte> _datum;

    public AvroWalker(AvroType root, bool isRaw) => (_root, _isRaw) = (NodeOf("value", root, 0), isRaw);

    public override DataType Type => _root;

    /// <summary>Hands over bytes or text. A decimal that is stored as bytes lacks its scale, so it is kept.</summary>
    public void HandBytes(AvroNode node, ReadOnlySpan<byte> bytes, ValueSink sink)
    {
        if (node.Kind == DataKind.Decimal)
        {
            sink.Digits(bytes, node.Scale, node);
            return;
        }

        sink.Bytes(bytes);
        if (node.Source.Logical is { IsDecimal: true } logical
            && (ConnectRow is null || node.Connect is not { IsDecimal: true }))
        {
            KeepText(node, logical.TextOf(bytes) ?? throw new SchemaException(
                $"the decimal is invalid, or has more than {Written.MaxDigits} digits"));
        }
    }

    /// <summary>Hands over a whole number, a date or a time.</summary>
    public void HandNumber(AvroNode node, long number, ValueSink sink)
    {
        switch (node)
        {
            case { Kind: DataKind.Int or DataKind.Long }: sink.Number(number); break;
            case { Unit: not 0 }: sink.Time(node.Kind, Math.BigMul(number, node.Unit)); break;
            case var _ when number % 1000 == 0: sink.Number(number / 1000); break;
            default:
                sink.Number((number / 1000) - (number < 0 ? 1 : 0));
                KeepNumber(node, number);
                break;
        }
    }

    private protected override void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        _datum = datum;
        try
        {
            if (_isRaw)
            {
                HandBytes(_root, datum.Span, sink);
            }
            else
            {
                AvroReader.Walk(this, _root, datum.Span, sink);
            }
        }
        finally
        {
            _datum = default;
        }
    }

    private protected override string KeyOf(DataType map) =>
        AvroReader.ReadText(_datum.Span[^((AvroNode)map).EntryBytesLeft..]);

    private static AvroNode ScalarOf(string name, AvroType type)
    {
        var unit = (int)((type.Logical?.UnitNanos ?? 0) / 1000);
        return (type.Kind, type.Logical) switch
        {
            (_, { Kind: LogicalKind.Date }) => new(name, DataKind.Date, type),
            (_, { Kind: LogicalKind.Time }) => new(name, DataKind.Time, type) { Unit = unit },
            (_, { Kind: LogicalKind.Timestamp }) => new(name, DataKind.Timestamp, type) { Unit = unit },
            (_, { Kind: LogicalKind.LocalTimestamp }) => new(name, DataKind.LocalTimestamp, type) { Unit = unit },
            (_, { Kind: LogicalKind.Decimal, Precision: <= Decimals.MaxPrecision } number) =>
                new(name, DataKind.Decimal, type) { Precision = number.Precision, Scale = number.Scale },
            (AvroKind.Boolean, _) => new(name, DataKind.Boolean, type),
            (AvroKind.Int, _) => new(name, DataKind.Int, type),
            (AvroKind.Long, _) => new(name, DataKind.Long, type),
            (AvroKind.Float, _) => new(name, DataKind.Float, type),
            (AvroKind.Double, _) => new(name, DataKind.Double, type),
            (AvroKind.Bytes or AvroKind.Fixed, _) => new(name, DataKind.Bytes, type),
            (AvroKind.Null or AvroKind.String, _) => new(name, DataKind.Text, type),
            (AvroKind.Enum, _) => new(name, DataKind.Text, type) { IsEnum = true },
            _ => new(name, DataKind.Text, type) { IsJson = true },
        };
    }

    private AvroNode NodeOf(string name, AvroType type, int depth)
    {
        switch (type.Kind)
        {
            case AvroKind.Union when type.IsPlainUnion:
                var node = NodeOf(name, type.Parts[type.Parts[0].Kind == AvroKind.Null ? ^1 : 0], depth);
                node.Optional = type;
                return node;
            case AvroKind.Union when MayNest(type.Parts.Length, depth):
                return new(name, DataKind.Struct, type, BranchesOf(type, depth + 1));
            case AvroKind.Record when !_path.Contains(type) && MayNest(type.Fields.Length, depth):
                _path.Add(type);
                var fields = Array.ConvertAll(type.Fields, field => NodeOf(field.Name, field.Type, depth + 1));
                _path.Remove(type);
                return new(name, DataKind.Struct, type, fields)
                {
                    Connect = ConnectType.Of(type.Source, "connect.name"),
                };
            case AvroKind.Array when MayNest(1, depth):
                return new(name, DataKind.List, type, NodeOf("element", type.Parts[0], depth + 1))
                {
                    Connect = ConnectType.Of(type.Source, "connect.name"),
                };
            case AvroKind.Map when MayNest(2, depth):
                var key = ScalarOf("key", new(AvroKind.String));
                return new(name, DataKind.Map, type, key, NodeOf("value", type.Parts[0], depth + 1));
            default:
                var scalar = ScalarOf(name, type);
                scalar.Connect = ConnectType.Of(type.Source, "connect.name");
                return scalar;
        }
    }

    // A branch has the simple name of its type, unless another branch shares that name.
    private AvroNode[] BranchesOf(AvroType union, int depth)
    {
        var byName = union.Parts.ToLookup(branch => AvroType.SimpleNameOf(branch.FullName));
        return Array.ConvertAll(Array.FindAll(union.Parts, branch => branch.Kind != AvroKind.Null), branch =>
        {
            var name = AvroType.SimpleNameOf(branch.FullName);
            return NodeOf(byName[name].Count() == 1 ? name : branch.FullName, branch, depth);
        });
    }
}
