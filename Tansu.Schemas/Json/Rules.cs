using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>The values of the keyword `type`.</summary>
[Flags]
internal enum JsonTypes
{
    None = 0,
    Null = 1,
    Boolean = 2,
    String = 4,
    Array = 8,
    Object = 16,
    Integer = 32,
    Fraction = 64,
    Number = Integer | Fraction,
    Any = 127,
}

/// <summary>A limit of numbers: `minimum`, `maximum`, or their exclusive forms.</summary>
/// <param name="Keyword">The keyword.</param>
/// <param name="Text">The number as the schema has it.</param>
/// <param name="Rounded">The nearest double, which decides most comparisons.</param>
/// <param name="Exact">The number.</param>
/// <param name="Side">1 if values must be above the number, -1 if below.</param>
/// <param name="IsExclusive">Whether the number itself is refused.</param>
internal sealed record Bound(string Keyword, string Text, double Rounded, ExactNumber Exact, int Side, bool IsExclusive);

/// <summary>The rules for a name that an object's schema mentions.</summary>
internal sealed class Member(int index) : MemberPlace(index)
{
    /// <summary>The schema under `properties`.</summary>
    public Rules? Value { get; set; }

    public bool IsRequired { get; set; }

    /// <summary>The names that an object with this member must have too.</summary>
    public string[]? Needs { get; set; }

    /// <summary>The schema that an object with this member must fit too.</summary>
    public Rules? Implies { get; set; }
}

/// <summary>A schema with an address of its own, and the schemas in it that have names.</summary>
internal sealed class Resource(Uri address, int draft)
{
    public Uri Address => address;

    /// <summary>4, 6, 7, 2019 or 2020.</summary>
    public int Draft => draft;

    public Dictionary<string, Rules> Anchors { get; } = [];

    /// <summary>The targets of `$dynamicRef`. That of `$recursiveRef` has the empty name.</summary>
    public Dictionary<string, Rules> DynamicAnchors { get; } = [];
}

/// <summary>The keywords of a schema or subschema, in the terms of draft 2020-12. Only the reader sets them.</summary>
/// <param name="parent">The schema around this one; null for the root of a text.</param>
/// <param name="step">The path from the parent, or the name of the text.</param>
/// <param name="resource">The resource around this schema.</param>
internal sealed class Rules(Rules? parent, string step, Resource resource)
{
    /// <summary>The place in the schema, for messages, such as `#/properties/id`.</summary>
    public string Location => parent is null ? $"{step}#" : $"{parent.Location}/{step}";

    public Resource Resource { get; set; } = resource;

    /// <summary>The allowed types; none for the schema `false`.</summary>
    public JsonTypes Types { get; set; } = JsonTypes.Any;

    /// <summary>The types for which the schema has keywords.</summary>
    public JsonTypes Described { get; set; }

    public bool HasDefault { get; set; }

    /// <summary>Whether `connect.type` is `bytes`, as Kafka Connect marks decimals.</summary>
    public bool IsConnectBytes { get; set; }

    /// <summary>The values of `enum` and `const`: strings after a quote, and other values as comparable text.</summary>
    public HashSet<string>? Values { get; set; }

    public Bound[] Bounds { get; set; } = [];

    public Bound? Divisor { get; set; }

    public (int Least, int Most) Length { get; set; } = (0, int.MaxValue);

    /// <summary>The value of `format` if it is `date` or `date-time`. Only tables heed it.</summary>
    public DataKind? TimeFormat { get; set; }

    /// <inheritdoc cref="DataType.Connect"/>
    public ConnectType? Connect { get; set; }

    public Pattern? Pattern { get; set; }

    public (int Least, int Most) ItemCount { get; set; } = (0, int.MaxValue);

    public Rules[] PrefixItems { get; set; } = [];

    /// <summary>The schema of the items after <see cref="PrefixItems"/>.</summary>
    public Rules? Items { get; set; }

    public Rules? UnevaluatedItems { get; set; }

    public Rules? Contains { get; set; }

    public (int Least, int Most) ContainsCount { get; set; } = (1, int.MaxValue);

    public bool HasUniqueItems { get; set; }

    public (int Least, int Most) PropertyCount { get; set; } = (0, int.MaxValue);

    public Dictionary<string, Member>? Members { get; set; }

    /// <summary>The place before an object's first member.</summary>
    public MemberPlace Start => field ??= new(-1);

    /// <summary>The members that are required, or that have dependencies.</summary>
    public KeyValuePair<string, Member>[] Demanding { get; set; } = [];

    /// <summary>The first property with one allowed value, in UTF-8. It mostly tells alternatives apart.</summary>
    public (byte[] Name, Rules Value)? Discriminator { get; set; }

    public (Pattern Name, Rules Value)[] PatternProperties { get; set; } = [];

    public Rules? AdditionalProperties { get; set; }

    public Rules? UnevaluatedProperties { get; set; }

    public Rules? PropertyNames { get; set; }

    /// <summary>Whether any of the following keywords is there. They apply other schemas to the same value.</summary>
    public bool Combines { get; set; }

    public Rules? Reference { get; set; }

    /// <summary>The target of a reference that leads to no known schema. Any value counts as fitting it.</summary>
    public string? UnknownReference { get; set; }

    /// <summary>The first target of a dynamic reference, and the anchor by which outer resources replace it.</summary>
    public (Rules Target, string? Anchor)? DynamicReference { get; set; }

    public Rules[] AllOf { get; set; } = [];

    public Rules[] AnyOf { get; set; } = [];

    public Rules[] OneOf { get; set; } = [];

    public Rules? Not { get; set; }

    public Rules? If { get; set; }

    public Rules? Then { get; set; }

    public Rules? Else { get; set; }

    /// <summary>Names types for a message, such as `string or null`.</summary>
    public static string NameOf(JsonTypes types) => string.Join(
        " or ",
        new[]
        {
            types.HasFlag(JsonTypes.Object) ? "object" : null,
            types.HasFlag(JsonTypes.Array) ? "array" : null,
            types.HasFlag(JsonTypes.String) ? "string" : null,
            types.HasFlag(JsonTypes.Fraction) ? "number" : types.HasFlag(JsonTypes.Integer) ? "integer" : null,
            types.HasFlag(JsonTypes.Boolean) ? "boolean" : null,
            types.HasFlag(JsonTypes.Null) ? "null" : null,
        }.OfType<string>());

    /// <summary>Shows an element of <see cref="Values"/> in a message.</summary>
    public static string Show(string value) => JsonText.Short(value) + (value.StartsWith('"') ? "\"" : "");
}
