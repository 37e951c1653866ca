using System.Buffers.Binary;
using System.Text;
using Tansu.Codec;

namespace Tansu.Schemas.Protobuf;

internal enum WireType { Varint, Fixed64, Bytes, StartGroup, EndGroup, Fixed32 }

/// <summary>A field as it stands in a message: its value is a number, or the bytes of a string or message.</summary>
internal readonly record struct Item(int Number, WireType Wire, ulong Value, ReadOnlyMemory<byte> Bytes)
{
    public string Text => Encoding.UTF8.GetString(Bytes.Span);
}

/// <summary>Reads and writes Protobuf's binary encoding.</summary>
internal static class Wire
{
    public static WireType Of(FieldType type) => type switch
    {
        FieldType.Double or FieldType.Fixed64 or FieldType.SFixed64 => WireType.Fixed64,
        FieldType.Float or FieldType.Fixed32 or FieldType.SFixed32 => WireType.Fixed32,
        FieldType.String or FieldType.Bytes or FieldType.Message => WireType.Bytes,
        FieldType.Group => WireType.StartGroup,
        _ => WireType.Varint,
    };

    /// <summary>The fields of a message, in their order.</summary>
    /// <exception cref="SchemaException">The bytes are malformed.</exception>
    public static IEnumerable<Item> Items(ReadOnlyMemory<byte> bytes)
    {
        for (var at = 0; at < bytes.Length;)
        {
            yield return Next(bytes, ref at, 0);
        }
    }

    /// <summary>
    /// The values that a reader finds for each known field, by number. The last value of a single field or a oneof
    /// wins, parts of a message are merged, and a zero without presence is left out.
    /// </summary>
    public static IEnumerable<(Field Field, IEnumerable<Item> Values)> Fields(
        ReadOnlyMemory<byte> bytes, Func<int, Field?> find)
    {
        var found = new Dictionary<Field, List<Item>>();
        var chosen = new Dictionary<Oneof, Field>();
        foreach (var item in Items(bytes))
        {
            if (find(item.Number) is not { } field)
            {
                continue;
            }

            if (item.Wire != field.Wire && !(item.Wire == WireType.Bytes && field.IsPackable))
            {
                throw Malformed();
            }

            if (field.Oneof is { } oneof)
            {
                if (chosen.TryGetValue(oneof, out var other) && other != field)
                {
                    found.Remove(other);
                }

                chosen[oneof] = field;
            }

            if (!found.TryGetValue(field, out var items))
            {
                found[field] = items = [];
            }

            items.Add(item);
        }

        return found.OrderBy(pair => pair.Key.Number)
            .Select(pair => (Field: pair.Key, Values: Values(pair.Key, pair.Value)))
            .Where(pair => pair.Values.Any());
    }

    /// <summary>Adds a number without a tag.</summary>
    public static void AddNumber(this List<byte> bytes, WireType wire, ulong value)
    {
        if (wire == WireType.Varint)
        {
            bytes.AddVarint(value);
            return;
        }

        for (var shift = 0; shift < (wire == WireType.Fixed32 ? 32 : 64); shift += 8)
        {
            bytes.Add((byte)(value >> shift));
        }
    }

    public static void AddTag(this List<byte> bytes, int number, WireType wire) =>
        bytes.AddVarint((ulong)number << 3 | (uint)wire);

    /// <summary>Begins a field whose content is added next. Returns the start for <see cref="Close"/>.</summary>
    public static int Open(this List<byte> bytes, int number, WireType wire)
    {
        bytes.AddTag(number, wire);
        if (wire == WireType.Bytes)
        {
            bytes.Add(0);
        }

        return bytes.Count;
    }

    /// <summary>Ends a group, or fills in a length. The content moves if its length needs several bytes.</summary>
    public static void Close(this List<byte> bytes, int number, WireType wire, int start)
    {
        if (wire == WireType.StartGroup)
        {
            bytes.AddTag(number, WireType.EndGroup);
            return;
        }

        Span<byte> length = stackalloc byte[Varint.MaxLongBytes];
        var count = Varint.Write(length, (ulong)(bytes.Count - start));
        bytes[start - 1] = length[0];
        if (count > 1)
        {
            bytes.InsertRange(start, length[1..count]);
        }
    }

    public static void AddItem(this List<byte> bytes, Item item)
    {
        bytes.AddTag(item.Number, item.Wire);
        switch (item.Wire)
        {
            case WireType.Bytes:
                bytes.AddVarint((ulong)item.Bytes.Length);
                bytes.AddRange(item.Bytes.Span);
                break;
            case WireType.StartGroup:
                bytes.AddRange(item.Bytes.Span);
                bytes.AddTag(item.Number, WireType.EndGroup);
                break;
            default:
                bytes.AddNumber(item.Wire, item.Value);
                break;
        }
    }

    public static Item With(this Field field, ulong value) => new(field.Number, field.Wire, value, default);

    public static Item With(this Field field, ReadOnlyMemory<byte> bytes) => new(field.Number, field.Wire, 0, bytes);

    private static IEnumerable<Item> Values(Field field, List<Item> items)
    {
        if (field.Label == Label.Repeated)
        {
            return items.SelectMany(item => item.Wire == field.Wire ? [item] : Unpack(field, item.Bytes));
        }

        if (field.Message is not null && items.Count > 1)
        {
            var merged = new List<byte>();
            items.ForEach(item => merged.AddRange(item.Bytes.Span));
            return [field.With(merged.ToArray())];
        }

        return field.HasPresence || items[^1] is not { Value: 0, Bytes.IsEmpty: true } ? [items[^1]] : [];
    }

    private static IEnumerable<Item> Unpack(Field field, ReadOnlyMemory<byte> bytes)
    {
        for (var at = 0; at < bytes.Length;)
        {
            yield return field.With(Number(bytes.Span, ref at, field.Wire));
        }
    }

    public static Item Next(ReadOnlyMemory<byte> bytes, ref int at, int depth)
    {
        var tag = Number(bytes.Span, ref at, WireType.Varint);
        var item = new Item((int)(tag >> 3), (WireType)(tag & 7), 0, default);
        switch (item.Wire)
        {
            case WireType.Bytes:
                var length = Number(bytes.Span, ref at, WireType.Varint);
                at += length <= (ulong)(bytes.Length - at) ? (int)length : throw Malformed();
                return item with { Bytes = bytes[(at - (int)length)..at] };
            case WireType.StartGroup when depth < Schema.MaxDepth:
                var (start, end) = (at, at);
                while (Next(bytes, ref at, depth + 1).Wire != WireType.EndGroup)
                {
                    end = at;
                }

                return item with { Bytes = bytes[start..end] };
            case WireType.EndGroup when depth > 0:
                return item;
            default:
                return item with { Value = Number(bytes.Span, ref at, item.Wire) };
        }
    }

    public static ulong Number(ReadOnlySpan<byte> bytes, ref int at, WireType wire)
    {
        switch (wire)
        {
            case WireType.Varint when Varint.TryRead(bytes, ref at, out var value):
                return value;
            case WireType.Fixed32 when BinaryPrimitives.TryReadUInt32LittleEndian(bytes[at..], out var value):
                at += 4;
                return value;
            case WireType.Fixed64 when BinaryPrimitives.TryReadUInt64LittleEndian(bytes[at..], out var value):
                at += 8;
                return value;
            default:
                throw Malformed();
        }
    }

    private static SchemaException Malformed() => new("the bytes are not a valid Protobuf encoding of their type");
}
