using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

// Finds the type that a schema describes. A value that may have several types is JSON text.
internal sealed partial class JsonWalker
{
    /// <summary>The schemas through whose properties or items the search has come.</summary>
    private readonly HashSet<Rules> _path = [];

    /// <summary>References let a small schema describe any number of places, so the search is limited.</summary>
    private int _stepsLeft = 500_000;

    private static JsonTypes TypeOfValue(string value) => value[0] switch
    {
        '"' => JsonTypes.String,
        't' or 'f' => JsonTypes.Boolean,
        'n' => JsonTypes.Null,
        '[' => JsonTypes.Array,
        '{' => JsonTypes.Object,
        _ => value.Contains("e-", StringComparison.Ordinal) ? JsonTypes.Fraction : JsonTypes.Integer,
    };

    /// <summary>The value of a keyword, unless an alternative of this type has another value or none.</summary>
    private static T? Agreed<T>(List<Use> uses, JsonTypes type, Func<Rules, T?> keyword) where T : struct
    {
        var values = uses
            .Where(use => keyword(use.Rules) is not null
                || (use.IsAlternative && use.Rules.Types != JsonTypes.Any && (use.Rules.Types & type) != 0))
            .Select(use => keyword(use.Rules)).ToList();
        return values.Count > 0 && values.TrueForAll(value => Nullable.Equals(value, values[0])) ? values[0] : null;
    }

    private static int? ScaleOf(Rules rules) =>
        rules.Divisor?.Exact.Exponent is < 0 and >= -18 and var exponent ? (int)-exponent : null;

    /// <summary>
    /// Whether a bound is a maximum near 2^64. Generators round that of a long up a little, and write a far larger one
    /// to mean none.
    /// </summary>
    private static bool IsUnsignedLimit(Bound bound) => bound is { Side: < 0, Rounded: >= 1e19 and < 1e20 };

    private Node NodeOf(string name, List<Use> direct, int depth)
    {
        var (uses, known) = (new List<Use>(), new Dictionary<Rules, JsonTypes>());
        var (all, any) = (JsonTypes.Any, JsonTypes.None);
        foreach (var use in direct)
        {
            var types = Gather(use, uses, known, 0);
            (all, any) = use.IsAlternative ? (all, any | types) : (all & types, any);
        }

        all = all == JsonTypes.Any && any != JsonTypes.None ? any : all;
        var isNested = _stepsLeft > 0 && !uses.Exists(use => _path.Contains(use.Rules));
        var node = (all & ~JsonTypes.Null) switch
        {
            _ when _stepsLeft <= 0 => null,
            JsonTypes.Boolean => new Node(name, DataKind.Boolean),
            JsonTypes.Integer => new Node(name, DataKind.Long)
            {
                MayOverflow = _schema is not null,
                IsUnsigned = _schema is not null && uses.Exists(use => Array.Exists(use.Rules.Bounds, IsUnsignedLimit)),
            },
            JsonTypes.Number or JsonTypes.Fraction => Agreed(uses, JsonTypes.Number, ScaleOf) is { } scale
                ? new Node(name, DataKind.Decimal) { Precision = Decimals.MaxPrecision, Scale = scale }
                : new Node(name, DataKind.Double),
            JsonTypes.String or JsonTypes.None =>
                new Node(name, Agreed(uses, JsonTypes.String, rules => rules.TimeFormat) ?? DataKind.Text),
            JsonTypes.Array when isNested => ListOf(name, uses, depth),
            JsonTypes.Object when isNested => StructOf(name, uses, depth) ?? MapOf(name, uses, depth),
            _ when isNested && all == JsonTypes.Any => StructOf(name, uses, depth),
            _ => null,
        };
        var noted = _schema is null ? uses.Find(use => use.Rules.Connect is not null) : null;
        return Noted(name, node, noted?.Rules.Connect);
    }

    /// <summary>Lists the schemas that apply to the same value, and returns the types that they allow.</summary>
    private JsonTypes Gather(Use use, List<Use> uses, Dictionary<Rules, JsonTypes> known, int depth)
    {
        var rules = use.Rules;
        if (--_stepsLeft <= 0 || depth > Schema.MaxDepth || !known.TryAdd(rules, JsonTypes.Any))
        {
            return known.GetValueOrDefault(rules, JsonTypes.Any);
        }

        uses.Add(use);
        var types = rules.Types;
        if (rules.Values is { } values && types is not (JsonTypes.String or JsonTypes.Integer))
        {
            _stepsLeft -= values.Count;
            types &= values.Aggregate(JsonTypes.None, (found, value) => found | TypeOfValue(value));
        }

        Rules?[] parts = [rules.Reference, rules.DynamicReference?.Target, .. rules.AllOf];
        foreach (var part in parts.OfType<Rules>())
        {
            types &= Gather(use with { Rules = part }, uses, known, depth + 1);
        }

        foreach (var choices in new[] { rules.AnyOf, rules.OneOf }.Where(choices => choices.Length > 0))
        {
            types &= choices.Aggregate(
                JsonTypes.None, (found, choice) => found | Gather(new(choice, true), uses, known, depth + 1));
        }

        return known[rules] = types;
    }

    private Node? StructOf(string name, List<Use> uses, int depth)
    {
        var owners = new OrderedDictionary<string, List<Use>>();
        foreach (var use in uses.Where(use => use.Rules.Members is not null))
        {
            _stepsLeft -= use.Rules.Members!.Count;
            foreach (var member in use.Rules.Members.Where(member => member.Value.Value is not null))
            {
                owners.TryAdd(member.Key, []);
                owners[member.Key].Add(use);
            }
        }

        return MayNest(owners.Count, depth)
            ? new(name, DataKind.Struct, [.. owners.Select(property =>
                PartOf(property.Key, property.Value, rules => rules.Members![property.Key].Value!, depth))])
            : null;
    }

    private Node? MapOf(string name, List<Use> uses, int depth) =>
        uses.FindAll(use => use.Rules.AdditionalProperties is { Types: not JsonTypes.None }) is [_, ..] owners
        && uses.TrueForAll(use => use.Rules is { PatternProperties: [], Members: null }) && MayNest(2, depth)
            ? new(
                name,
                DataKind.Map,
                new("key", DataKind.Text),
                PartOf("value", owners, rules => rules.AdditionalProperties!, depth))
            : null;

    private Node? ListOf(string name, List<Use> uses, int depth) =>
        uses.FindAll(use => use.Rules.Items is not null) is [_, ..] owners
        && uses.TrueForAll(use => use.Rules.PrefixItems is []) && MayNest(1, depth)
            ? new(name, DataKind.List, PartOf("element", owners, rules => rules.Items!, depth))
            : null;

    private Node PartOf(string name, List<Use> owners, Func<Rules, Rules> inner, int depth)
    {
        owners.ForEach(owner => _path.Add(owner.Rules));
        var node = NodeOf(name, owners.ConvertAll(owner => owner with { Rules = inner(owner.Rules) }), depth + 1);
        owners.ForEach(owner => _path.Remove(owner.Rules));
        return node;
    }

    /// <summary>A schema that applies to a value: always, or as one of `anyOf` or `oneOf`.</summary>
    private sealed record Use(Rules Rules, bool IsAlternative = false);
}
