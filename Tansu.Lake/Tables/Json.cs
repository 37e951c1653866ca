using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Codec.Text;

namespace Tansu.Lake.Tables;

/// <summary>Reads and writes the JSON of metadata. A missing or unfit property is invalid data.</summary>
internal static class Json
{
    /// <summary>Each level of a nested column takes three levels of JSON.</summary>
    private const int MaxDepth = 512;

    public static JsonObject Parse(ReadOnlySpan<byte> text) =>
        JsonNode.Parse(text, null, new() { MaxDepth = MaxDepth }) as JsonObject
        ?? throw new InvalidDataException("a JSON object is expected");

    public static JsonObject Parse(string text) => Parse(Encoding.UTF8.GetBytes(text));

    public static byte[] ToBytes(this JsonNode node) => JsonOutput.Bytes(json => node.WriteTo(json));

    public static string ToText(this JsonNode node) => JsonOutput.Text(json => node.WriteTo(json));

    public static JsonArray Array(params IEnumerable<JsonNode?> items) => new([.. items]);

    public static JsonNode Need(this JsonNode node, string name) => node[name] ?? throw Missing(name);

    public static string Text(this JsonNode node, string name) => node.TextOrNull(name) ?? throw Missing(name);

    public static string? TextOrNull(this JsonNode? node, string name) =>
        node?[name] is JsonValue value && value.TryGetValue(out string? text) ? text : null;

    public static long Number(this JsonNode node, string name) => node.NumberOrNull(name) ?? throw Missing(name);

    public static long? NumberOrNull(this JsonNode? node, string name) => node?[name] switch
    {
        JsonValue value when value.TryGetValue(out long number) => number,
        JsonValue value when value.TryGetValue(out int number) => number,
        _ => null,
    };

    public static bool IsTrue(this JsonNode node, string name) => node[name]?.GetValueKind() == JsonValueKind.True;

    /// <summary>The elements of an array; none if the property is missing.</summary>
    public static IEnumerable<JsonNode> Items(this JsonNode node, string name) =>
        (node[name] as JsonArray ?? []).OfType<JsonNode>();

    /// <summary>The properties of an object; none if the object is missing.</summary>
    public static JsonObject Members(this JsonNode node, string name) => node[name] as JsonObject ?? [];

    private static InvalidDataException Missing(string name) => new($"the property {name} is missing");
}
