using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>Writes a message that the checker has passed in Protobuf's JSON form.</summary>
internal sealed class JsonDecoder(Utf8JsonWriter json, bool isReadable = false)
{
    // Names of fields and enum values may be much longer than their numbers.
    private const int MaxBytes = 32 * 1024 * 1024;

    /// <summary>The most oneofs that are compared with each other without a hash table.</summary>
    private const int MaxOneofs = 32;

    private readonly long _start = json.BytesCommitted + json.BytesPending;

    /// <summary>For the zeros: the rising numbers of written fields, in each message up to the current one.</summary>
    private readonly List<int> _written = [];

    /// <summary>Whether absent fields without presence are written too, as 0, false or the like.</summary>
    public bool WritesZeros { get; init; }

    /// <summary>Whether unknown fields are written too, and a string that is not UTF-8 is rejected.</summary>
    public bool IsLossless { get; init; }

    /// <summary>Whether unknown fields with reserved numbers are left out even so.</summary>
    public bool SkipsReserved { get; init; }

    /// <summary>Writes a message, and its type's name if a reader cannot know that.</summary>
    public void Write(Message message, ReadOnlyMemory<byte> bytes, bool namesType = false)
    {
        var unknown = IsLossless ? UnknownFields.Of(message, bytes, SkipsReserved) : null;
        if (unknown is not { Count: > 0 } && message.WellKnownName is { } name && WritesWellKnown(name, message, bytes))
        {
            return;
        }

        json.WriteStartObject();
        if (namesType)
        {
            json.WriteString(JsonEncoder.TypeKey, message.FullName);
        }

        var first = _written.Count;
        if (IsInOrder(message, bytes))
        {
            WriteInOrder(message, bytes);
        }
        else
        {
            WriteMerged(message, bytes);
        }

        if (WritesZeros)
        {
            WriteZeros(message, first);
        }

        foreach (var values in unknown ?? Enumerable.Empty<IGrouping<string, Item>>())
        {
            json.WritePropertyName(values.Key);
            UnknownFields.Write(values, json);
        }

        json.WriteEndObject();
    }

    private static IEnumerable<Item> Values(Message message, ReadOnlyMemory<byte> bytes, int number) =>
        Wire.Fields(bytes, message.Find).Where(found => found.Field.Number == number).SelectMany(found => found.Values);

    private static string? TextOf(Field field, Item item) =>
        WrittenTypes.TextOf(field, number => Values(field.Message!, item.Bytes, number).LastOrDefault());

    /// <summary>Whether no field replaces another, or comes too late. Serializers write messages like that.</summary>
    private static bool IsInOrder(Message message, ReadOnlyMemory<byte> bytes)
    {
        var lastNumber = 0;
        List<Oneof>? chosen = null;
        for (var at = 0; at < bytes.Length;)
        {
            var item = Wire.Next(bytes, ref at, 0);
            if (message.Find(item.Number) is not { } field)
            {
                continue;
            }

            var isPacked = item.Wire == WireType.Bytes && field.IsPackable && !item.Bytes.IsEmpty;
            if ((item.Wire != field.Wire && !isPacked) || item.Number < lastNumber
                || (field.Label != Label.Repeated && (item.Number == lastNumber || field.IsMap)))
            {
                return false;
            }

            if (field.Oneof is { } oneof && oneof.Fields.Count != 1)
            {
                chosen ??= [];
                if (chosen.Count == MaxOneofs || chosen.Contains(oneof))
                {
                    return false;
                }

                chosen.Add(oneof);
            }

            lastNumber = item.Number;
        }

        return true;
    }

    private void WriteInOrder(Message message, ReadOnlyMemory<byte> bytes)
    {
        // The repeated field whose array is open, or whose entries are being collected.
        Field? open = null;
        List<Item>? entries = null;
        for (var at = 0; at < bytes.Length;)
        {
            var item = Wire.Next(bytes, ref at, 0);
            if (message.Find(item.Number) is not { } field
                || (item is { Value: 0, Bytes.IsEmpty: true } && !field.HasPresence))
            {
                continue;
            }

            if (field != open)
            {
                Close(open, entries);
                WriteName(field);
                open = field.Label == Label.Repeated ? field : null;
                entries = open is { IsMap: true } ? [] : null;
                if (open is not null && entries is null)
                {
                    json.WriteStartArray();
                }
            }

            if (entries is not null)
            {
                entries.Add(item);
            }
            else if (item.Wire == field.Wire)
            {
                WriteValue(field, item);
            }
            else
            {
                WritePacked(field, item.Bytes.Span);
            }
        }

        Close(open, entries);
    }

    private void WritePacked(Field field, ReadOnlySpan<byte> numbers)
    {
        for (var at = 0; at < numbers.Length;)
        {
            WriteValue(field, field.With(Wire.Number(numbers, ref at, field.Wire)));
        }
    }

    private void Close(Field? repeated, List<Item>? entries)
    {
        if (entries is not null)
        {
            WriteField(repeated!, entries);
        }
        else if (repeated is not null)
        {
            json.WriteEndArray();
        }
    }

    private void WriteMerged(Message message, ReadOnlyMemory<byte> bytes)
    {
        foreach (var (field, values) in Wire.Fields(bytes, message.Find))
        {
            WriteName(field);
            WriteField(field, values);
        }
    }

    private void WriteName(Field field)
    {
        json.WritePropertyName(field.JsonName);
        if (WritesZeros)
        {
            _written.Add(field.Number);
        }
    }

    private void WriteZeros(Message message, int first)
    {
        foreach (var field in message.Fields)
        {
            if (!field.HasPresence && CollectionsMarshal.AsSpan(_written)[first..].BinarySearch(field.Number) < 0)
            {
                json.WritePropertyName(field.JsonName);
                WriteValue(field, default);
            }
        }

        CollectionsMarshal.SetCount(_written, first);
    }

    private bool WritesWellKnown(string name, Message message, ReadOnlyMemory<byte> bytes)
    {
        if (name is "Timestamp" or "Duration")
        {
            var seconds = (long)Values(message, bytes, 1).LastOrDefault().Value;
            var nanos = (int)Values(message, bytes, 2).LastOrDefault().Value;
            if (WellKnown.TimeText(name, seconds, nanos) is not { } text)
            {
                return false;
            }

            json.WriteStringValue(text);
        }
        else if (name == "FieldMask")
        {
            json.WriteStringValue(
                string.Join(',', Values(message, bytes, 1).Select(path => Field.CamelCase(path.Text))));
        }
        else if (name == "Value")
        {
            var (field, values) = Wire.Fields(bytes, message.Find).FirstOrDefault();
            WriteField(field ?? message.Fields[0], values ?? []);
        }
        else if (WellKnown.IsWrapper(name))
        {
            WriteField(message.Fields[0], Values(message, bytes, 1));
        }
        else
        {
            return false;
        }

        return true;
    }

    private void WriteField(Field field, IEnumerable<Item> values)
    {
        if (field is { IsMap: true, Message: { } entry })
        {
            var last = new OrderedDictionary<string, Item>();
            foreach (var item in values)
            {
                var key = Values(entry, item.Bytes, 1).LastOrDefault();
                var type = entry.Find(1)!;
                last[type.Type == FieldType.String ? key.Text : Scalars.TextOf(type, key.Value)] = item;
            }

            json.WriteStartObject();
            foreach (var (key, item) in last)
            {
                json.WritePropertyName(key);
                WriteField(entry.Find(2)!, Values(entry, item.Bytes, 2));
            }

            json.WriteEndObject();
        }
        else if (field.Label == Label.Repeated)
        {
            json.WriteStartArray();
            foreach (var item in values)
            {
                WriteValue(field, item);
            }

            json.WriteEndArray();
        }
        else
        {
            WriteValue(field, values.LastOrDefault());
        }
    }

    private void WriteValue(Field field, Item item)
    {
        if (json.BytesCommitted + json.BytesPending - _start > MaxBytes)
        {
            throw new SchemaException($"the record exceeds {MaxBytes >> 20} MiB as JSON");
        }

        switch (field.Type)
        {
            case FieldType.Message when isReadable && TextOf(field, item) is { } text:
                json.WriteStringValue(text);
                break;
            case FieldType.Message or FieldType.Group:
                Write(field.Message!, item.Bytes);
                break;
            case FieldType.String when IsLossless && !Utf8.IsValid(item.Bytes.Span):
                throw new SchemaException("a string is not UTF-8");
            case FieldType.String:
                json.WriteText(item.Bytes.Span);
                break;
            case FieldType.Bytes:
                json.WriteBase64StringValue(item.Bytes.Span);
                break;
            case FieldType.Enum when WellKnown.IsNull(field):
                json.WriteNullValue();
                break;
            case FieldType.Enum when field.Enum!.Names.ContainsKey((int)item.Value):
            case FieldType.Float when !float.IsFinite(BitConverter.UInt32BitsToSingle((uint)item.Value)):
            case FieldType.Double when !double.IsFinite(BitConverter.UInt64BitsToDouble(item.Value)):
            case FieldType.Int64 or FieldType.UInt64 or FieldType.SInt64 or FieldType.Fixed64 or FieldType.SFixed64:
                json.WriteStringValue(Scalars.TextOf(field, item.Value));
                break;
            case FieldType.Int32 or FieldType.SFixed32:
                json.WriteNumberValue((int)item.Value);
                break;
            default:
                json.WriteRawValue(Scalars.TextOf(field, item.Value), skipInputValidation: true);
                break;
        }
    }
}
