using System.Runtime.InteropServices;
using System.Text.Json;
using Tansu.Schemas.Json;
using static Tansu.Schemas.Values.ConnectType;

namespace Tansu.Schemas.Connect;

/// <summary>A key or value as Kafka Connect's JsonConverter writes it, with or without its schema.</summary>
/// <param name="Schema">The part <c>schema</c>; undefined if there is none.</param>
/// <param name="Payload">The data.</param>
public readonly record struct ConnectJson(JsonElement Schema, JsonElement Payload)
{
    /// <summary>An event up to this length is far below every memory limit, so a second pass is not worth it.</summary>
    private const int SmallEventBytes = 16 << 10;

    /// <summary>The field <c>op</c> of a change event; empty if it has none.</summary>
    public string Operation => WordOf(Payload, "op") switch
    {
        "" when Payload.ValueKind == JsonValueKind.Object && ChangeWalker.IsMetadata([.. Payload.EnumerateObject()
            .Select(member => JsonText.Decode(JsonMarshal.GetRawUtf8PropertyName(member)))]) => ChangeWalker.Message,
        var operation => operation,
    };

    /// <summary>The field <c>after</c> of a change event; undefined if it has none.</summary>
    public JsonElement After => MemberOf(Payload, "after");

    /// <summary>The name of the schema; empty if it has none.</summary>
    public string TypeName => WordOf(Schema, "name");

    /// <summary>Whether the schema is that of a struct, so that the envelope is certainly Connect's.</summary>
    public bool HasStructSchema => WordOf(Schema, "type") == "struct"
        && MemberOf(Schema, "fields").ValueKind == JsonValueKind.Array;

    /// <summary>Splits a key or value.</summary>
    public static ConnectJson Split(JsonElement whole) =>
        whole.ValueKind == JsonValueKind.Object && whole.GetPropertyCount() <= 2
        && MemberOf(whole, "payload") is { ValueKind: not JsonValueKind.Undefined } payload
        && MemberOf(whole, "schema") is var schema
        && whole.GetPropertyCount() == (schema.ValueKind is JsonValueKind.Object or JsonValueKind.Null ? 2 : 1)
            ? new(schema, payload)
            : new(default, whole);

    /// <summary>Empties the unused row <c>before</c> of a large event, so that it counts toward no limit.</summary>
    public static ReadOnlyMemory<byte> WithoutOldRow(ReadOnlyMemory<byte> change)
    {
        var reader = new Utf8JsonReader(change.Span);
        try
        {
            while (change.Length > SmallEventBytes && reader.Read())
            {
                if (reader.TokenType != JsonTokenType.PropertyName || reader.ValueSpan.SequenceEqual("payload"u8))
                {
                    continue;
                }

                var isOldRow = reader.ValueSpan.SequenceEqual("before"u8);
                reader.Read();
                var start = (int)reader.BytesConsumed;
                reader.Skip();
                if (isOldRow)
                {
                    return reader.TokenType == JsonTokenType.EndObject
                        ? (byte[])[.. change.Span[..start], .. change.Span[(int)reader.TokenStartIndex..]]
                        : change;
                }
            }
        }
        catch (JsonException)
        {
            // The caller's parser rejects the event.
        }

        return change;
    }
}
