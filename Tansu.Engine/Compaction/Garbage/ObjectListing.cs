using System.Globalization;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;

namespace Tansu.Engine.Compaction;

/// <summary>Lists the objects of a range of time. Stores list only by prefix, so a range takes several.</summary>
internal static class ObjectListing
{
    /// <summary>The first time that has more digits than a name has room for.</summary>
    private const long EndMs = 10_000_000_000_000;

    /// <summary>Lists a log's objects in the order of their names. A name without a time counts as of time 0.</summary>
    /// <param name="blobs">The store's objects.</param>
    /// <param name="logName">The log.</param>
    /// <param name="fromMs">The earliest time in the names, in milliseconds since 1970.</param>
    /// <param name="untilMs">The end of the range (exclusive).</param>
    /// <param name="cancellationToken">Stops the listing.</param>
    public static async IAsyncEnumerable<BlobInfo> ListAsync(
        IBlobStore blobs,
        string logName,
        long fromMs,
        long untilMs,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var digits in Prefixes(fromMs, Math.Min(untilMs, EndMs)))
        {
            await foreach (var found in blobs.ListAsync(DataObjectName.Prefix(logName) + digits, cancellationToken))
            {
                var timeMs = TimeOf(logName, found.Name);
                if (timeMs >= untilMs)
                {
                    yield break;
                }

                if (timeMs >= fromMs)
                {
                    yield return found;
                }
            }
        }
    }

    /// <summary>The time in a name, in milliseconds since 1970; 0 if it has none.</summary>
    public static long TimeOf(string logName, string name) =>
        DataObjectName.TryGetTime(logName, name, out var timeMs) ? timeMs : 0;

    /// <summary>The times in the names of objects, in order.</summary>
    public static long[] TimesOf(string logName, IEnumerable<string> names) =>
        [.. names.Select(name => TimeOf(logName, name)).Order()];

    /// <summary>At most ten beginnings of times that cover a range. A range from 0 needs none.</summary>
    private static IEnumerable<string> Prefixes(long fromMs, long untilMs)
    {
        if (fromMs == 0)
        {
            yield return "";
            yield break;
        }

        var (first, last, digits) = (fromMs, untilMs - 1, DataObjectName.TimeDigits);
        while (last - first >= 10)
        {
            (first, last, digits) = (first / 10, last / 10, digits - 1);
        }

        for (var prefix = first; prefix <= last; prefix++)
        {
            yield return prefix.ToString(CultureInfo.InvariantCulture).PadLeft(digits, '0');
        }
    }
}
