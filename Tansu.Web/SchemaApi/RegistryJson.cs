using System.Runtime.InteropServices;
using System.Text.Json;
using Microsoft.FSharp.Collections;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Web.SchemaApi;

/// <summary>Reads and writes the JSON of schemas, configurations and modes.</summary>
internal static partial class RegistryJson
{
    private const int MaxReferenceNameLength = 1024;
    private const int MaxConfigValueLength = 8000;

    private static readonly string[] Levels =
        ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];

    /// <summary>The fields of a request that null removes from a configuration.</summary>
    private static readonly string[] Settings =
    [
        "compatibility", "compatibilityPolicy", "compatibilityGroup", "normalize", "alias", "aliasForDeks",
        "validateFields", "validateNewSchemas", "validateRules",
        "defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet",
    ];

    /// <summary>The names of the modes, in the order of their numbers.</summary>
    private static readonly string[] Modes = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

    /// <summary>The formats of schemas.</summary>
    public static string[] Formats { get; } = ["JSON", "PROTOBUF", "AVRO"];

    /// <summary>Reads a schema. A null field counts as not sent.</summary>
    /// <exception cref="JsonException">The body is not of this form.</exception>
    public static SchemaRequest ReadSchema(RegistryCall call) => Read(call, body =>
    {
        var references = Field(body, "references")?.EnumerateArray().Take(SchemaRegistry.MaxReferences + 1).ToArray() ?? [];
        var text = Field(body, "schema")?.GetString();
        if (text?.Length > Schema.MaxLength || references.Length > SchemaRegistry.MaxReferences)
        {
            throw new RegistryException(
                RegistryError.SchemaTooLarge,
                $"A schema may have at most {Schema.MaxLength} characters and {SchemaRegistry.MaxReferences} "
                + "references.");
        }

        var (added, removed) = (ReadTags(body, "schemaTagsToAdd"), ReadTags(body, "schemaTagsToRemove"));
        return new SchemaRequest(
            Field(body, "schemaType")?.GetString() is { Length: > 0 } format ? format.ToUpperInvariant() : "AVRO",
            string.IsNullOrWhiteSpace(text) ? null : text,
            Array.ConvertAll(references, ReadReference))
        {
            Metadata = Field(body, "metadata") is { } metadata ? ReadContract(metadata, isRuleSet: false) : null,
            RuleSet = Field(body, "ruleSet") is { } rules ? ReadContract(rules, isRuleSet: true) : null,
            Normalizes = call.Is("normalize"),
            IsForced = call.Is("force"),
            Id = Field(body, "id")?.GetInt32() is > 0 and var id ? id : null,
            Version = Field(body, "version")?.GetInt32() is (> 0 or Registry.Latest) and var version ? version
                : added.Length + removed.Length > 0 ? Registry.Latest
                : null,
            AddedTags = added,
            RemovedTags = removed,
            InheritsTags = Field(body, "propagateSchemaTags")?.GetBoolean() == true,
            SchemaGuid = Field(body, "guid")?.GetString() is { Length: > 0 } guid ? Guid.Parse(guid) : null,
        };
    });

    /// <summary>Reads the values of a configuration, each as JSON. Null or an empty value removes one.</summary>
    /// <exception cref="JsonException">The body is not of this form.</exception>
    public static FSharpMap<string, string> ReadConfig(RegistryCall call) => Read(call, static body =>
    {
        var config = MapModule.Empty<string, string>();
        foreach (var field in body.EnumerateObject())
        {
            var value = field.Name switch
            {
                _ when field.Value.ValueKind == JsonValueKind.Null => Settings.Contains(field.Name) ? "" : null,
                "compatibility" or "compatibilityLevel" => $"\"{ReadLevel(field.Value.GetString()!)}\"",
                "compatibilityPolicy" => $"\"{ReadPolicy(field.Value.GetString()!)}\"",
                "normalize" or "validateFields" or "validateNewSchemas" or "validateRules" =>
                    field.Value.GetBoolean() ? "true" : "false",
                "alias" or "aliasForDeks" or "compatibilityGroup" =>
                    field.Value.GetString() is "" ? "" : field.Value.GetRawText(),
                "defaultMetadata" or "overrideMetadata" => ReadContract(field.Value, isRuleSet: false),
                "defaultRuleSet" or "overrideRuleSet" => ReadContract(field.Value, isRuleSet: true),
                _ => null,
            };
            if (value?.Length > MaxConfigValueLength)
            {
                throw new JsonException($"{field.Name} has more than {MaxConfigValueLength} characters");
            }

            // A client may send the level under one name, and null under the other.
            var name = field.Name is "compatibility" ? "compatibilityLevel" : field.Name;
            config = value is null || (value is "" && config.ContainsKey(name)) ? config : config.Add(name, value);
        }

        return config;
    });

    /// <summary>Reads a mode; null if the client removes it.</summary>
    /// <exception cref="JsonException">The body is not of this form.</exception>
    public static RegistryMode? ReadMode(RegistryCall call) => Read<RegistryMode?>(call, static body =>
        body.TryGetProperty("mode", out var sent) && sent.ValueKind == JsonValueKind.Null ? null
        : Array.IndexOf(Modes, Field(body, "mode")?.GetString()?.ToUpperInvariant()) is >= 0 and var index
            ? (RegistryMode)(index + 1)
            : throw new RegistryException(RegistryError.InvalidMode, $"Invalid mode. Valid values are {string.Join(", ", Modes)}."));

    /// <summary>The name of a mode in the API.</summary>
    public static string NameOf(RegistryMode mode) => Modes[(int)mode - 1];

    /// <summary>Makes the response with a mode.</summary>
    public static RegistryAnswer Of(RegistryMode mode) =>
        RegistryAnswer.Object(json => json.WriteString("mode", NameOf(mode)));

    /// <summary>Makes the response with a configuration. Confluent's API has two names for the level.</summary>
    public static RegistryAnswer Of(FSharpMap<string, string> config, string levelName) => RegistryAnswer.Object(json =>
    {
        foreach (var (name, value) in config.Where(static pair => pair.Value is not ""))
        {
            json.WritePropertyName(name is "compatibilityLevel" ? levelName : name);
            json.WriteRawValue(value);
        }
    });

    /// <summary>Writes the fields of a schema. As in Confluent's answers, Avro has no <c>schemaType</c>.</summary>
    public static void WriteSchema(this Utf8JsonWriter json, Guid guid, SchemaContent content, string text)
    {
        json.WriteString("guid", guid);
        if (content.Format != "AVRO")
        {
            json.WriteString("schemaType", content.Format);
        }

        if (content.References.Length > 0)
        {
            json.WriteStartArray("references");
            foreach (var reference in content.References)
            {
                json.WriteStartObject();
                json.WriteString("name", reference.Name);
                json.WriteString("subject", reference.Subject);
                json.WriteNumber("version", reference.Version);
                json.WriteEndObject();
            }

            json.WriteEndArray();
        }

        WriteUnlessEmpty(json, "metadata", content.Metadata);
        WriteUnlessEmpty(json, "ruleSet", content.RuleSet);
        json.WriteString("schema", text);
    }

    /// <summary>Writes the fields of a version, with its schema.</summary>
    public static void WriteVersion(this Utf8JsonWriter json, string subject, SubjectVersion version, SchemaContent content, string text)
    {
        json.WriteString("subject", subject);
        json.WriteNumber("version", version.Number);
        json.WriteNumber("id", version.Id);
        json.WriteSchema(version.SchemaGuid, content, text);
        WriteUnlessEmpty(json, "deleted", version.IsDeleted ? "true" : "");
    }

    private static void WriteUnlessEmpty(Utf8JsonWriter json, string name, string value)
    {
        if (value is not "")
        {
            json.WritePropertyName(name);
            json.WriteRawValue(value);
        }
    }

    private static T Read<T>(RegistryCall call, Func<JsonElement, T> read)
    {
        Workspace.Keep(MemoryCost.OfJson(call.Body), "The body");
        try
        {
            using var document = JsonDocument.Parse(call.Body, new JsonDocumentOptions { AllowDuplicateProperties = false });
            return read(document.RootElement);
        }
        catch (Exception wrong) when (wrong is InvalidOperationException or FormatException)
        {
            throw new JsonException($"a value is of the wrong type. {wrong.Message}", wrong);
        }
    }

    /// <summary>Metadata and rules become objects several times, so count their values before.</summary>
    private static string ReadContract(JsonElement sent, bool isRuleSet)
    {
        var text = JsonMarshal.GetRawUtf8Value(sent);
        var tokens = MemoryCost.TokensOf(text);
        if (tokens > DataContract.MaxLength || text.Length > 6 * DataContract.MaxLength)
        {
            throw new RegistryException(
                RegistryError.SchemaTooLarge,
                $"Metadata and rules may have at most {DataContract.MaxLength} characters.");
        }

        Workspace.Keep((200 * tokens) + (8L * text.Length), "The metadata");
        return DataContract.Read(sent, isRuleSet);
    }

    private static JsonElement? Field(JsonElement owner, string name) =>
        owner.TryGetProperty(name, out var value) && value.ValueKind != JsonValueKind.Null ? value : null;

    private static SchemaReference ReadReference(JsonElement sent) =>
        Field(sent, "name")?.GetString() is { Length: > 0 and <= MaxReferenceNameLength } name
        && Field(sent, "subject")?.GetString() is { Length: > 0 and <= SubjectName.MaxLength } subject
        && Field(sent, "version")?.GetInt32() is { } version
            ? new SchemaReference(name, subject, version)
            : throw new SchemaException($"a reference needs a subject, a version, and a name of at most {MaxReferenceNameLength} characters");

    private static string ReadPolicy(string sent) => sent.ToUpperInvariant() is ("STRICT" or "LENIENT") and var policy
        ? policy
        : throw new RegistryException(
            RegistryError.InvalidCompatibility, "Invalid compatibility policy. Valid values are STRICT and LENIENT.");

    private static string ReadLevel(string sent) => Array.Find(Levels, level => level.Equals(sent, StringComparison.OrdinalIgnoreCase))
        ?? throw new RegistryException(
            RegistryError.InvalidCompatibility, $"Invalid compatibility level. Valid values are {string.Join(", ", Levels)}.");
}
