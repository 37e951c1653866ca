namespace Tansu.Schemas.Avro;

/// <summary>A record or a map, by the names of its fields. Values are boxed, and an array is a list.</summary>
public sealed class AvroRecord
{
    /// <summary>The fields in their order.</summary>
    public Dictionary<string, object?> Fields { get; } = [];

    /// <summary>The value of a field; null if the field is missing.</summary>
    public object? this[string name] { get => Fields.GetValueOrDefault(name); set => Fields[name] = value; }

    /// <summary>The value of a field. A missing or unfit value is invalid data.</summary>
    public T Need<T>(string name) => this[name] is T value ? value : throw Lacks(name);

    /// <summary>The records in an array; none if the field is missing.</summary>
    public IEnumerable<AvroRecord> Records(string name) => (this[name] as List<object?> ?? []).OfType<AvroRecord>();

    /// <summary>The value of an int or a long.</summary>
    public long Number(string name) => NumberOrNull(name) ?? throw Lacks(name);

    /// <summary>The value of an int or a long; null for any other value.</summary>
    public long? NumberOrNull(string name) => this[name] as int? ?? this[name] as long?;

    internal static InvalidDataException Lacks(string what) => new($"a record lacks {what}");
}
