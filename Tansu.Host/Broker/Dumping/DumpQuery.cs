using System.Globalization;

namespace Tansu.Host.Dumping;

/// <summary>
/// Asks a broker for a page of a dump, as the only key of a DescribeConfigs resource. The broker keeps nothing between
/// pages. See docs/decisions/0012-dumps-through-describe-configs.md.
/// </summary>
/// <param name="Snapshots">Whether to show snapshots instead of entries.</param>
/// <param name="Json">Whether to show JSON instead of text.</param>
/// <param name="From">The first entry; 0 for the oldest.</param>
/// <param name="Count">The most entries on this page and all later ones.</param>
/// <param name="Part">The number of the first entry's parts that earlier pages had.</param>
internal sealed record DumpQuery(bool Snapshots, bool Json, long From, long Count, int Part)
{
    /// <summary>The type of the resource, whose name is a log. Kafka's own types are powers of two.</summary>
    public const sbyte ResourceType = 84;

    /// <summary>Reads a query; null if the text is none.</summary>
    public static DumpQuery? Parse(string text) =>
        text.Split(' ') is [("entries" or "snapshots") and var kind, ("text" or "json") and var form, var fromText, var countText, var partText]
        && long.TryParse(fromText, NumberStyles.None, CultureInfo.InvariantCulture, out var from)
        && long.TryParse(countText, NumberStyles.None, CultureInfo.InvariantCulture, out var count)
        && int.TryParse(partText, NumberStyles.None, CultureInfo.InvariantCulture, out var part)
            ? new DumpQuery(kind == "snapshots", form == "json", from, count, part)
            : null;

    /// <summary>Formats the query, such as `entries json 1 10 0`.</summary>
    public override string ToString() =>
        string.Create(CultureInfo.InvariantCulture, $"{(Snapshots ? "snapshots" : "entries")} {(Json ? "json" : "text")} {From} {Count} {Part}");
}
