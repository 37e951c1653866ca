using System.Text;
using System.Text.Json;
using Tansu.Schemas.Values;
using static Tansu.Schemas.Values.ConnectType;

namespace Tansu.Schemas.Json;

// Finds the type that the part `schema` of Kafka Connect's JsonConverter describes.
internal sealed partial class JsonWalker
{
    /// <exception cref="SchemaException">A field has no name of its own.</exception>
    public JsonWalker(JsonElement connectSchema) => _root = ConnectNodeOf("value", connectSchema, 0);

    private Node ConnectNodeOf(string name, JsonElement schema, int depth)
    {
        var notes = Of(schema, "name", prefix: "");
        Node? node = WordOf(schema, "type") switch
        {
            "boolean" => new(name, DataKind.Boolean),
            "int8" or "int16" or "int32" or "int64" => new(name, DataKind.Long),
            "float" or "double" => new(name, DataKind.Double),
            "string" or "bytes" => new(name, DataKind.Text),
            "array" when MayNest(1, depth) => new(name, DataKind.List, Inner("element", "items")),
            "map" when WordOf(MemberOf(schema, "keys"), "type") == "string" && MayNest(2, depth) =>
                new(name, DataKind.Map, new("key", DataKind.Text), Inner("value", "values")),
            "struct" when MemberOf(schema, "fields") is { ValueKind: JsonValueKind.Array } fields
                && MayNest(fields.GetArrayLength(), depth) => new(name, DataKind.Struct, FieldsOf(fields, depth + 1)),
            _ => null,
        };
        return Noted(name, node, notes);

        Node Inner(string part, string key) => ConnectNodeOf(part, MemberOf(schema, key), depth + 1);
    }

    /// <summary>A decimal stays JSON text: converters write a number or base64, whatever its type says.</summary>
    private static Node Noted(string name, Node? node, ConnectType? notes)
    {
        node = node is null || notes is { IsDecimal: true } ? new(name, DataKind.Text) { IsJson = true } : node;
        node.Connect = notes;
        return node;
    }

    private Node[] FieldsOf(JsonElement fields, int depth)
    {
        HashSet<string> names = [];
        return [.. fields.EnumerateArray().Select(one =>
            MemberOf(one, "field") is { ValueKind: JsonValueKind.String } text
            && Encoding.UTF8.GetString(PlainJson.TextOf(text)) is var name && names.Add(name)
                ? ConnectNodeOf(name, one, depth)
                : throw new SchemaException("a field in \"schema\" has a missing or duplicate name"))];
    }
}
