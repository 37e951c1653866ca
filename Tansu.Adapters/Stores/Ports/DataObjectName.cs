using System.Globalization;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Makes and reads names of data objects: <c>data/LOG/TIME-WRITER-NUMBER</c>. TIME has 13 digits, in milliseconds since
/// 1970, so that a listing is ordered by time.
/// </summary>
public static class DataObjectName
{
    /// <summary>The number of digits of the time in a name.</summary>
    internal const int TimeDigits = 13;

    /// <summary>The beginning of the names of a log's data objects.</summary>
    /// <param name="logName">The log whose entries refer to the objects.</param>
    public static string Prefix(string logName) => $"data/{logName}/";

    /// <summary>Makes a name.</summary>
    /// <param name="logName">The log whose entries will refer to the object.</param>
    /// <param name="timeMs">The time, in milliseconds since 1970.</param>
    /// <param name="writer">A number that no other writer has.</param>
    /// <param name="number">A number that the writer gives to no other object.</param>
    public static string Make(string logName, long timeMs, Guid writer, long number) => $"{Prefix(logName)}{timeMs:D13}-{writer:N}-{number}";

    /// <summary>The time in the name of any log's object, in milliseconds since 1970; 0 if it has none.</summary>
    internal static long TimeOf(string name) =>
        name.Split('/') is [_, var logName, _] && TryGetTime(logName, name, out var timeMs) ? timeMs : 0;

    /// <summary>
    /// Whether a name lies among those of objects, but <see cref="Make"/> makes no such name. A person has put it
    /// there, so it is never moved or deleted.
    /// </summary>
    internal static bool IsForeign(string name) =>
        name.Split('/') is ["data", var logName, ..] && !ObjectKey.TryParse(logName, name, out _);

    /// <summary>
    /// Reads the time in a name, in milliseconds since 1970; false if no data object of the log has such a name.
    /// </summary>
    /// <param name="logName">The log whose entries refer to the object.</param>
    /// <param name="name">The object's name.</param>
    /// <param name="timeMs">The time.</param>
    public static bool TryGetTime(string logName, string name, out long timeMs)
    {
        var prefix = Prefix(logName);
        timeMs = 0;
        return name.StartsWith(prefix, StringComparison.Ordinal)
            && name.Length > prefix.Length + TimeDigits
            && name[prefix.Length + TimeDigits] == '-'
            && long.TryParse(name.AsSpan(prefix.Length, TimeDigits), NumberStyles.None, CultureInfo.InvariantCulture, out timeMs);
    }
}
