using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>A record read from a line. Its bytes are valid until the next line.</summary>
internal sealed class ParsedRecord
{
    /// <summary>The value of a partition or timestamp that the line does not give.</summary>
    public const int NotGiven = -1;

    /// <summary>The key, or null.</summary>
    public ReadOnlyMemory<byte>? Key { get; set; }

    /// <summary>The reason why an equal key may be stored with other bytes; null if none is known.</summary>
    public string? KeyAmbiguity { get; set; }

    /// <summary>The value, or null.</summary>
    public ReadOnlyMemory<byte>? Value { get; set; }

    /// <summary>The headers.</summary>
    public List<RecordHeader> Headers { get; } = [];

    /// <summary>The partition.</summary>
    public int Partition { get; set; } = NotGiven;

    /// <summary>The timestamp, in milliseconds since 1970.</summary>
    public long TimestampMs { get; set; } = NotGiven;

    /// <summary>Clears all fields for a new record.</summary>
    public void Clear()
    {
        Key = null;
        KeyAmbiguity = null;
        Value = null;
        Headers.Clear();
        Partition = NotGiven;
        TimestampMs = NotGiven;
    }
}
