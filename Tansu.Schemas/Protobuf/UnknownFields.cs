using System.Text.Json;
using System.Text.Unicode;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>Writes the fields that a message's type does not declare. Only their wire types are known.</summary>
internal static class UnknownFields
{
    /// <summary>The values of each unknown field, under a name such as <c>#7</c>.</summary>
    /// <remarks>A reserved number was a field once, which a table with excluded fields may have had to omit.</remarks>
    public static ILookup<string, Item> Of(Message message, ReadOnlyMemory<byte> bytes, bool skipsReserved) =>
        Wire.Items(bytes)
            .Where(item => message.Find(item.Number) is null
                && !(skipsReserved && message.Reserved.Ranges.Exists(range => range.Contains(item.Number))))
            .ToLookup(item => $"#{item.Number}");

    /// <summary>Writes the values of one field, such as <c>[{"varint":5},{"text":"tea"}]</c>.</summary>
    public static void Write(IEnumerable<Item> values, Utf8JsonWriter json)
    {
        json.WriteStartArray();
        foreach (var item in values)
        {
            json.WriteStartObject();
            switch (item.Wire)
            {
                case WireType.Varint: json.WriteNumber("varint", item.Value); break;
                case WireType.Fixed32: json.WriteNumber("fixed32", item.Value); break;
                case WireType.Fixed64: json.WriteNumber("fixed64", item.Value); break;
                case WireType.StartGroup: json.WriteBase64String("group", item.Bytes.Span); break;
                case WireType.Bytes when Utf8.IsValid(item.Bytes.Span):
                    json.WritePropertyName("text");
                    json.WriteText(item.Bytes.Span);
                    break;
                default: json.WriteBase64String("bytes", item.Bytes.Span); break;
            }

            json.WriteEndObject();
        }

        json.WriteEndArray();
    }
}
