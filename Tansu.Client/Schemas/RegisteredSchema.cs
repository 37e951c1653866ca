using System.Text.Json.Nodes;

namespace Tansu.Client;

/// <summary>The name by which a schema refers to a version of a subject.</summary>
internal sealed record SchemaReference(string Name, string Subject, int Version);

/// <summary>A schema as the registry's API sends and takes it.</summary>
/// <param name="Format">AVRO, JSON or PROTOBUF.</param>
/// <param name="Text">The schema.</param>
/// <param name="References">The schemas that it refers to directly.</param>
internal sealed record RegisteredSchema(string Format, string Text, IReadOnlyList<SchemaReference> References)
{
    /// <summary>The id; 0 if it is unknown.</summary>
    public int Id { get; init; }

    /// <summary>The subject that has the schema, with its context; empty if it is unknown.</summary>
    public string Subject { get; init; } = "";

    /// <summary>The version in its subject; 0 if it is unknown.</summary>
    public int Version { get; init; }

    /// <summary>The GUID, by which a record's header may name the schema; null if it is unknown.</summary>
    public string? SchemaGuid { get; init; }

    /// <summary>Confluent's `metadata`; null for none.</summary>
    public JsonNode? Metadata { get; init; }

    /// <summary>Confluent's `ruleSet`; null for none.</summary>
    public JsonNode? RuleSet { get; init; }

    /// <summary>Reads an answer of the registry.</summary>
    /// <exception cref="InvalidOperationException">The answer has another form.</exception>
    public static RegisteredSchema Read(JsonNode answer) => new(
        (string?)answer["schemaType"] ?? "AVRO",
        (string)Needed(answer, "schema")!,
        [.. (answer["references"]?.AsArray() ?? []).Select(reference => new SchemaReference(
            (string)Needed(reference, "name")!,
            (string)Needed(reference, "subject")!,
            (int)Needed(reference, "version")))])
    {
        Id = (int?)answer["id"] ?? 0,
        Subject = (string?)answer["subject"] ?? "",
        Version = (int?)answer["version"] ?? 0,
        SchemaGuid = (string?)answer["guid"],
        Metadata = answer["metadata"],
        RuleSet = answer["ruleSet"],
    };

    /// <summary>The beginning of a subject that names its context, such as <c>:.test:</c>; empty for none.</summary>
    public static string ContextOf(string subject) =>
        subject.StartsWith(":.", StringComparison.Ordinal) ? subject[..(subject.IndexOf(':', 1) + 1)] : "";

    /// <summary>The subject of a reference. Without a context of its own, it is in this schema's.</summary>
    public string SubjectOf(SchemaReference reference) =>
        ContextOf(reference.Subject) is "" ? ContextOf(Subject) + reference.Subject : reference.Subject;

    /// <summary>Returns a property of an answer.</summary>
    /// <exception cref="InvalidOperationException">The answer lacks the property.</exception>
    public static JsonNode Needed(JsonNode? answer, string name) =>
        answer?[name] ?? throw new InvalidOperationException($"{name} is missing");

    /// <summary>Makes the body of a request. Only a subject in IMPORT mode takes id, GUID and version.</summary>
    public JsonObject ToJson()
    {
        var body = new JsonObject { ["schemaType"] = Format, ["schema"] = Text };
        Add("id", Id > 0 ? (JsonNode)Id : null);
        Add("version", Version > 0 ? (JsonNode)Version : null);
        Add("guid", SchemaGuid);
        Add("references", References.Count == 0 ? null : new JsonArray([.. References.Select(ToJson)]));
        Add("metadata", Metadata?.DeepClone());
        Add("ruleSet", RuleSet?.DeepClone());
        return body;

        void Add(string name, JsonNode? value)
        {
            if (value is not null)
            {
                body[name] = value;
            }
        }
    }

    private static JsonObject ToJson(SchemaReference reference) =>
        new() { ["name"] = reference.Name, ["subject"] = reference.Subject, ["version"] = reference.Version };
}
