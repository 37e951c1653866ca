using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Domain.Schemas;

namespace Tansu.Engine.Schemas;

/// <summary>
/// Refuses metadata and rules that Confluent's registry refuses. Clients could not read them, and later versions would
/// inherit them. Unknown fields pass.
/// </summary>
internal static class ContractShape
{
    private const int MaxNameLength = 256;

    private static readonly string[] MigrationModes = ["UPGRADE", "DOWNGRADE", "UPDOWN"];
    private static readonly string[] RecordModes = ["WRITE", "READ", "WRITEREAD"];

    /// <exception cref="JsonException">A field has the wrong type.</exception>
    public static void CheckMetadata(JsonObject metadata)
    {
        MakeTexts(metadata["properties"]);
        RequireTexts(metadata["sensitive"]);
        foreach (var (_, tags) in ObjectOf(metadata["tags"]))
        {
            RequireTexts(tags);
        }
    }

    /// <exception cref="JsonException">A field has the wrong type.</exception>
    /// <exception cref="RegistryException">A rule is invalid.</exception>
    public static void CheckRuleSet(JsonObject ruleSet)
    {
        OneOf(ruleSet["enableAt"], "ALL", "CLIENT", "GATEWAY", "SERVER", "NONE");
        var names = new HashSet<string>();
        foreach (var list in (string[])["migrationRules", "domainRules", "encodingRules"])
        {
            foreach (var (index, rule) in ArrayOf(ruleSet[list]).Index())
            {
                var modes = list is "migrationRules" ? MigrationModes : RecordModes;
                if (ProblemOf(ObjectOf(rule), modes, names) is { } why)
                {
                    throw new RegistryException(RegistryError.InvalidRuleSet, $"Rule {index + 1} of {list} {why}.");
                }
            }
        }
    }

    private static string? ProblemOf(JsonObject rule, string[] modes, HashSet<string> names)
    {
        TextOf(rule["doc"]);
        TextOf(rule["expr"]);
        RequireTexts(rule["tags"]);
        MakeTexts(rule["params"]);
        OneOf(rule["kind"], "TRANSFORM", "CONDITION");
        if (rule["disabled"] is { } flag && flag.GetValueKind() is not (JsonValueKind.True or JsonValueKind.False))
        {
            throw MustBe(flag, "true or false");
        }

        var mode = OneOf(rule["mode"], [.. MigrationModes, .. RecordModes]) ?? "WRITEREAD";
        var (name, actions) = (TextOf(rule["name"]) ?? "", TextOf(rule["onSuccess"]) + TextOf(rule["onFailure"]));
        var isName = name.Length is > 0 and <= MaxNameLength && (char.IsLetter(name[0]) || name[0] is '_')
            && name.All(static letter => char.IsLetterOrDigit(letter) || letter is '_' or '-');
        return !isName ? $"needs a name of up to {MaxNameLength} letters, digits, _ and -, starting with a letter or _"
            : !names.Add(name) ? "has the name of another rule"
            : TextOf(rule["type"]) is null ? "needs a type, such as CEL"
            : !modes.Contains(mode) ? $"needs one of the modes {string.Join(", ", modes)}"
            : actions.Contains(',') && mode != modes[^1] ? $"needs the mode {modes[^1]} for two actions"
            : null;
    }

    /// <summary>Turns numbers and booleans in a map into strings, which are all that clients read there.</summary>
    private static void MakeTexts(JsonNode? map)
    {
        foreach (var (key, value) in ObjectOf(map).Where(static pair => pair.Value is not null).ToList())
        {
            map![key] = value is JsonValue ? value.ToString() : throw MustBe(value!, "a string");
        }
    }

    private static void RequireTexts(JsonNode? list)
    {
        if (ArrayOf(list).Any(static item => TextOf(item) is null))
        {
            throw MustBe(list!, "an array of strings");
        }
    }

    private static string? OneOf(JsonNode? node, params string[] words) => TextOf(node) is not { } word ? null
        : words.Contains(word) ? word
        : throw MustBe(node!, $"one of {string.Join(", ", words)}");

    private static string? TextOf(JsonNode? node) =>
        node?.GetValueKind() is null or JsonValueKind.String ? node?.ToString() : throw MustBe(node!, "a string");

    private static JsonObject ObjectOf(JsonNode? node) =>
        node is null ? [] : node as JsonObject ?? throw MustBe(node, "an object");

    private static JsonArray ArrayOf(JsonNode? node) =>
        node is null ? [] : node as JsonArray ?? throw MustBe(node, "an array");

    private static JsonException MustBe(JsonNode node, string what) =>
        new($"{node.GetPath().TrimStart('$', '.')} must be {what}");
}
