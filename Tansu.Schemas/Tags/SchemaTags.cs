using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Codec.Text;
using Tansu.Schemas.Protobuf;

namespace Tansu.Schemas.Tags;

/// <summary>A record or a field of a schema, with tags such as <c>PII</c>.</summary>
/// <param name="Path">The name in Confluent's API, such as <c>shop.Order.card</c>.</param>
/// <param name="IsField">Whether the entity is a field.</param>
/// <param name="Tags">The tags.</param>
public sealed record TaggedEntity(string Path, bool IsField, string[] Tags);

/// <summary>An entity with the means to replace its tags. Avro's also have a path without the namespace.</summary>
internal sealed record TagPlace(TaggedEntity Entity, Action<string[]> Replace, string? ShortPath = null);

/// <summary>Reads and edits the tags that stand in the text of a schema.</summary>
public static class SchemaTags
{
    /// <summary>The most characters in all paths of a schema. Each path repeats the names around it.</summary>
    private const int MaxPathsLength = 2 * Schema.MaxLength;

    /// <summary>Lists the entities that have tags.</summary>
    /// <exception cref="SchemaException">The schema is not readable, or its paths are too long.</exception>
    public static TaggedEntity[] Of(Schema schema) =>
        [.. Open(schema).Places.Select(static place => place.Entity).Where(static entity => entity.Tags.Length > 0)];

    /// <summary>Adds tags, then removes tags, and returns the new text.</summary>
    /// <exception cref="SchemaException">The schema lacks an entity, or <see cref="Of"/> would fail.</exception>
    public static string Edit(Schema schema, TaggedEntity[] added, TaggedEntity[] removed)
    {
        var (places, print) = Open(schema);
        var byPath = new Dictionary<(string?, bool), TagPlace>();
        places.ForEach(place => byPath.TryAdd((place.Entity.Path, place.Entity.IsField), place));
        places.ForEach(place => byPath.TryAdd((place.ShortPath, place.Entity.IsField), place));
        TagPlace Find(TaggedEntity entity) => byPath.GetValueOrDefault((entity.Path.TrimStart('.'), entity.IsField))
            ?? throw new SchemaException(
                $"the schema has no {(entity.IsField ? "field" : "record")} with the path {Lexer.Short(entity.Path)}");
        var (adding, removing) = (added.ToLookup(Find), removed.ToLookup(Find));
        foreach (var place in places.Where(place => adding.Contains(place) || removing.Contains(place)))
        {
            place.Replace([.. place.Entity.Tags
                .Union(adding[place].SelectMany(static entity => entity.Tags))
                .Except(removing[place].SelectMany(static entity => entity.Tags))]);
        }

        return print();
    }

    private static (List<TagPlace> Places, Func<string> Print) Open(Schema schema)
    {
        if (schema is ProtobufSchema file)
        {
            var printer = new Printer(sorts: false);
            return (Limited(ProtobufTags.PlacesIn(file.File, "", printer)), () => printer.Print(file.File));
        }

        try
        {
            var root = schema.IsReadable
                ? JsonNode.Parse(schema.Text, null, new() { MaxDepth = 4 * Schema.MaxDepth })!
                : throw new SchemaException($"Tansu cannot find the tags of this schema: {schema.Flaw}");
            var places = schema.Format is "AVRO" ? JsonTags.InAvro(root, "") : JsonTags.InJsonSchema(root, "");
            return (Limited(places), () => JsonOutput.Text(json => root.WriteTo(json), JsonOutput.Relaxed));
        }
        catch (Exception wrong) when (wrong is JsonException or ArgumentException or InvalidOperationException)
        {
            throw new SchemaException($"Tansu cannot find the tags of this schema: {wrong.Message}");
        }
    }

    private static List<TagPlace> Limited(IEnumerable<TagPlace> places)
    {
        var length = 0L;
        return [.. places.Select(place => (length += place.Entity.Path.Length) <= MaxPathsLength
            ? place
            : throw new SchemaException(
                $"for tags, the paths of all fields may have at most {MaxPathsLength} characters"))];
    }
}
