namespace Tansu.Schemas.Avro;

/// <summary>
/// A position in the JSON of a datum. It tells a union such as <c>{"long":7}</c> from a map or record with the same
/// text. The default value stands for any position that has no such unions at or below it.
/// </summary>
public readonly struct JsonPlace
{
    private readonly AvroType? _type;

    internal JsonPlace(AvroType type) => _type = type is { Kind: AvroKind.Union, IsPlainUnion: true }
        ? type.Parts[type.Parts[0].Kind == AvroKind.Null ? ^1 : 0]
        : type;

    /// <summary>Whether a value other than null is wrapped here, in an object that names its branch.</summary>
    public bool IsUnion => _type is { Kind: AvroKind.Union };

    /// <summary>The position of an array's elements.</summary>
    public JsonPlace Element => _type is { Kind: AvroKind.Array } ? new(_type.Parts[0]) : default;

    /// <summary>The position of a whole datum of a schema. Only Avro wraps its unions.</summary>
    public static JsonPlace TopOf(Schema? schema) => schema is AvroSchema avro ? avro.Top : default;

    /// <summary>Whether this is a union with a branch of this name.</summary>
    public bool HasBranch(string name) => IsUnion && _type!.Positions!.ContainsKey(name);

    /// <summary>The position of an object's member: a field, a map's value or a branch.</summary>
    public JsonPlace Member(string name) => _type?.Kind switch
    {
        AvroKind.Map => new(_type.Parts[0]),
        AvroKind.Record when _type.Positions!.TryGetValue(name, out var field) => new(_type.Fields[field].Type),
        AvroKind.Union when _type.Positions!.TryGetValue(name, out var branch) => new(_type.Parts[branch]),
        _ => default,
    };
}
