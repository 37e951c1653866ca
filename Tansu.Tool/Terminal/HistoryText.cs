using System.Diagnostics;
using System.Globalization;
using Tansu.Client.Operations;
using Tansu.Domain;

namespace Tansu.Tool.Terminal;

/// <summary>The words and tables that the commands about a cluster's past have in common.</summary>
internal static class HistoryText
{
    private static readonly TimeSpan ProgressEvery = TimeSpan.FromSeconds(10);

    private static readonly (string Name, long Ms)[] Units =
        [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];

    /// <summary>Formats a moment in milliseconds since 1970, as <c>--at</c> takes it.</summary>
    public static string Moment(long timeMs) => HistoryRules.momentText(timeMs);

    /// <summary>Formats a time in milliseconds with its largest unit, such as `7d` or `5.5h`.</summary>
    public static string Length(long lengthMs) =>
        Array.Find(Units, unit => unit.Ms <= lengthMs) is ({ } name, var unitMs)
        ? string.Create(CultureInfo.InvariantCulture, $"{(double)lengthMs / unitMs:0.##}{name}")
        : lengthMs == 0 ? "0" : $"{lengthMs}ms";

    /// <summary>Describes the history in one line.</summary>
    public static string Summary(HistoryReport history) => $"recovery window {Length(history.LengthMs)}"
        + (history.LengthMs < history.WantedMs ? $" (--erase-within does not allow {Length(history.WantedMs)})"
            : history.IsDefault ? " (the default)"
            : "")
        + $", back to {Moment(history.OldestMs)}, about {ValueText.SizeOf(history.EstimatedBytes)}";

    /// <summary>Makes a table of forks and running restores.</summary>
    public static TextTable TableOf(IEnumerable<HoldReport> holds)
    {
        var table = new TextTable("ID", "KIND", "AS OF", "EXPIRES", "BY", "STORE");
        foreach (var hold in holds)
        {
            var kind = hold.IsFork ? "fork" : "restore";
            table.Add(
                hold.Id.ToString(), kind, Moment(hold.MomentMs), Moment(hold.UntilMs), hold.Principal, hold.Store);
        }

        return table;
    }

    /// <summary>Makes a callback that tells a broker's step now and then, if the work takes long.</summary>
    public static Action<string> Progress(CommandOutput output)
    {
        var (clock, toldAt) = (new Stopwatch(), TimeSpan.Zero);
        return step =>
        {
            clock.Start();
            if (clock.Elapsed - toldAt >= ProgressEvery)
            {
                toldAt = clock.Elapsed;
                output.Notice($"{step}: {toldAt.TotalSeconds:F0} s so far");
            }
        };
    }
}
