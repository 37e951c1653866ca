using System.Globalization;
using System.IO.Enumeration;
using Tansu.Codec;

namespace Tansu.Tool.Terminal;

/// <summary>Formats the values that many commands show, and matches names.</summary>
internal static class ValueText
{
    private const int MostNamed = 10;

    /// <summary>Formats a number, in the same form everywhere.</summary>
    public static string Number(long number) => number.ToString(CultureInfo.InvariantCulture);

    /// <summary>Formats a number of records.</summary>
    public static string RecordCount(long count) => count == 1 ? "1 record" : $"{count} records";

    /// <summary>Quotes a name for a command that the user may paste into a shell.</summary>
    public static string ShellWord(string name) =>
        name.Length > 0 && name.All(static letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '_' or '-')
            ? name
            : $"'{name.Replace("'", @"'\''", StringComparison.Ordinal)}'";

    /// <summary>Formats a size for people, such as `1.5MiB`; null if it is unknown.</summary>
    public static string? SizeOf(long? bytes)
    {
        if (bytes is not { } known)
        {
            return null;
        }

        var power = (int)long.Log2(Math.Max(1, known)) / 10;
        return power == 0
            ? $"{Number(known)}B"
            : string.Create(CultureInfo.InvariantCulture, $"{known / Math.Pow(1024, power):F1}{"KMGTPE"[power - 1]}iB");
    }

    /// <summary>Formats a measured time roughly, such as `40s` or `3h`.</summary>
    public static string Age(long ageMs) => ageMs switch
    {
        < 2000 => $"{Math.Max(0, ageMs)}ms",
        < 120_000 => $"{ageMs / 1000}s",
        < 7_200_000 => $"{ageMs / 60_000}m",
        < 172_800_000 => $"{ageMs / 3_600_000}h",
        _ => $"{ageMs / 86_400_000}d",
    };

    /// <summary>Formats a topic id as Kafka's tools do, as URL-safe Base64; empty if there is none.</summary>
    public static string IdOf(Guid id) => id == Guid.Empty ? "" : KafkaUuid.ToText(id);

    /// <summary>Describes the progress, with an estimate of the rest.</summary>
    /// <param name="share">The share of the offsets that is done, above 0 and up to 1.</param>
    /// <param name="bytes">The bytes so far.</param>
    /// <param name="seconds">The time so far.</param>
    public static string Progress(double share, long bytes, double seconds)
    {
        var left = Math.Ceiling(seconds * (1 - share) / share);
        var estimate = left < 120 ? $"{left:F0} s" : left < 7200 ? $"{left / 60:F0} min" : $"{left / 3600:F0} h";
        return $"{Math.Floor(100 * share):F0}%, {bytes / 1e6:F0} MB, {bytes / 1e6 / seconds:F0} MB/s, about {estimate} left";
    }

    /// <summary>Lists some names, and counts the others.</summary>
    public static string Listed(string[] names) => string.Join(", ", names.Take(MostNamed))
        + (names.Length > MostNamed ? $" and {names.Length - MostNamed} more" : "");

    /// <summary>Whether a text has `*` or `?`, which no topic's name has.</summary>
    public static bool IsPattern(string text) => text.AsSpan().ContainsAny('*', '?');

    /// <summary>Whether a name fits a pattern with `*` and `?`, or contains a text without them.</summary>
    public static bool Fits(string pattern, string? name) =>
        FileSystemName.MatchesSimpleExpression(IsPattern(pattern) ? pattern : $"*{pattern}*", name, ignoreCase: false);
}
