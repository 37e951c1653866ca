using System.Text.Json.Nodes;

namespace Tansu.Schemas.Tags;

/// <summary>Finds the tags of Avro and JSON Schema, which are in the property <c>confluent:tags</c>.</summary>
internal static class JsonTags
{
    private const string Property = "confluent:tags";
    private const int MaxScopeLength = 4096;

    private static readonly string[] Combinations = ["allOf", "anyOf", "oneOf"];
    private static readonly string[] Definitions = ["definitions", "$defs"];

    /// <summary>Lists the records and fields of a printed Avro schema, within a namespace.</summary>
    public static IEnumerable<TagPlace> InAvro(JsonNode? type, string space)
    {
        switch (type is JsonObject ? type["type"]?.ToString() : null)
        {
            case "record" or "error":
                space = type!["namespace"]?.ToString() ?? space;
                var name = $"{type["name"]}";
                TagPlace Named(JsonNode node, string path) =>
                    PlaceOf(node.AsObject(), $"{space}.{path}".TrimStart('.'), node != type) with { ShortPath = path };
                return type["fields"]!.AsArray()
                    .SelectMany(one => InAvro(one!["type"], space).Prepend(Named(one, $"{name}.{one["name"]}")))
                    .Prepend(Named(type, name));
            case ("array" or "map") and var kind:
                return InAvro(type![kind is "map" ? "values" : "items"], space);
            default:
                return (type as JsonArray ?? []).SelectMany(branch => InAvro(branch, space));
        }
    }

    /// <summary>Lists the objects and properties of a JSON Schema, such as <c>object.cards.array.object</c>.</summary>
    public static IEnumerable<TagPlace> InJsonSchema(JsonNode? node, string scope, bool isField = false)
    {
        if (node is not JsonObject schema)
        {
            return [];
        }

        if (scope.Length > MaxScopeLength)
        {
            throw new SchemaException($"for tags, the path of a field may have at most {MaxScopeLength} characters");
        }

        // A list of types counts as alternatives.
        string As(string type) => schema["type"] is JsonArray types
            ? $"{scope}anyof.{types.Count(other => string.CompareOrdinal($"{other}", type) < 0)}.{type}"
            : scope + type;
        var path = As("object");
        var isRecord = !isField && (schema.ContainsKey("properties") || KindOf(schema) is "object");
        return (isRecord ? [PlaceOf(schema, path, isField: false)] : Enumerable.Empty<TagPlace>())
            .Concat(Members(schema["properties"]).SelectMany(one => InJsonSchema(one.Value, $"{path}.{one.Key}.", true)
                .Prepend(PlaceOf(one.Value!.AsObject(), $"{path}.{one.Key}", isField: true))))
            .Concat(Definitions.SelectMany(
                key => Members(schema[key]).SelectMany(one => InJsonSchema(one.Value, $"{path}.{key}.{one.Key}."))))
            .Concat(InJsonSchema(schema["items"], $"{As("array")}."))
            .Concat(InJsonSchema(schema["not"], $"{scope}not."))
            .Concat(Combinations.SelectMany(key => (schema[key] as JsonArray ?? [])
                .OrderBy(RankOf, StringComparer.Ordinal)
                .SelectMany((one, index) => InJsonSchema(one, $"{scope}{key.ToLowerInvariant()}.{index}."))));
    }

    private static IEnumerable<KeyValuePair<string, JsonNode?>> Members(JsonNode? node) =>
        (node as JsonObject ?? []).Where(static member => member.Value is JsonObject);

    private static string KindOf(JsonObject schema) => schema.ContainsKey("$ref") ? "reference"
        : schema["type"] is JsonArray || Array.Exists(Combinations, schema.ContainsKey) ? "combined"
        : Array.Find(["const", "enum", "not"], schema.ContainsKey)
            ?? schema["type"]?.ToString().Replace("integer", "number", StringComparison.Ordinal)
            ?? (schema.ContainsKey("properties") ? "object" : schema.ContainsKey("items") ? "array" : "empty");

    /// <summary>Confluent's paths number alternatives in this order, and not as they are written.</summary>
    private static string RankOf(JsonNode? node)
    {
        if (node is not JsonObject schema)
        {
            return $"{node}";
        }

        var names = Members(schema["properties"]).Select(static one => one.Key).Order(StringComparer.Ordinal).ToList();
        return $"{KindOf(schema)}\0{schema["title"]}\0{schema["description"]}\0{names.Count:D6}"
            + string.Join('\0', names);
    }

    private static TagPlace PlaceOf(JsonObject owner, string path, bool isField) => new(
        new(path, isField, [.. (owner[Property] as JsonArray ?? []).Select(static tag => $"{tag}")]),
        tags =>
        {
            owner[Property] = new JsonArray([.. tags.Select(static tag => (JsonNode)tag)]);
            if (tags.Length == 0)
            {
                owner.Remove(Property);
            }
        });
}
