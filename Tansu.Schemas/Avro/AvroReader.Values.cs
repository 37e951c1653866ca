using System.Buffers.Binary;
using System.Text;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Avro;

// Checks the values of a datum, and hands them to a sink or makes objects of them.
internal ref partial struct AvroReader
{
    public static void Walk(AvroWalker walker, AvroNode root, ReadOnlySpan<byte> datum, ValueSink sink)
    {
        var reader = new AvroReader(datum, json: null);
        reader.Walk(walker, root, sink);
        if (!reader._rest.IsEmpty)
        {
            walker.Current = null;
            throw new SchemaException($"{reader._rest.Length} bytes follow the end of the datum");
        }
    }

    /// <summary>The valid string at the start of some bytes.</summary>
    public static string ReadText(ReadOnlySpan<byte> bytes)
    {
        new AvroReader(bytes, json: null).Text(out var text);
        return Encoding.UTF8.GetString(text);
    }

    public static AvroRecord ReadRecord(AvroType type, ref ReadOnlyMemory<byte> input)
    {
        var reader = new AvroReader(input.Span, json: null);
        var record = reader.Boxed(type, 0) as AvroRecord;
        input = record is not null && reader._rest.Length < input.Length
            ? input[^reader._rest.Length..]
            : throw new InvalidDataException("the datum is not a record");
        return record;
    }

    private void Walk(AvroWalker walker, AvroNode node, ValueSink sink)
    {
        walker.Current = node;
        Need(CountValue());
        if (node.Optional is { } union && Branch(union).Kind == AvroKind.Null)
        {
            sink.Null();
            return;
        }

        long number;
        ReadOnlySpan<byte> bytes;
        var type = node.Source;
        switch (type.Kind)
        {
            case var _ when node.IsJson:
                WalkJson(walker.Buffer, type, sink);
                break;
            case AvroKind.Null:
                sink.Null();
                break;
            case AvroKind.Boolean when Take(1, out bytes) && (bytes[0] <= 1 || Fail("a boolean is neither 0 nor 1")):
                sink.Number(bytes[0]);
                break;
            case AvroKind.Int when Number(out number) && (number == (int)number || Fail("an int exceeds 32 bits")):
            case AvroKind.Long when Number(out number):
                walker.HandNumber(node, number, sink);
                break;
            case AvroKind.Float when Take(4, out bytes):
                sink.Real(BinaryPrimitives.ReadSingleLittleEndian(bytes));
                break;
            case AvroKind.Double when Take(8, out bytes):
                sink.Real(BinaryPrimitives.ReadDoubleLittleEndian(bytes));
                break;
            case AvroKind.Bytes when Number(out number) && Take(number, out bytes):
            case AvroKind.Fixed when Take(type.Size, out bytes):
            case AvroKind.String when Text(out bytes):
                walker.HandBytes(node, bytes, sink);
                break;
            case AvroKind.Enum when Index(type, type.Symbols.Length, out var symbol):
                walker.Hand(type.Symbols[symbol], sink);
                break;
            case AvroKind.Union:
                WalkUnion(walker, node, sink);
                break;
            case AvroKind.Record:
                sink.Begin();
                for (var index = 0; index < node.Nodes.Length; index++)
                {
                    Walk(walker, node.Nodes[index], sink.Part(index));
                }

                sink.End();
                break;
            case AvroKind.Array or AvroKind.Map:
                WalkBlocks(walker, node, sink);
                break;
            default:
                throw new SchemaException(_reason!);
        }
    }

    private void WalkUnion(AvroWalker walker, AvroNode node, ValueSink sink)
    {
        var branch = Branch(node.Source);
        if (branch.Kind == AvroKind.Null)
        {
            sink.Null();
            return;
        }

        sink.Begin();
        for (var index = 0; index < node.Nodes.Length; index++)
        {
            if (node.Nodes[index].Source == branch)
            {
                Walk(walker, node.Nodes[index], sink.Part(index));
            }
            else
            {
                sink.Part(index).Null();
            }
        }

        sink.End();
    }

    private void WalkBlocks(AvroWalker walker, AvroNode node, ValueSink sink)
    {
        sink.Begin();
        node.ElementIndex = 0;
        while (true)
        {
            walker.Current = node;
            Need(Block(out var count, out var end));
            if (count == 0)
            {
                sink.End();
                return;
            }

            for (; count > 0; count--, node.ElementIndex++)
            {
                node.EntryBytesLeft = _rest.Length;
                for (var index = 0; index < node.Nodes.Length; index++)
                {
                    Walk(walker, node.Nodes[index], sink.Part(index));
                }
            }

            Need(EndsAt(end));
        }
    }

    private void WalkJson(JsonBuffer buffer, AvroType type, ValueSink sink)
    {
        using var json = buffer.Begin();
        var inner = new AvroReader(_rest, json) { _valuesLeft = _valuesLeft, _hasScales = true };
        Need(inner.Value(type, 0) || Fail(inner._reason!));
        _rest = inner._rest;
        _valuesLeft = inner._valuesLeft;
        buffer.End(json, sink);
    }

    private object? Boxed(AvroType type, int depth) => type.Kind switch
    {
        _ when !MayEnter(depth) || !CountValue() => throw new InvalidDataException(_reason),
        AvroKind.Null => null,
        AvroKind.Boolean when Take(1, out var bytes) => bytes[0] != 0,
        AvroKind.Int when Number(out var number) => (int)number,
        AvroKind.Long when Number(out var number) => number,
        AvroKind.Float when Take(4, out var bytes) => BinaryPrimitives.ReadSingleLittleEndian(bytes),
        AvroKind.Double when Take(8, out var bytes) => BinaryPrimitives.ReadDoubleLittleEndian(bytes),
        AvroKind.String when Number(out var length) && Take(length, out var bytes) => Encoding.UTF8.GetString(bytes),
        AvroKind.Bytes when Number(out var length) && Take(length, out var bytes) => bytes.ToArray(),
        AvroKind.Fixed when Take(type.Size, out var bytes) => bytes.ToArray(),
        AvroKind.Union when Index(type, type.Parts.Length, out var branch) => Boxed(type.Parts[branch], depth),
        AvroKind.Record or AvroKind.Array or AvroKind.Map => BoxedParts(type, depth + 1),
        _ => throw new InvalidDataException(_reason ?? $"{type} is not supported in a file"),
    };

    private object BoxedParts(AvroType type, int depth)
    {
        var (record, items) = (new AvroRecord(), new List<object?>());
        foreach (var field in type.Fields)
        {
            record[field.Name] = Boxed(field.Type, depth);
        }

        while (type.Kind != AvroKind.Record
            && (Block(out var count, out _) ? count : throw new InvalidDataException(_reason)) > 0)
        {
            for (; count > 0; count--)
            {
                if (type.Kind == AvroKind.Map)
                {
                    record[(string)Boxed(new(AvroKind.String), depth)!] = Boxed(type.Parts[0], depth);
                }
                else
                {
                    items.Add(Boxed(type.Parts[0], depth));
                }
            }
        }

        return type.Kind == AvroKind.Array ? items : record;
    }

    private AvroType Branch(AvroType union)
    {
        Need(Index(union, union.Parts.Length, out var index));
        return union.Parts[index];
    }

    private readonly void Need(bool fits)
    {
        if (!fits)
        {
            throw new SchemaException(_reason!);
        }
    }
}
