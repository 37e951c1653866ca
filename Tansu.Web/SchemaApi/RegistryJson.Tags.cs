using System.Text.Json;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Schemas;
using Tansu.Schemas.Tags;
using Tansu.Tool.Terminal;

namespace Tansu.Web.SchemaApi;

// The JSON of tags, and of requests to edit them.
internal static partial class RegistryJson
{
    /// <summary>Reads an edit of a version's tags and rules, as the request for the next version.</summary>
    /// <param name="call">The call.</param>
    /// <param name="edited">The version that the path names.</param>
    /// <param name="latestRules">The rules of the subject's latest version.</param>
    /// <param name="next">The number of the next version.</param>
    /// <exception cref="JsonException">The body is not of this form.</exception>
    public static SchemaRequest ReadTagEdit(RegistryCall call, SchemaContent edited, string latestRules, int next) =>
        Read(call, body =>
        {
            var rules = ReadRuleEdit(body, latestRules);
            return new SchemaRequest(edited.Format, edited.Text, edited.References)
            {
                Metadata = Field(body, "metadata") is { } sent ? ReadContract(sent, isRuleSet: false) : edited.Metadata,
                RuleSet = rules,
                AddedTags = ReadTags(body, "tagsToAdd"),
                RemovedTags = ReadTags(body, "tagsToRemove"),

                // A request without rules would find the latest version, whatever rules that has.
                Version = Field(body, "newVersion")?.GetInt32() is > 0 and var number ? number
                    : rules is "" && latestRules is not "" ? next
                    : Registry.Latest,
            };
        });

    /// <summary>Writes the field <c>schemaTags</c>, unless there are none.</summary>
    public static void WriteTags(this Utf8JsonWriter json, TaggedEntity[] entities)
    {
        if (entities.Length == 0)
        {
            return;
        }

        json.WriteStartArray("schemaTags");
        foreach (var entity in entities)
        {
            json.WriteStartObject();
            json.WriteStartObject("schemaEntity");
            json.WriteString("entityPath", entity.Path);
            json.WriteString("entityType", entity.IsField ? "sr_field" : "sr_record");
            json.WriteEndObject();
            json.WriteStrings("tags", entity.Tags);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    private static string? ReadRuleEdit(JsonElement body, string latestRules)
    {
        string? Rules(string name) => Field(body, name) is { } sent ? ReadContract(sent, isRuleSet: true) : null;
        var (whole, merged, removed) = (Rules("ruleSet"), Rules("rulesToMerge"), Texts(body, "rulesToRemove"));
        return merged is null && removed is [] ? whole
            : whole is null ? DataContract.WithoutRules(DataContract.Merge(latestRules, merged), removed.ToHashSet())
            : throw new RegistryException(
                RegistryError.InvalidRuleSet, "Send either ruleSet, or rulesToMerge and rulesToRemove.");
    }

    private static TaggedEntity[] ReadTags(JsonElement body, string name) =>
        Field(body, name)?.EnumerateArray().Select(ReadEntity).ToArray() ?? [];

    private static TaggedEntity ReadEntity(JsonElement sent) => Field(sent, "schemaEntity") is { } entity
        && Field(entity, "entityPath")?.GetString() is { } path
        && Field(entity, "entityType")?.GetString() is ("sr_field" or "sr_record") and var type
            ? new TaggedEntity(path, type is "sr_field", Texts(sent, "tags"))
            : throw new SchemaException("a schemaEntity needs entityPath and entityType sr_field or sr_record");

    private static string[] Texts(JsonElement owner, string name) =>
        Field(owner, name)?.EnumerateArray().Select(static item => item.GetString()).OfType<string>().ToArray() ?? [];
}
