using System.Text;

namespace Tansu.Testing;

/// <summary>A record that a producer has written to a topic.</summary>
public sealed class TopicRecord
{
    /// <summary>The number of the record's partition.</summary>
    public required int Partition { get; init; }

    /// <summary>The record's offset in its partition.</summary>
    public required long Offset { get; init; }

    /// <summary>The producer's timestamp, or the broker's in a topic with <c>LogAppendTime</c>.</summary>
    public required DateTimeOffset Timestamp { get; init; }

    /// <summary>The key; null if the record has none.</summary>
    public required byte[]? KeyBytes { get; init; }

    /// <summary>The value; null for a tombstone.</summary>
    public required byte[]? ValueBytes { get; init; }

    /// <summary>The headers in their order. A name may be there several times.</summary>
    public required IReadOnlyList<KeyValuePair<string, byte[]?>> Headers { get; init; }

    /// <summary>The key as UTF-8 text; null if the record has none.</summary>
    public string? Key => TextOf(KeyBytes);

    /// <summary>The value as UTF-8 text; null for a tombstone.</summary>
    public string? Value => TextOf(ValueBytes);

    /// <summary>Returns the last header of this name as UTF-8 text; null if it is missing or has no value.</summary>
    public string? Header(string name) => TextOf(Headers.LastOrDefault(header => header.Key == name).Value);

    /// <summary>Describes the record for the message of a failed assertion.</summary>
    public override string ToString() => $"partition {Partition}, offset {Offset}: {Key ?? "null"} = {Value ?? "null"}";

    private static string? TextOf(byte[]? bytes) => bytes is null ? null : Encoding.UTF8.GetString(bytes);
}
