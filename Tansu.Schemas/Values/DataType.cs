namespace Tansu.Schemas.Values;

/// <summary>Returns the field that a name in a JSON object stands for, and the finder for the names in it.</summary>
internal delegate (string Field, FieldFinder? Inner) FieldFinder(string jsonName);

/// <summary>The type of a field in terms that all formats share. Types form a tree, and each allows null.</summary>
/// <param name="name">The field's name, which none of its siblings has.</param>
/// <param name="kind">The kind.</param>
/// <param name="parts">The fields of a struct, the element of a list, or the key and the value of a map.</param>
public class DataType(string name, DataKind kind, params DataType[] parts)
{
    /// <summary>The field's name. The type of a whole datum is named "value".</summary>
    public string Name => name;

    /// <summary>The kind.</summary>
    public DataKind Kind => kind;

    /// <summary>The fields of a struct, the element of a list, or the key and the value of a map.</summary>
    public DataType[] Parts => parts;

    /// <summary>The digits of a decimal.</summary>
    public int Precision { get; init; }

    /// <summary>The digits of a decimal after its point.</summary>
    public int Scale { get; init; }

    /// <summary>Whether the text is JSON, which stands for a value that no other kind can hold.</summary>
    public bool IsJson { get; init; }

    /// <summary>Whether the text is one of a list of symbols.</summary>
    public bool IsEnum { get; init; }

    /// <summary>Whether values may exceed a long, and so come by <see cref="ValueSink.TryInteger"/>.</summary>
    public bool MayOverflow { get; init; }

    /// <summary>Whether such a long is declared to reach 2^64 - 1.</summary>
    public bool IsUnsigned { get; init; }

    /// <summary>The notes of Kafka Connect on the type, which only rows from Kafka Connect heed.</summary>
    internal ConnectType? Connect { get; set; }

    /// <summary>Finds the fields in JSON text; null if they have their own names there.</summary>
    internal FieldFinder? JsonFields { get; init; }

    /// <summary>The position in the list that a walker is reading.</summary>
    internal int ElementIndex { get; set; }
}
