using System.Text.Json;

namespace Tansu.Schemas.Avro;

/// <summary>Parses the texts of a schema's references and then its own. Each sees the earlier ones' names.</summary>
/// <remarks>
/// The parser does not judge the defaults of fields and the letters of namespaces. Many registered
/// schemas have wrong ones, and must be importable.
/// </remarks>
internal sealed class AvroParser
{
    private const int MaxNameLength = 512;

    /// <summary>The limit for all full names together. A namespace is written once for many names.</summary>
    private const int MaxNamesLength = 4 * Schema.MaxLength;

    /// <summary>A record takes three levels of JSON, and a default may be nested too.</summary>
    private static readonly JsonDocumentOptions Options =
        new() { MaxDepth = 4 * Schema.MaxDepth, CommentHandling = JsonCommentHandling.Skip };

    private static readonly AvroType[] Primitives =
        [.. Enumerable.Range(0, (int)AvroKind.Record).Select(static kind => new AvroType((AvroKind)kind))];

    /// <summary>Whether any name is allowed, also twice. Files of other programs may have such names.</summary>
    public bool IsLenient { get; set; }

    /// <summary>The named types so far, by full name.</summary>
    public Dictionary<string, AvroType> Named { get; } = [];

    /// <summary>The characters of all full names and aliases so far.</summary>
    public int NamesLength { get; private set; }

    public AvroType Parse(string text)
    {
        try
        {
            using var document = JsonDocument.Parse(text, Options);
            return TypeOf(document.RootElement.Clone(), "", 0);
        }
        catch (Exception wrong) when (wrong is JsonException or InvalidOperationException or ArgumentException)
        {
            throw new SchemaException($"the schema is not valid JSON: {wrong.Message}");
        }
    }

    private AvroType TypeOf(JsonElement json, string space, int depth)
    {
        if (depth > Schema.MaxDepth)
        {
            throw new SchemaException($"types are nested more than {Schema.MaxDepth} deep: flatten the definitions");
        }

        return json.ValueKind switch
        {
            JsonValueKind.String => Find(json.GetString()!, space),
            JsonValueKind.Array => UnionOf(json, space, depth),
            JsonValueKind.Object => TextOf(json, "type") switch
            {
                "record" or "error" => RecordOf(json, space, depth),
                "enum" => EnumOf(json, space),
                "fixed" => FixedOf(json, space),
                "array" => new(AvroKind.Array, json) { Parts = [TypeOf(Need(json, "items"), space, depth + 1)] },
                "map" => new(AvroKind.Map, json) { Parts = [TypeOf(Need(json, "values"), space, depth + 1)] },
                var name => Find(name, space) switch
                {
                    { IsNamed: true } named => named,
                    var primitive => new(primitive.Kind, json),
                },
            },
            _ => throw Wrong(json, "a type must be a name, an object or an array"),
        };
    }

    private AvroType Find(string name, string space) =>
        Array.Find(Primitives, primitive => primitive.FullName == name)
        ?? Named.GetValueOrDefault(Qualify(name, space))
        ?? Named.GetValueOrDefault(name)
        ?? throw new SchemaException(
            $"the type \"{AvroType.Brief(name)}\" is unknown: define it before its first use, or add a reference");

    private AvroType UnionOf(JsonElement json, string space, int depth)
    {
        AvroType[] branches = [.. json.EnumerateArray().Select(branch => TypeOf(branch, space, depth + 1))];
        return Array.Exists(branches, static branch => branch.Kind == AvroKind.Union)
            ? throw Wrong(json, "a union must not contain a union")
            : new(AvroKind.Union)
            {
                Parts = branches,
                Positions = PositionsOf(json, "branch", branches.Select(static branch => branch.FullName)),
            };
    }

    private AvroType RecordOf(JsonElement json, string space, int depth)
    {
        var record = Define(AvroKind.Record, json, space);
        var inner = AvroType.NamespaceOf(record.FullName);
        record.Fields = [.. ListOf(json, "fields").Select(field => FieldOf(field, inner, depth))];
        record.Positions = PositionsOf(json, "field", record.Fields.Select(static field => field.Name));
        return record;
    }

    private AvroField FieldOf(JsonElement json, string space, int depth)
    {
        var name = Checked(json, TextOf(json, "name"));
        if (OptionalTextOf(json, "order")?.ToLowerInvariant() is not (null or "ascending" or "descending" or "ignore"))
        {
            throw Wrong(json, "\"order\" must be ascending, descending or ignore");
        }

        return new(name, TypeOf(Need(json, "type"), space, depth + 1), [.. AliasesOf(json).Distinct()], json);
    }

    private AvroType EnumOf(JsonElement json, string space)
    {
        var type = Define(AvroKind.Enum, json, space);
        type.Symbols = [.. TextsOf(json, "symbols").Select(symbol => Checked(json, symbol))];
        type.Positions = PositionsOf(json, "symbol", type.Symbols);
        var fallback = OptionalTextOf(json, "default");
        type.HasDefault = fallback is not null;
        return fallback is null || type.Positions.ContainsKey(fallback)
            ? type
            : throw Wrong(json, "the default of an enum must be one of its symbols");
    }

    private AvroType FixedOf(JsonElement json, string space)
    {
        var type = Define(AvroKind.Fixed, json, space);
        type.Size = Need(json, "size") is { ValueKind: JsonValueKind.Number } number
            && number.TryGetInt32(out var size) && size >= 0
            ? size
            : throw Wrong(json, "\"size\" must be a whole number of bytes");
        return type;
    }

    private AvroType Define(AvroKind kind, JsonElement json, string space)
    {
        var fullName = Counted(Qualify(TextOf(json, "name"), OptionalTextOf(json, "namespace") ?? space));
        var simpleName = Checked(json, AvroType.SimpleNameOf(fullName));
        if (Array.Exists(Primitives, primitive => primitive.FullName == simpleName))
        {
            throw Wrong(json, $"\"{simpleName}\" is the name of a primitive type");
        }

        var own = AvroType.NamespaceOf(fullName);
        var type = new AvroType(kind, json)
        {
            FullName = fullName,
            Aliases = [.. AliasesOf(json).Select(alias => Counted(Qualify(alias, own))).Distinct()],
        };
        return Named.TryAdd(fullName, type) || IsLenient
            ? type
            : throw new SchemaException($"the type {fullName} is defined twice: use only its name the second time");
    }

    private string Counted(string fullName)
    {
        NamesLength += fullName.Length;
        return fullName.Length <= MaxNameLength && NamesLength <= MaxNamesLength
            ? fullName
            : throw new SchemaException(
                $"a full name may have at most {MaxNameLength} characters, and all names together {MaxNamesLength}: "
                + "shorten them");
    }

    /// <summary>Makes a full name. A leading dot stands for the empty namespace.</summary>
    private static string Qualify(string name, string space) => name.LastIndexOf('.') switch
    {
        0 => name[1..],
        < 0 when space.Length > 0 => $"{space}.{name}",
        _ => name,
    };

    private string Checked(JsonElement json, string name) =>
        IsLenient || (name.Length is > 0 and <= MaxNameLength
            && !char.IsDigit(name[0])
            && name.All(static letter => letter == '_' || char.IsLetterOrDigit(letter)))
            ? name
            : throw Wrong(json,
                $"\"{AvroType.Brief(name)}\" is not a valid name: use up to {MaxNameLength} letters, digits and _, "
                + "and do not start with a digit");

    private static Dictionary<string, int> PositionsOf(JsonElement json, string noun, IEnumerable<string> names)
    {
        var positions = new Dictionary<string, int>();
        foreach (var name in names)
        {
            if (!positions.TryAdd(name, positions.Count))
            {
                throw Wrong(json, $"the {noun} {name} occurs twice");
            }
        }

        return positions;
    }

    private static JsonElement Need(JsonElement json, string key) =>
        json.ValueKind == JsonValueKind.Object && json.TryGetProperty(key, out var value)
            ? value
            : throw Wrong(json, $"\"{key}\" is missing");

    private static string TextOf(JsonElement json, string key) =>
        Need(json, key) is { ValueKind: JsonValueKind.String } text
            ? text.GetString()!
            : throw Wrong(json, $"\"{key}\" must be a string");

    private static string? OptionalTextOf(JsonElement json, string key) =>
        json.TryGetProperty(key, out var value) && value.ValueKind != JsonValueKind.Null ? TextOf(json, key) : null;

    private static JsonElement.ArrayEnumerator ListOf(JsonElement json, string key) =>
        Need(json, key) is { ValueKind: JsonValueKind.Array } list
            ? list.EnumerateArray()
            : throw Wrong(json, $"\"{key}\" must be an array");

    private static IEnumerable<string> TextsOf(JsonElement json, string key) =>
        ListOf(json, key).Select(item =>
            item.ValueKind == JsonValueKind.String ? item.GetString()! : throw Wrong(json, $"\"{key}\" must be strings"));

    private static IEnumerable<string> AliasesOf(JsonElement json) =>
        json.TryGetProperty("aliases", out _) ? TextsOf(json, "aliases") : [];

    private static SchemaException Wrong(JsonElement json, string reason) =>
        new($"{reason}, in {AvroType.Brief(json.GetRawText())}");
}
