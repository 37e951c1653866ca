using System.Globalization;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Iceberg;

/// <summary>Detects that another program has expired snapshots. Spark reads their files after its commit.</summary>
/// <remarks>
/// Each snapshot takes one sequence number, so the metadata shows how many are gone. A table property has that count
/// as of the broker's last commit, and the time of the last expiry that was not the broker's.
/// </remarks>
internal static class ForeignExpiry
{
    private const string Property = "tansu.expired", Initial = "0,0";

    /// <summary>The latest possible time of such an expiry, in milliseconds since 1970; 0 for none.</summary>
    public static long TimeOf(IcebergMetadata metadata) =>
        (metadata.Property(Property) ?? Initial).Split(',') is [var count, var time]
        && TableFolder.NumberOf(count) == CountOf(metadata) && TableFolder.NumberOf(time) is { } timeMs
            ? timeMs
            : metadata.Root.Number("last-updated-ms");

    /// <summary>Carries the time over into changed metadata, just before its commit.</summary>
    public static void Record(IcebergMetadata changed, long timeMs)
    {
        var text = string.Create(CultureInfo.InvariantCulture, $"{CountOf(changed)},{timeMs}");
        if (text != (changed.Property(Property) ?? Initial))
        {
            changed.SetProperty(Property, text);
        }
    }

    private static long CountOf(IcebergMetadata metadata) =>
        Math.Max(0, metadata.Sequence - metadata.Root.Items("snapshots").Count());
}
