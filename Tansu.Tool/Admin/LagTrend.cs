using System.Text.Json;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Admin;

/// <summary>The offsets that a group's partitions got, and those that the group got through, in a second.</summary>
internal sealed record LagTrend(double Written, double Read, long Lag)
{
    /// <summary>A group that differs from its producers by less than this share keeps pace.</summary>
    private const double Tolerance = 0.05;

    private string Direction =>
        Read > Written * (1 + Tolerance) ? "gains"
        : Read < Written * (1 - Tolerance) ? "falls back"
        : Read == 0 && Lag > 0 ? "stands still"
        : "keeps pace";

    /// <summary>The trend as text output shows it. JSON output keeps the released values.</summary>
    private string Describe(bool isStalled) =>
        Read == 0 && Lag > 0 && !isStalled ? "has committed no new offset"
        : Direction == "gains" ? "is catching up"
        : Direction == "falls back" ? "is falling behind"
        : Direction == "keeps pace" ? "is keeping up"
        : "is stalled";

    /// <summary>Compares two looks at a group; null if no partition has a lag in both.</summary>
    public static LagTrend? Between(GroupOffset[] earlier, GroupOffset[] later, TimeSpan time)
    {
        var changes = (
            from then in earlier
            join now in later on then.Partition equals now.Partition
            where then.Lag + now.Lag + then.End + now.End is not null
            let written = now.End - then.End ?? 0

            // Deleted records are no lag, so the lag shows no progress among them.
            let read = now.IsOvertaken
                ? now.Committed?.Offset - then.Committed?.Offset
                : written - now.Lag + then.Lag
            select new { Written = written, Read = read ?? 0, now }).ToArray();
        return changes.Length == 0 ? null : new(
            changes.Sum(static one => one.Written) / time.TotalSeconds,
            changes.Sum(static one => one.Read) / time.TotalSeconds,
            changes.Where(static one => one.now.LagMs != 0).Sum(static one => one.now.Lag ?? 0));
    }

    public void WriteText(CommandOutput output, bool isStalled) => output.Line(
        $"the group {Describe(isStalled)}: {Written:0.#} records/s produced, {Read:0.#} records/s committed"
        + (Direction == "gains" && Lag > 0 ? $"; {ValueText.Age((long)(1000.0 * Lag / (Read - Written)))} to go" : ""));

    public void WriteJson(Utf8JsonWriter json)
    {
        json.WriteString("trend", Direction);
        json.WriteNumber("writtenPerSecond", Math.Round(Written, 2));
        json.WriteNumber("readPerSecond", Math.Round(Read, 2));
    }
}
