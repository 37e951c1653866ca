namespace Tansu.Schemas.Formats;

/// <summary>
/// Tells Java's <c>Long</c> from data with a schema id. Each id is also the beginning of 16 million numbers, so an id
/// in 8 bytes counts only if its schema is for the topic.
/// </summary>
public static class ForeignIds
{
    /// <summary>Whether a key or value with this framing may as well be a number.</summary>
    public static bool MayBeNumber(in Framing framing, int payloadBytes) =>
        payloadBytes == sizeof(long) && framing.Datum.Length < payloadBytes;

    /// <summary>The reason against decoding such data; null if its schema is for the topic.</summary>
    /// <param name="topic">The topic.</param>
    /// <param name="isKey">Whether the data is a key.</param>
    /// <param name="own">The subject of the topic's keys or values.</param>
    /// <param name="subjects">The subjects that have the schema.</param>
    public static string? DoubtOf(string topic, bool isKey, string own, IEnumerable<string> subjects)
    {
        // Values often have subjects that are named after their types, and are seldom numbers.
        bool IsForTopic(string subject) => subject == WithoutContext(own)
            || (!subject.EndsWith("-key", StringComparison.Ordinal)
                && !subject.EndsWith("-value", StringComparison.Ordinal)
                && (!isKey || subject.StartsWith($"{topic}-", StringComparison.Ordinal)));

        var part = isKey ? "key" : "value";
        return subjects.Select(WithoutContext).Any(IsForTopic)
            ? null
            : "it may be an 8-byte number, or have the id of another topic's schema. If all have ids, set "
                + $"confluent.{part}.schema.validation=true and tansu.{part}.schema.subject";
    }

    private static string WithoutContext(string subject) =>
        subject.StartsWith(":.", StringComparison.Ordinal) ? subject[(subject.IndexOf(':', 1) + 1)..] : subject;
}
