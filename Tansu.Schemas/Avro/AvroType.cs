using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Tansu.Schemas.Avro;

/// <summary>The kinds of Avro's types. The primitive ones come first.</summary>
internal enum AvroKind
{
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Record,
    Enum,
    Fixed,
    Array,
    Map,
    Union,
}

/// <summary>A field of a record.</summary>
/// <param name="Name">The field's name.</param>
/// <param name="Type">The type of its values.</param>
/// <param name="Aliases">The former names.</param>
/// <param name="Source">The JSON object in the schema.</param>
internal sealed record AvroField(string Name, AvroType Type, string[] Aliases, JsonElement Source)
{
    public JsonElement? Default { get; } = Source.TryGetProperty("default", out var value) ? value : null;
}

/// <summary>A type in an Avro schema. A record may contain itself, so types form a graph.</summary>
internal sealed class AvroType(AvroKind kind, JsonElement source = default)
{
    /// <summary>The words for the kinds in a schema, in the order of <see cref="AvroKind"/>.</summary>
    public static readonly string[] KindNames =
    [
        "null", "boolean", "int", "long", "float", "double", "bytes", "string",
        "record", "enum", "fixed", "array", "map", "union",
    ];

    private StrongBox<AvroLogical?>? _logical;

    public AvroKind Kind => kind;

    /// <summary>The JSON object that defines the type; undefined for a union and for a primitive's bare name.</summary>
    public JsonElement Source => source;

    /// <summary>The name with its namespace, or the word for the kind. No two branches of a union share it.</summary>
    public string FullName { get; init; } = KindNames[(int)kind];

    public bool IsNamed => kind is AvroKind.Record or AvroKind.Enum or AvroKind.Fixed;

    /// <summary>The former full names.</summary>
    public string[] Aliases { get; init; } = [];

    public AvroField[] Fields { get; set; } = [];

    public string[] Symbols { get; set; } = [];

    /// <summary>The branches of a union, or the type of an array's items or of a map's values.</summary>
    public AvroType[] Parts { get; set; } = [];

    /// <summary>The positions of fields, symbols or branches by their names.</summary>
    public Dictionary<string, int>? Positions { get; set; }

    /// <summary>The length of a fixed, in bytes.</summary>
    public int Size { get; set; }

    /// <summary>The logical type; null for none. The parser must have finished the type.</summary>
    public AvroLogical? Logical => (_logical ??= new(AvroLogical.Of(this))).Value;

    /// <summary>Whether an enum has a symbol that stands for unknown ones.</summary>
    public bool HasDefault { get; set; }

    /// <summary>Whether a union has at most one branch besides null, so that JSON need not name the branch.</summary>
    public bool IsPlainUnion => Parts.Length == 1 || (Parts.Length == 2 && Positions!.ContainsKey("null"));

    public static string NamespaceOf(string fullName) => fullName[..Math.Max(0, fullName.LastIndexOf('.'))];

    public static string SimpleNameOf(string fullName) => fullName[(fullName.LastIndexOf('.') + 1)..];

    /// <summary>Cuts a text of a client to a length that suits a message.</summary>
    public static string Brief(string text) =>
        text.Length <= 100 ? text : string.Concat(text.AsSpan(0, char.IsHighSurrogate(text[99]) ? 99 : 100), "...");

    /// <summary>Names the type in a message.</summary>
    public override string ToString() => kind switch
    {
        AvroKind.Union => $"[{Brief(string.Join(", ", Parts.Take(50).Select(static part => part.FullName)))}]",
        _ => IsNamed ? $"{KindNames[(int)kind]} {FullName}" : FullName,
    };
}
