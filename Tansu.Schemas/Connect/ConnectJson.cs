using System.Text;
using System.Text.Json;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>A key or value as Kafka Connect's JsonConverter writes it, with or without its schema.</summary>
/// <param name="Schema">The part <c>schema</c>; undefined if there is none.</param>
/// <param name="Payload">The data.</param>
public readonly record struct ConnectJson(JsonItem Schema, JsonItem Payload)
{
    /// <summary>An event up to this length is far below every memory limit, so a second pass is not worth it.</summary>
    private const int SmallEventBytes = 16 << 10;

    /// <summary>The field <c>op</c> of a change event; empty if it has none.</summary>
    public string Operation => Encoding.UTF8.GetString(Payload.WordOf("op"u8)) switch
    {
        "" when Payload.Kind == JsonValueKind.Object
            && ChangeWalker.IsMetadata([.. Payload.Parts.Select(member => JsonText.Decode(member.Name.Content))]) =>
            ChangeWalker.Message,
        var operation => operation,
    };

    /// <summary>The field <c>after</c> of a change event; undefined if it has none.</summary>
    public JsonItem After => Payload.MemberOf("after"u8);

    /// <summary>The name of the schema; empty if it has none.</summary>
    public string TypeName => Encoding.UTF8.GetString(Schema.WordOf("name"u8));

    /// <summary>Whether the schema is that of a struct, so that the envelope is certainly Connect's.</summary>
    public bool HasStructSchema =>
        Schema.WordOf("type"u8).SequenceEqual("struct"u8) && Schema.MemberOf("fields"u8).Kind == JsonValueKind.Array;

    /// <summary>Splits a key or value.</summary>
    public static ConnectJson Split(JsonItem whole) =>
        whole is { Kind: JsonValueKind.Object } && whole.Count <= 2
        && whole.MemberOf("payload"u8) is { Kind: not JsonValueKind.Undefined } payload
        && whole.MemberOf("schema"u8) is var schema
        && whole.Count == (schema.Kind is JsonValueKind.Object or JsonValueKind.Null ? 2 : 1)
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
