using Tansu.Schemas;

namespace Tansu.Tool.Records;

/// <summary>The schemas that have decoded the current record, by which its unions are told from its objects.</summary>
internal sealed class RecordSchemas
{
    private readonly Schema?[] _schemas = new Schema?[2];

    /// <summary>Sets the schema of the key or the value; null if none has decoded it.</summary>
    public void Set(bool isKey, Schema? schema) => _schemas[isKey ? 1 : 0] = schema;

    /// <summary>Returns the value inside a union such as <c>{"int":7}</c>, and any other JSON as it is.</summary>
    /// <param name="part">The part of the record that has the JSON.</param>
    /// <param name="json">Text that starts with a value, and may continue after it.</param>
    public ReadOnlySpan<byte> Unwrap(RecordPart part, ReadOnlySpan<byte> json)
    {
        if (json is not [(byte)'{', ..] || part == RecordPart.Header
            || _schemas[part == RecordPart.Key ? 1 : 0] is not { } schema)
        {
            return json;
        }

        var members = new JsonItems(json);
        if (!members.MoveNext() || !schema.HasBranch(JsonTokens.TextOf(members.Name)))
        {
            return json;
        }

        var inner = members.Rest;
        return members.MoveNext() ? json : JsonTokens.First(inner);
    }
}
