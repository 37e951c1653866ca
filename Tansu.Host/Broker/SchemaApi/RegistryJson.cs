using System.Runtime.InteropServices;
using System.Text.Json;
using Microsoft.FSharp.Collections;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Host.SchemaApi;

/// <summary>Reads and writes the JSON of schemas, configurations and modes. A null field counts as not sent.</summary>
internal static class RegistryJson
{
    private const int MaxReferenceNameLength = 1024;
    private const int MaxConfigValueLength = 8000;

    private static readonly string[] Levels =
        ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];

    /// <summary>The names of the modes, in the order of their numbers.</summary>
    private static readonly string[] Modes = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

    /// <summary>The formats of schemas.</summary>
    public static string[] Formats { get; } = ["JSON", "PROTOBUF", "AVRO"];

    /// <summary>Reads a schema.</summary>
    /// <exception cref="JsonException">The body is not of this form.</exception>
    public static SchemaRequest ReadSchema(RegistryCall call) => Read(call, body =>
    {
        var references = Field(body, "references")?.EnumerateArray().Take(SchemaRegistry.MaxReferences + 1).ToArray() ?? [];
        var text = Field(body, "schema")?.GetString();
        if (text?.Length > Schema.MaxLength || references.Length > SchemaRegistry.MaxReferences)
        {
            throw new RegistryException(
                RegistryError.SchemaTooLarge,
                $"A schema has at most {Schema.MaxLength} characters and {SchemaRegistry.MaxReferences} references.");
        }

        return new SchemaRequest(
            Field(body, "schemaType")?.GetString() is { Length: > 0 } format ? format.ToUpperInvariant() : "AVRO",
            string.IsNullOrWhiteSpace(text) ? null : text,
            Array.ConvertAll(references, ReadReference))
        {
            Metadata = Field(body, "metadata") is { } metadata ? ReadContract(metadata) : null,
            RuleSet = Field(body, "ruleSet") is { } rules ? ReadContract(rules) : null,
            Normalizes = call.Is("normalize"),
            Id = Field(body, "id")?.GetInt32() is > 0 and var id ? id : null,
            Version = Field(body, "version")?.GetInt32() is > 0 and var version ? version : null,
            SchemaGuid = Field(body, "guid")?.GetString() is { Length: > 0 } guid ? Guid.Parse(guid) : null,
        };
    });

    /// <summary>Reads the values of a configuration, each as JSON. An empty value removes the setting.</summary>
    /// <exception cref="JsonException">The body is not of this form.</exception>
    public static FSharpMap<string, string> ReadConfig(RegistryCall call) => Read(call, static body =>
    {
        var config = MapModule.Empty<string, string>();
        foreach (var field in body.EnumerateObject().Where(static field => field.Value.ValueKind != JsonValueKind.Null))
        {
            var value = field.Name switch
            {
                "compatibility" or "compatibilityLevel" => $"\"{ReadLevel(field.Value.GetString()!)}\"",
                "normalize" or "validateFields" or "validateRules" => field.Value.GetBoolean() ? "true" : "false",
                "alias" or "compatibilityGroup" => field.Value.GetString() is "" ? "" : field.Value.GetRawText(),
                "defaultMetadata" or "overrideMetadata" or "defaultRuleSet" or "overrideRuleSet" =>
                    ReadContract(field.Value),
                _ => null,
            };
            if (value?.Length > MaxConfigValueLength)
            {
                throw new JsonException($"{field.Name} has more than {MaxConfigValueLength} characters");
            }

            config = value is null ? config : config.Add(field.Name is "compatibility" ? "compatibilityLevel" : field.Name, value);
        }

        return config;
    });

    /// <summary>Reads a mode.</summary>
    /// <exception cref="JsonException">The body is not of this form.</exception>
    public static RegistryMode ReadMode(RegistryCall call) => Read(call, static body =>
        Array.IndexOf(Modes, Field(body, "mode")?.GetString()?.ToUpperInvariant()) is >= 0 and var index
            ? (RegistryMode)(index + 1)
            : throw new RegistryException(RegistryError.InvalidMode, $"Invalid mode. Valid values are {string.Join(", ", Modes)}."));

    /// <summary>Makes the response with a mode.</summary>
    public static RegistryAnswer Of(RegistryMode mode) => RegistryAnswer.Object(json => json.WriteString("mode", Modes[(int)mode - 1]));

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
    private static string ReadContract(JsonElement sent)
    {
        var text = JsonMarshal.GetRawUtf8Value(sent);
        var tokens = MemoryCost.TokensOf(text);
        if (tokens > DataContract.MaxLength || text.Length > 6 * DataContract.MaxLength)
        {
            throw new RegistryException(
                RegistryError.SchemaTooLarge, $"Metadata and rules have at most {DataContract.MaxLength} characters.");
        }

        Workspace.Keep((200 * tokens) + (8L * text.Length), "The metadata");
        return DataContract.Read(sent);
    }

    private static JsonElement? Field(JsonElement owner, string name) =>
        owner.TryGetProperty(name, out var value) && value.ValueKind != JsonValueKind.Null ? value : null;

    private static SchemaReference ReadReference(JsonElement sent) =>
        Field(sent, "name")?.GetString() is { Length: > 0 and <= MaxReferenceNameLength } name
        && Field(sent, "subject")?.GetString() is { Length: > 0 and <= SubjectName.MaxLength } subject
        && Field(sent, "version")?.GetInt32() is { } version
            ? new SchemaReference(name, subject, version)
            : throw new SchemaException($"a reference needs a subject, a version, and a name of at most {MaxReferenceNameLength} characters");

    private static string ReadLevel(string sent) => Array.Find(Levels, level => level.Equals(sent, StringComparison.OrdinalIgnoreCase))
        ?? throw new RegistryException(
            RegistryError.InvalidCompatibility, $"Invalid compatibility level. Valid values are {string.Join(", ", Levels)}.");
}
