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
        return subjects.Select(WithoutContext).Any(one => one == WithoutContext(own) || IsFor(topic, isKey, one))
            ? null
            : "it may be an 8-byte number, or have the id of another topic's schema. If all have ids, register that "
                + $"schema under subject {own} too";
    }

    private static bool IsFor(string topic, bool isKey, string subject)
    {
        // The name of a record type has no hyphen, so any text before the last one names a topic.
        var hyphen = subject.LastIndexOf('-');
        return subject[(hyphen + 1)..] switch
        {
            _ when hyphen < 0 => true,
            "key" => isKey && IsNamedAfter(topic, subject[..hyphen]),
            "value" => !isKey && IsNamedAfter(topic, subject[..hyphen]),

            // Values are seldom numbers.
            _ => !isKey || subject.StartsWith($"{topic}-", StringComparison.Ordinal)
                || IsNamedAfter(topic, subject[..hyphen]),
        };
    }

    // Dead-letter topics, retry topics and restored copies add words to the name of their original.
    private static bool IsNamedAfter(string topic, string original)
    {
        for (var start = 0; original.Length > 0 && start + original.Length <= topic.Length; start++)
        {
            if (topic.AsSpan(start).StartsWith(original) && (start == 0 || !char.IsAsciiLetter(topic[start - 1])))
            {
                return true;
            }
        }

        return false;
    }

    private static string WithoutContext(string subject) =>
        subject.StartsWith(":.", StringComparison.Ordinal) ? subject[(subject.IndexOf(':', 1) + 1)..] : subject;
}
