using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;

namespace Tansu.Schemas.Json;

/// <summary>Reads a schema and its references into rules, and links each `$ref` among these texts alone.</summary>
/// <param name="isLenient">Whether a reference may lead to no known schema.</param>
internal sealed partial class RulesReader(bool isLenient) : IDisposable
{
    /// <summary>The most subschemas of a schema with its references.</summary>
    public const int MaxRules = 30_000;

    /// <summary>The most characters of a schema with its references.</summary>
    public const int MaxTotalLength = 2 * Schema.MaxLength;

    private const int MaxAddressLength = 1024;

    /// <summary>The draft of a schema without a known `$schema`, as in Confluent's registry.</summary>
    private const int DefaultDraft = 7;

    private static readonly Uri Nowhere = new("schema://registry/");
    private static readonly JsonDocumentOptions Strict = new()
    {
        MaxDepth = Schema.MaxDepth,
        AllowDuplicateProperties = false,
        CommentHandling = JsonCommentHandling.Skip,
    };

    private readonly List<JsonDocument> _documents = [];
    private readonly PatternReader _patterns = new();
    private readonly Dictionary<Place, Rules> _rules = [];
    private readonly Dictionary<Place, Dictionary<string, JsonElement>> _children = [];
    private readonly Dictionary<string, Found> _byAddress = [];
    private readonly Dictionary<string, Found> _byName = [];
    private readonly Queue<(Rules From, string Keyword, string Target)> _links = [];
    private byte[] _bytes = [];
    private long _length;
    private long _entries;
    private Rules? _metaSchema;
    private Rules? _partOfMetaSchema;

    /// <summary>The number of subschemas that a check may try without needing them.</summary>
    public int Alternatives { get; private set; }

    /// <inheritdoc cref="Schema.SkippedPattern"/>
    public string? SkippedPattern => _patterns.Skipped;

    /// <summary>An upper estimate of the memory of the rules, in bytes.</summary>
    public long HeapBytes => (560L * _rules.Count) + (160 * _entries) + (4 * _length) + _patterns.HeapBytes;

    public void Dispose() => _documents.ForEach(document => document.Dispose());

    /// <summary>Reads a schema. The JSON value lives as long as this reader.</summary>
    /// <exception cref="SchemaException">The schema is invalid or beyond a limit.</exception>
    public (Rules Rules, JsonElement Value) Read(string text, IReadOnlyList<(string Name, string Text)> references)
    {
        var root = Load("", text, DefaultDraft);
        foreach (var (name, other) in references)
        {
            _byName.TryAdd(name, Load(name, other, root.Rules.Resource.Draft));
        }

        // Linking may read further subschemas, which add links.
        while (_links.TryDequeue(out var link))
        {
            var (target, anchor) = Resolve(link.From, link.Target);
            if (target is null)
            {
                link.From.UnknownReference = JsonText.Short(link.Target);
            }
            else if (link.Keyword == "$ref")
            {
                link.From.Reference = target;
            }
            else
            {
                var isDynamic = anchor is not null && target.Resource.DynamicAnchors.GetValueOrDefault(anchor) == target;
                link.From.DynamicReference = (target, isDynamic ? anchor : null);
            }
        }

        return (root.Rules, root.Value);
    }

    private static SchemaException Wrong(Rules rules, string what) => new($"{rules.Location}: {what}");

    private static int DraftOf(JsonElement schema, int otherwise) =>
        (schema.ValueKind == JsonValueKind.Object && schema.TryGetProperty("$schema", out var name) ? name.ToString() : "") switch
        {
            var text when text.Contains("draft-04", StringComparison.Ordinal) => 4,
            var text when text.Contains("draft-06", StringComparison.Ordinal) => 6,
            var text when text.Contains("draft-07", StringComparison.Ordinal) => 7,
            var text when text.Contains("2019-09", StringComparison.Ordinal) => 2019,
            var text when text.Contains("2020-12", StringComparison.Ordinal) => 2020,
            _ => otherwise,
        };

    private static (string Address, string Fragment) Split(string reference) =>
        reference.Split('#', 2) is [var address, var fragment] ? (address, Uri.UnescapeDataString(fragment)) : (reference, "");

    private static Uri? Join(Uri around, string address) =>
        address.Length <= MaxAddressLength && Uri.TryCreate(around, address, out var joined) && joined.AbsoluteUri.Length <= MaxAddressLength
            ? joined
            : null;

    private Found Load(string name, string text, int draft)
    {
        if ((_length += text.Length) > MaxTotalLength)
        {
            throw new SchemaException($"the schema and its references have more than {MaxTotalLength} characters");
        }

        try
        {
            _bytes = Encoding.UTF8.GetBytes(text);
            _documents.Add(JsonDocument.Parse(_bytes, Strict));
        }
        catch (JsonException wrong)
        {
            throw new SchemaException($"{(name == "" ? "the schema" : $"the reference {JsonText.Short(name)}")} is not JSON: {wrong.Message}");
        }

        var value = _documents[^1].RootElement;
        var resource = new Resource(Join(Nowhere, Split(name).Address) ?? Nowhere, DraftOf(value, draft));
        var found = new Found(Read(value, new Rules(null, JsonText.Short(name), resource)), value, _bytes);
        _byAddress.TryAdd(resource.Address.AbsoluteUri, found);
        return found;
    }

    private Place PlaceOf(JsonElement value)
    {
        _bytes.AsSpan().Overlaps(JsonMarshal.GetRawUtf8Value(value), out var offset);
        return new(_bytes, offset);
    }

    private Rules Read(JsonElement value, Rules parent, string step) =>
        _rules.GetValueOrDefault(PlaceOf(value)) ?? Read(value, new Rules(parent, step, parent.Resource));

    private Rules Read(JsonElement value, Rules rules)
    {
        _rules[PlaceOf(value)] = _rules.Count < MaxRules
            ? rules
            : throw new SchemaException($"the schema and its references have more than {MaxRules} subschemas");
        if (value.ValueKind == JsonValueKind.Object)
        {
            ReadKeywords(value, rules);
        }
        else if (value.ValueKind != JsonValueKind.True)
        {
            rules.Types = value.ValueKind == JsonValueKind.False
                ? JsonTypes.None
                : throw Wrong(rules, "a schema must be an object, true or false");
        }

        return rules;
    }

    private void Identify(JsonElement schema, Rules rules, string id)
    {
        var (address, anchor) = Split(id);
        if (address.Length > 0)
        {
            var joined = Join(rules.Resource.Address, address)
                ?? throw Wrong(rules, $"the id must be a URI of at most {MaxAddressLength} characters");
            rules.Resource = new Resource(joined, DraftOf(schema, rules.Resource.Draft));
            _byAddress.TryAdd(joined.AbsoluteUri, new(rules, schema, _bytes));
            _entries += 4 + (joined.AbsoluteUri.Length / 16);
        }

        if (anchor.Length > 0)
        {
            rules.Resource.Anchors.TryAdd(anchor, rules);
        }
    }

    /// <summary>Finds the target of a reference. Returns its anchor too, unless the reference is a pointer.</summary>
    private (Rules? Target, string? Anchor) Resolve(Rules from, string reference)
    {
        (Rules?, string?) Unknown(string reason) => isLenient ? default : throw Wrong(from, reason);
        var (address, fragment) = Split(reference);
        var joined = address.Length == 0 ? from.Resource.Address : Join(from.Resource.Address, address);
        if (!_byAddress.TryGetValue(joined?.AbsoluteUri ?? "", out var found) && !_byName.TryGetValue(address, out found))
        {
            return joined is { Host: "json-schema.org", Segments: [.., "schema"] or [.., "meta/", _] }
                ? (MetaSchemaAt(from.Resource, fragment), null)
                : Unknown(
                    $"{JsonText.Short(address)} is not among the references, and remote schemas are not fetched: "
                    + "register that schema, and add a reference with this name");
        }

        var missing = $"{JsonText.Short(reference)} cannot be resolved";
        if (!fragment.StartsWith('/'))
        {
            var target = fragment.Length == 0 ? found.Rules : found.Rules.Resource.Anchors.GetValueOrDefault(fragment);
            return target is null ? Unknown(missing) : (target, fragment);
        }

        var (rules, value, path) = (found.Rules, found.Value, "");
        _bytes = found.Bytes;
        foreach (var step in fragment[1..].Split('/', Schema.MaxDepth + 1))
        {
            var name = step.Replace("~1", "/", StringComparison.Ordinal).Replace("~0", "~", StringComparison.Ordinal);
            if (!ChildrenOf(value).TryGetValue(name, out value))
            {
                return Unknown(missing);
            }

            (rules, path) = _rules.TryGetValue(PlaceOf(value), out var known) ? (known, "") : (rules, $"{path}/{step}");
        }

        // A pointer may lead into an unknown keyword, such as `components` of OpenAPI.
        return (path.Length == 0 ? rules : Read(value, rules, JsonText.Short(path.AsSpan(1))), null);
    }

    /// <summary>Finds the meta-schema. A pointer into it cannot be checked, since it has other parts.</summary>
    private Rules MetaSchemaAt(Resource resource, string fragment) => fragment is ""
        ? _metaSchema ??= Load("meta-schema", MetaSchema.Text, DefaultDraft).Rules
        : _partOfMetaSchema ??= new(null, "", resource) { Combines = true, UnknownReference = "a meta-schema's part" };

    // JsonElement searches names one by one, which is too slow for thousands of definitions.
    private Dictionary<string, JsonElement> ChildrenOf(JsonElement value)
    {
        ref var children = ref CollectionsMarshal.GetValueRefOrAddDefault(_children, PlaceOf(value), out _);
        return children ??= value.ValueKind switch
        {
            JsonValueKind.Object => value.EnumerateObject().ToDictionary(member => member.Name, member => member.Value),
            JsonValueKind.Array => value.EnumerateArray().Take(MaxRules).Index().ToDictionary(item => $"{item.Index}", item => item.Item),
            _ => [],
        };
    }

    /// <summary>The identity of a JSON value: its text and its offset there.</summary>
    private readonly record struct Place(byte[] Bytes, int Offset);

    private sealed record Found(Rules Rules, JsonElement Value, byte[] Bytes);
}
