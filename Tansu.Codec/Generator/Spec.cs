namespace Tansu.Codec.Generator;

internal enum FieldKind
{
    Bool,
    Int8,
    Int16,
    UInt16,
    Int32,
    UInt32,
    Int64,
    Float64,
    Uuid,
    String,
    Bytes,
    Records,
    Struct,
}

/// <summary>A field of a message or struct. Its version ranges are cut to those of its owner.</summary>
internal sealed record FieldSpec(string Name, string About, FieldKind Kind, bool IsArray, VersionRange Versions)
{
    /// <summary>The struct's name if <see cref="Kind"/> is Struct.</summary>
    public string StructName { get; init; } = "";

    public VersionRange NullableVersions { get; init; } = VersionRange.None;

    /// <summary>The number of a tagged field, or null. A tagged field is tagged in every version that has it.</summary>
    public uint? Tag { get; init; }

    /// <summary>The default as written in the spec; "" if there is none.</summary>
    public string Default { get; init; } = "";

    /// <summary>Whether the length keeps its old encoding in flexible versions too.</summary>
    public bool NeverCompact { get; init; }

    /// <summary>
    /// Whether an array of structs becomes a sequence of values in C#. A writer with a great many elements can then
    /// make one at a time, and needs no object for each.
    /// </summary>
    public bool IsStreamed { get; init; }

    /// <summary>
    /// Whether a caller can take the elements of an array of structs one at a time while they are read. A second Read
    /// method takes a delegate for each such field of a message.
    /// </summary>
    public bool IsHandedOver { get; init; }

    /// <summary>Whether a writer can make the elements of an array one at a time.</summary>
    public bool IsSequence => IsStreamed || IsHandedOver;

    /// <summary>The C# enum for a number, or "".</summary>
    public string Enum { get; init; } = "";

    public bool IsNullable => !NullableVersions.IsEmpty;

    /// <summary>Whether the C# property can be null. An absent tagged struct needs no object.</summary>
    public bool HasNull => IsNullable || (Tag is not null && Kind == FieldKind.Struct && !IsArray);

    public bool DefaultsToNull => HasNull && (Default == "null" || (Kind == FieldKind.Struct && !IsArray));
}

/// <summary>A struct in a message; a class in C#, unless it is a value.</summary>
internal sealed record StructSpec(string Name, string About, VersionRange Versions, bool IsValue, IReadOnlyList<FieldSpec> Fields)
{
    /// <summary>The interface that structs with the same fields in several messages share, or null.</summary>
    public string? Interface { get; init; }
}

/// <summary>The change that a version brought.</summary>
internal sealed record VersionNote(int Version, string About);

/// <summary>The content of a spec file.</summary>
internal sealed record MessageSpec(string Name, string About, VersionRange Versions, IReadOnlyList<FieldSpec> Fields)
{
    public required string Type { get; init; }

    public required string Namespace { get; init; }

    public required int ApiKey { get; init; }

    public required int FirstFlexible { get; init; }

    /// <summary>The format level that each version of a stored message needs; empty for other messages.</summary>
    public required IReadOnlyList<byte> FormatLevels { get; init; }

    public required IReadOnlyList<VersionNote> Notes { get; init; }

    public required IReadOnlyList<StructSpec> Structs { get; init; }

    public StructSpec Struct(string name) =>
        Structs.FirstOrDefault(one => one.Name == name) ?? throw new SpecException($"{Name}: no struct {name}");
}
