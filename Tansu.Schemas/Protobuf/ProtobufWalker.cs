using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text.Unicode;
using Tansu.Codec;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>Hands the fields of a message to a sink, as a reader with generated classes finds them.</summary>
internal sealed class ProtobufWalker : DatumWalker
{
    private readonly HashSet<Message> _path = [];
    private readonly ProtobufSchema _schema;
    private readonly ProtobufNode _root;

    public ProtobufWalker(ProtobufSchema schema, Message message) =>
        (_schema, _root) = (schema, SingleOf("value", new() { Type = FieldType.Message, Message = message }, 0));

    public override DataType Type => _root;

    private protected override void WalkDatum(ReadOnlyMemory<byte> datum, bool isFramed, ValueSink sink)
    {
        var message = _schema.TypeOf(datum.Span, isFramed, out var start);
        if (Checker.ProblemOf(message, datum.Span[start..]) is { } problem)
        {
            throw new SchemaException(problem);
        }

        Value(_root, new(1, WireType.Bytes, 0, datum[start..]), sink);
    }

    private protected override string KeyOf(DataType map)
    {
        var node = (ProtobufNode)map;
        var (field, key) = (node.Nodes[0].Source, node.Found[0]);
        return field.Type == FieldType.String ? key.Text : Scalars.TextOf(field, key.Value);
    }

    /// <summary>Finds the fields of a message in its JSON. Well-known types have JSON of their own.</summary>
    private static FieldFinder? FinderOf(Message? message) => message is not { WellKnownName: null }
        ? null
        : name => message.Fields.Find(field => field.JsonName == name) switch
        {
            null => (name, null),
            { IsMap: true, Message: { } entry } map => (map.Name, key => (key, FinderOf(entry.Find(2)!.Message))),
            var field => (field.Name, FinderOf(field.Message)),
        };

    /// <summary>The last value of a field of a built-in message.</summary>
    private static Item Last(ReadOnlyMemory<byte> bytes, int number)
    {
        Item last = default;
        for (var at = 0; at < bytes.Length;)
        {
            var item = Wire.Next(bytes, ref at, 0);
            last = item.Number == number ? item : last;
        }

        return last;
    }

    /// <summary>The next field of a message that the checker has passed. The common kinds take a short way.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Item Next(ReadOnlyMemory<byte> bytes, ReadOnlySpan<byte> span, ref int at)
    {
        if ((WireType)(span[at] & 7) is not (WireType.Varint or WireType.Bytes))
        {
            return Wire.Next(bytes, ref at, 0);
        }

        Varint.TryRead(span, ref at, out var tag);
        Varint.TryRead(span, ref at, out var value);
        if ((WireType)(tag & 7) == WireType.Varint)
        {
            return new((int)(tag >> 3), WireType.Varint, value, default);
        }

        at += (int)value;
        return new((int)(tag >> 3), WireType.Bytes, 0, bytes.Slice(at - (int)value, (int)value));
    }

    private static bool HasUnknown(Message message, ReadOnlyMemory<byte> bytes)
    {
        var span = bytes.Span;
        for (var at = 0; at < span.Length;)
        {
            if (message.Find(Next(bytes, span, ref at).Number) is null)
            {
                return true;
            }
        }

        return false;
    }

    private ProtobufNode NodeOf(Field field, int depth)
    {
        if (field is { IsMap: true, Message: { } entry })
        {
            var (key, value) = (SingleOf("key", entry.Find(1)!, depth), SingleOf("value", entry.Find(2)!, depth + 1));
            return new(field.Name, DataKind.Map, field, key, value);
        }

        return field.Label == Label.Repeated
            ? new(field.Name, DataKind.List, field, SingleOf("element", field, depth + 1))
            : SingleOf(field.Name, field, depth);
    }

    private ProtobufNode SingleOf(string name, Field field, int depth)
    {
        if (ProtobufNode.ScalarOf(name, field) is { } scalar)
        {
            return scalar;
        }

        var message = field.Message!;
        if (_path.Contains(message) || !MayNest(message.Fields.Count, depth))
        {
            return new(name, DataKind.Text, field) { IsJson = true, JsonFields = FinderOf(message) };
        }

        _path.Add(message);
        ProtobufNode[] parts = [.. message.Fields.Select(part => NodeOf(part, depth + 1))];
        _path.Remove(message);
        return new(name, DataKind.Struct, field, parts);
    }

    private void Value(ProtobufNode node, in Item item, ValueSink sink)
    {
        Current = node;
        if (node.Source.Message is not { } message)
        {
            Scalar(node.Source, item, sink);
        }
        else if (node.Kind == DataKind.Struct)
        {
            sink.Begin();
            Fields(node, item.Bytes, sink);
            sink.End();
        }
        else if (node.IsJson)
        {
            using var json = Buffer.Begin();
            new JsonDecoder(json) { IsLossless = true, SkipsReserved = Excludes }.Write(message, item.Bytes);
            Buffer.End(json, sink);
        }
        else
        {
            BuiltInValue(node, message, item.Bytes, sink);
            if (HasUnknown(message, item.Bytes))
            {
                KeepUnknown(node, item.Bytes);
            }
        }
    }

    private void KeepUnknown(ProtobufNode node, ReadOnlyMemory<byte> bytes)
    {
        foreach (var values in UnknownFields.Of(node.Source.Message!, bytes, skipsReserved: Excludes))
        {
            using var json = Buffer.Begin();
            UnknownFields.Write(values, json);
            json.Flush();
            Keep(node, Buffer.Written.Span, values.Key);
        }
    }

    /// <summary>Hands over the fields of a message, or the key and the value of a map's entry.</summary>
    private void Fields(ProtobufNode node, ReadOnlyMemory<byte> bytes, ValueSink sink)
    {
        var found = node.Found;
        try
        {
            Collect(node, bytes, sink);
            for (var index = 0; index < found.Length; index++)
            {
                var (part, partSink, isAbsent) = (node.Nodes[index], sink.Part(index), found[index].Number == 0);
                if (part.Kind is DataKind.List or DataKind.Map)
                {
                    Current = part;
                    if (isAbsent)
                    {
                        partSink.Begin();
                    }

                    partSink.End();
                }
                else if (isAbsent && part.Source.HasPresence && node.Kind != DataKind.Map)
                {
                    partSink.Null();
                }
                else
                {
                    Value(part, found[index], partSink);
                }
            }
        }
        finally
        {
            Array.Clear(found);
        }
    }

    // Elements go to their sinks at once. Of a single field the last value wins, and parts of a message are merged.
    private void Collect(ProtobufNode node, ReadOnlyMemory<byte> bytes, ValueSink sink)
    {
        var found = node.Found;
        var span = bytes.Span;
        Dictionary<int, ArrayBufferWriter<byte>>? merged = null;
        var hasUnknown = false;
        for (var at = 0; at < bytes.Length;)
        {
            var item = Next(bytes, span, ref at);
            var index = node.PositionOf(item.Number);
            if (index < 0)
            {
                hasUnknown = true;
                continue;
            }

            var (part, isFirst) = (node.Nodes[index], found[index].Number == 0);
            if (part.Kind is DataKind.List or DataKind.Map)
            {
                Elements(part, item, isFirst, sink.Part(index));
            }
            else if (!isFirst && part.Source.Message is not null)
            {
                if (!(merged ??= []).TryGetValue(index, out var whole))
                {
                    (merged[index] = whole = new()).Write(found[index].Bytes.Span);
                }

                whole.Write(item.Bytes.Span);
                item = item with { Bytes = whole.WrittenMemory };
            }
            else if (isFirst && part.Source.Oneof is { } oneof)
            {
                found[node.Chosen.GetValueOrDefault(oneof, index)] = default;
                node.Chosen[oneof] = index;
                merged?.Remove(index);
            }

            found[index] = item;
        }

        // Protobuf itself discards the unknown fields of a map's entry.
        if (hasUnknown && node.Kind == DataKind.Struct)
        {
            KeepUnknown(node, bytes);
        }
    }

    private void Elements(ProtobufNode node, in Item item, bool isFirst, ValueSink sink)
    {
        if (isFirst)
        {
            node.ElementIndex = 0;
            sink.Begin();
        }

        if (node.Kind == DataKind.Map)
        {
            Fields(node, item.Bytes, sink);
        }
        else if (item.Wire == node.Source.Wire)
        {
            Value(node.Nodes[0], item, sink.Part(0));
            node.ElementIndex++;
        }
        else
        {
            Current = node;
            var packed = item.Bytes.Span;
            for (var at = 0; at < packed.Length;)
            {
                Scalar(node.Source, node.Source.With(Wire.Number(packed, ref at, node.Source.Wire)), sink.Part(0));
            }
        }
    }

    private void Scalar(Field field, in Item item, ValueSink sink)
    {
        switch (field.Type)
        {
            case FieldType.String when !field.NeedsUtf8 && !Utf8.IsValid(item.Bytes.Span):
                throw new SchemaException("a string is not UTF-8");
            case FieldType.String or FieldType.Bytes:
                sink.Bytes(item.Bytes.Span);
                break;
            case FieldType.Enum:
                Hand(Scalars.TextOf(field, item.Value), sink);
                break;
            case FieldType.Float:
                sink.Real(BitConverter.UInt32BitsToSingle((uint)item.Value));
                break;
            case FieldType.Double:
                sink.Real(BitConverter.UInt64BitsToDouble(item.Value));
                break;
            case FieldType.UInt64 or FieldType.Fixed64:
                sink.Unscaled(item.Value);
                break;
            default:
                sink.Number(field.Type switch
                {
                    FieldType.Bool => item.Value == 0 ? 0 : 1,
                    FieldType.Int32 or FieldType.SFixed32 => (int)item.Value,
                    FieldType.UInt32 or FieldType.Fixed32 => (uint)item.Value,
                    FieldType.SInt32 => Varint.FromZigZag((uint)item.Value),
                    FieldType.SInt64 => Varint.FromZigZag(item.Value),
                    _ => (long)item.Value,
                });
                break;
        }
    }

    private void Time(ProtobufNode node, long seconds, int nanos, ValueSink sink)
    {
        sink.Time(node.Kind, Math.BigMul(seconds, 1_000_000) + (nanos / 1000));
        if (nanos % 1000 == 0)
        {
            return;
        }

        var exact = Math.BigMul(seconds, Written.NanosPerSecond) + nanos;
        if ((node.Kind == DataKind.Time ? Written.TimeText(exact) : Written.TimestampText(exact)) is { } text)
        {
            KeepText(node, node.Kind == DataKind.Time ? text : text + "Z");
        }
    }

    private void BuiltInValue(ProtobufNode node, Message message, ReadOnlyMemory<byte> bytes, ValueSink sink)
    {
        int Part(int number) => (int)Last(bytes, number).Value;

        var first = Last(bytes, 1);
        switch (node.Kind)
        {
            case DataKind.Timestamp:
                Time(node, (long)first.Value, Part(2), sink);
                break;
            case DataKind.Time:
                Time(node, (Part(1) * 3600L) + (Part(2) * 60L) + Part(3), Part(4), sink);
                break;
            case DataKind.Date when bytes.IsEmpty:
                sink.Null();
                break;
            case DataKind.Date:
                var (year, month, day) = (Part(1), Part(2), Part(3));
                if ((year, month, day) is ( >= 1 and <= 9999, >= 1 and <= 12, >= 1)
                    && day <= DateTime.DaysInMonth(year, month))
                {
                    sink.Number((new DateTime(year, month, day) - DateTime.UnixEpoch).Days);
                }
                else
                {
                    var json = System.Text.Encoding.ASCII.GetBytes($"\"{year}-{month}-{day}\"");
                    sink.Unfit(json, "the date is not a valid day in the years 1 to 9999");
                }

                break;
            case var _ when message.Fields.Count == 1:
                Scalar(message.Fields[0], first, sink);
                break;
            case DataKind.Decimal:
                sink.Digits(first.Bytes.Span, Part(3), node);
                break;
            default:
                var unscaled = Decimals.Shift(Decimals.OfBytes(first.Bytes.Span), 0, Decimals.MaxPrecision);
                Hand(Decimals.TextOf(unscaled, Part(3)), sink);
                break;
        }
    }
}
