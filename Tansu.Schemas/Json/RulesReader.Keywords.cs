using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

internal sealed partial class RulesReader
{
    /// <summary>The most names and values of a schema with its references, as in `required` and `enum`.</summary>
    public const int MaxEntries = 100_000;

    private const int MaxNumberLength = 1024;

    private void ReadKeywords(JsonElement schema, Rules rules)
    {
        // Before draft 2019-09, `$ref` hides the keywords beside it.
        var isOnlyReference = rules.Resource.Draft < 2019
            && schema.TryGetProperty("$ref", out var reference) && reference.ValueKind == JsonValueKind.String;
        if (!isOnlyReference && schema.TryGetProperty(rules.Resource.Draft == 4 ? "id" : "$id", out var id))
        {
            Identify(schema, rules, new Keyword(rules, "$id", id).Text);
        }

        foreach (var member in schema.EnumerateObject())
        {
            var keyword = new Keyword(rules, member.Name, member.Value);
            if (isOnlyReference && keyword.Name is not ("$ref" or "definitions" or "$defs" or "default"))
            {
                continue;
            }

            ReadGeneral(keyword);
            rules.Combines |= ReadCombination(keyword);
            rules.Described |= ReadObject(keyword) ? JsonTypes.Object
                : ReadArray(keyword, schema) ? JsonTypes.Array
                : ReadScalar(keyword, schema);
        }

        rules.Connect = ConnectType.Of(schema, "title");
        rules.Demanding = [.. (rules.Members ?? []).Where(
            member => member.Value is { IsRequired: true } or { Needs: not null } or { Implies: not null })];
        Alternatives += rules.AnyOf.Length + rules.OneOf.Length + (rules.If is null ? 0 : 1);
        if (rules.Members?.FirstOrDefault(member => member.Value.Value?.Values?.Count == 1) is ({ } name, var constant))
        {
            rules.Discriminator = (Encoding.UTF8.GetBytes(name), constant.Value!);
        }
    }

    private void Count(int entries)
    {
        if ((_entries += entries) > MaxEntries)
        {
            throw new SchemaException($"the schema and its references list more than {MaxEntries} names and values");
        }
    }

    private Rules One(Keyword keyword) => Read(keyword.Value, keyword.Rules, keyword.Name);

    private Rules One(Keyword keyword, JsonProperty member) =>
        Read(member.Value, keyword.Rules, $"{keyword.Name}/{JsonText.Short(member.Name)}");

    private Rules[] Many(Keyword keyword) =>
        [.. keyword.Items.Select((item, index) => Read(item, keyword.Rules, $"{keyword.Name}/{index}"))];

    private Rules[] Some(Keyword keyword) => Many(keyword) is [_, ..] some ? some : throw keyword.MustBe("a list of schemas");

    private void ReadGeneral(Keyword keyword)
    {
        var (rules, value, draft) = (keyword.Rules, keyword.Value, keyword.Rules.Resource.Draft);
        switch (keyword.Name)
        {
            case "type":
                rules.Types = keyword.Types;
                break;
            case "enum":
            case "const" when draft > 4:
                Count(keyword.Name == "enum" && keyword.IsArray ? 2 + value.GetArrayLength() : 3);
                HashSet<string> values = [.. (keyword.Name == "enum" ? keyword.Items : Enumerable.Repeat(value, 1)).Select(Validator.KeyOf)];
                values.IntersectWith(rules.Values ?? values);
                rules.Values = values;
                break;
            case "default":
                rules.HasDefault = true;
                break;
            case "format" when value.ValueKind == JsonValueKind.String:
                rules.TimeFormat = value.ValueEquals("date") ? DataKind.Date
                    : value.ValueEquals("date-time") ? DataKind.Timestamp
                    : null;
                break;
            case "connect.type":
                rules.IsConnectBytes = value.ValueKind == JsonValueKind.String && value.ValueEquals("bytes");
                break;
            case "definitions" or "$defs" when value.ValueKind == JsonValueKind.Object:
                foreach (var member in keyword.Members.Where(member => member.Value.ValueKind == JsonValueKind.Object))
                {
                    One(keyword, member);
                }

                break;
            case "$anchor" when draft >= 2019:
                rules.Resource.Anchors.TryAdd(keyword.Text, rules);
                break;
            case "$dynamicAnchor" when draft >= 2020:
                rules.Resource.Anchors.TryAdd(keyword.Text, rules);
                rules.Resource.DynamicAnchors.TryAdd(keyword.Text, rules);
                break;
            case "$recursiveAnchor" when draft == 2019 && keyword.Flag:
                rules.Resource.DynamicAnchors.TryAdd("", rules);
                break;
        }
    }

    private bool ReadCombination(Keyword keyword)
    {
        var (rules, draft) = (keyword.Rules, keyword.Rules.Resource.Draft);
        switch (keyword.Name)
        {
            case "$ref":
            case "$recursiveRef" when draft == 2019:
            case "$dynamicRef" when draft >= 2020:
                _links.Enqueue((rules, keyword.Name, keyword.Text));
                break;
            case "allOf":
                rules.AllOf = Some(keyword);
                break;
            case "anyOf":
                rules.AnyOf = Some(keyword);
                break;
            case "oneOf":
                rules.OneOf = Some(keyword);
                break;
            case "not":
                rules.Not = One(keyword);
                break;
            case "if" when draft >= 7:
                rules.If = One(keyword);
                break;
            case "then" when draft >= 7:
                rules.Then = One(keyword);
                break;
            case "else" when draft >= 7:
                rules.Else = One(keyword);
                break;
            default:
                return false;
        }

        return true;
    }

    private Member MemberOf(Rules rules, string name)
    {
        Count(rules.Members is null ? 3 : 1);
        var members = rules.Members ??= [];
        return members.GetValueOrDefault(name) ?? (members[name] = new Member(members.Count));
    }

    private bool ReadObject(Keyword keyword)
    {
        var (rules, draft) = (keyword.Rules, keyword.Rules.Resource.Draft);
        switch (keyword.Name)
        {
            case "properties":
                foreach (var member in keyword.Members)
                {
                    MemberOf(rules, member.Name).Value = One(keyword, member);
                }

                break;
            case "required":
                Array.ForEach(keyword.Names, name => MemberOf(rules, name).IsRequired = true);
                break;
            case "dependencies":
            case "dependentRequired" or "dependentSchemas" when draft >= 2019:
                foreach (var member in keyword.Members)
                {
                    if (member.Value.ValueKind == JsonValueKind.Array)
                    {
                        var names = MemberOf(rules, member.Name).Needs = (keyword with { Value = member.Value }).Names;
                        Array.ForEach(names, name => MemberOf(rules, name));
                    }
                    else
                    {
                        MemberOf(rules, member.Name).Implies = One(keyword, member);
                    }
                }

                break;
            case "patternProperties":
                rules.PatternProperties = [.. keyword.Members.Select(member => (_patterns.Read(member.Name), One(keyword, member)))];
                break;
            case "additionalProperties":
                rules.AdditionalProperties = One(keyword);
                break;
            case "unevaluatedProperties" when draft >= 2019:
                rules.UnevaluatedProperties = One(keyword);
                break;
            case "propertyNames" when draft > 4:
                rules.PropertyNames = One(keyword);
                break;
            case "minProperties" or "maxProperties":
                rules.PropertyCount = keyword.Limit(rules.PropertyCount);
                break;
            default:
                return false;
        }

        return true;
    }

    private bool ReadArray(Keyword keyword, JsonElement schema)
    {
        var (rules, draft) = (keyword.Rules, keyword.Rules.Resource.Draft);
        switch (keyword.Name)
        {
            case "prefixItems" when draft >= 2020:
            case "items" when draft < 2020 && keyword.IsArray:
                rules.PrefixItems = Many(keyword);
                break;
            case "items":
            case "additionalItems" when draft < 2020 && schema.TryGetProperty("items", out var items) && items.ValueKind == JsonValueKind.Array:
                rules.Items = One(keyword);
                break;
            case "unevaluatedItems" when draft >= 2019:
                rules.UnevaluatedItems = One(keyword);
                break;
            case "contains" when draft > 4:
                rules.Contains = One(keyword);
                break;
            case "minContains" or "maxContains" when draft >= 2019:
                rules.ContainsCount = keyword.Limit(rules.ContainsCount);
                break;
            case "minItems" or "maxItems":
                rules.ItemCount = keyword.Limit(rules.ItemCount);
                break;
            case "uniqueItems":
                rules.HasUniqueItems = keyword.Flag;
                break;
            default:
                return false;
        }

        return true;
    }

    private JsonTypes ReadScalar(Keyword keyword, JsonElement schema)
    {
        var rules = keyword.Rules;
        switch (keyword.Name)
        {
            case "minLength" or "maxLength":
                rules.Length = keyword.Limit(rules.Length);
                return JsonTypes.String;
            case "pattern":
                rules.Pattern = _patterns.Read(keyword.Text);
                return JsonTypes.String;
            case "multipleOf":
                Count(1);
                rules.Divisor = keyword.Bound(1, isExclusive: false) is { Exact: { Sign: 1, Digits.Length: <= ExactNumber.MaxDivisorDigits } } divisor
                    ? divisor
                    : throw keyword.MustBe($"above 0, with at most {ExactNumber.MaxDivisorDigits} digits");
                return JsonTypes.Number;
            case "exclusiveMinimum" or "exclusiveMaximum" when keyword.Value.ValueKind is JsonValueKind.True or JsonValueKind.False:
                // In draft 4 these keywords change `minimum` and `maximum`.
                return JsonTypes.Number;
            case "minimum" or "maximum" or "exclusiveMinimum" or "exclusiveMaximum":
                Count(2);
                var isLower = keyword.Name is "minimum" or "exclusiveMinimum";
                var isExclusive = keyword.Name[0] == 'e'
                    || (schema.TryGetProperty(isLower ? "exclusiveMinimum" : "exclusiveMaximum", out var flag) && flag.ValueKind == JsonValueKind.True);
                rules.Bounds = [.. rules.Bounds, keyword.Bound(isLower ? 1 : -1, isExclusive)];
                return JsonTypes.Number;
            default:
                return JsonTypes.None;
        }
    }

    /// <summary>A keyword of a schema. Each view of its value refuses a value of another kind.</summary>
    private readonly record struct Keyword(Rules Rules, string Name, JsonElement Value)
    {
        public bool IsArray => Value.ValueKind == JsonValueKind.Array;

        public string Text => Value.ValueKind == JsonValueKind.String ? Value.GetString()! : throw MustBe("a string");

        public bool Flag => Value.ValueKind is JsonValueKind.True or JsonValueKind.False ? Value.GetBoolean() : throw MustBe("true or false");

        public JsonElement.ArrayEnumerator Items => IsArray ? Value.EnumerateArray() : throw MustBe("an array");

        public JsonElement.ObjectEnumerator Members =>
            Value.ValueKind == JsonValueKind.Object ? Value.EnumerateObject() : throw MustBe("an object");

        public string[] Names => IsArray && Items.All(item => item.ValueKind == JsonValueKind.String)
            ? [.. Items.Select(item => item.GetString()!)]
            : throw MustBe("an array of strings");

        public JsonTypes Types
        {
            get
            {
                var types = JsonTypes.None;
                foreach (var name in IsArray ? Names : [Text])
                {
                    types |= name switch
                    {
                        "null" => JsonTypes.Null,
                        "boolean" => JsonTypes.Boolean,
                        "string" => JsonTypes.String,
                        "array" => JsonTypes.Array,
                        "object" => JsonTypes.Object,
                        "integer" => JsonTypes.Integer,
                        "number" => JsonTypes.Number,
                        _ => throw MustBe($"object, array, string, number, integer, boolean or null, not {JsonText.Short(name)}"),
                    };
                }

                return types;
            }
        }

        public SchemaException MustBe(string what) => Wrong(Rules, $"{Name} must be {what}");

        public Bound Bound(int side, bool isExclusive)
        {
            var text = Value.ValueKind == JsonValueKind.Number ? JsonMarshal.GetRawUtf8Value(Value) : throw MustBe("a number");
            var rounded = text.Length <= MaxNumberLength
                ? double.Parse(text, CultureInfo.InvariantCulture)
                : throw MustBe($"a number of at most {MaxNumberLength} characters");
            return new(Name, JsonText.Short(Value.GetRawText()), rounded, ExactNumber.Of(text), side, isExclusive);
        }

        /// <summary>Changes the end of a range that the keyword's name begins with: `min` or `max`.</summary>
        public (int Least, int Most) Limit((int Least, int Most) range)
        {
            var count = Bound(1, isExclusive: false) is { Exact: { Sign: >= 0, Exponent: >= 0 } } bound
                ? (int)Math.Min(bound.Rounded, int.MaxValue)
                : throw MustBe("a non-negative integer");
            return Name[1] == 'i' ? (count, range.Most) : (range.Least, count);
        }
    }
}
