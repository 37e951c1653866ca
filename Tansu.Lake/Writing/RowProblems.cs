using Tansu.Lake.Changes;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Reports that a table differs from its source although its commits succeed. Marks hold the facts.</summary>
public static class RowProblems
{
    private const string Opening = "The table is incomplete: ";
    private const string OnlyDeadMark = "dead-letters.only", DeadTimeMark = "dead-letters.ms";
    private const string UnfitTimeMark = "unfit-rows.ms";

    /// <summary>The mark with the number of all rows that were written with a value that does not fit.</summary>
    internal const string UnfitMark = "unfit-rows";

    /// <summary>An unfit value is not lost, and a keyless event names no row, so they count for a day.</summary>
    private const long ReportedMs = TimeSpan.MillisecondsPerDay;

    /// <summary>Whether a reported problem is about rows, and not about writing the table.</summary>
    public static bool Includes(string problem) => problem.StartsWith(Opening, StringComparison.Ordinal);

    /// <summary>Adds the marks to a complete commit of records.</summary>
    internal static void Mark(TableLog log, TableChange change, bool readsChanges, bool hasKeylessChanges)
    {
        // Change events with a key are reported by StaleKeys, and only until their repair.
        var hasDead = readsChanges ? hasKeylessChanges : change.Marks.ContainsKey(DeadLetters.CountMark);
        if (hasDead && log.Status.Rows == 0 && change.Added.Count == 0)
        {
            change.Marks[OnlyDeadMark] = 1;
        }
        else if (change.Added.Count > 0 && log.Marks.GetValueOrDefault(OnlyDeadMark) != 0)
        {
            change.Marks[OnlyDeadMark] = 0;
        }

        if (hasKeylessChanges)
        {
            change.Marks[DeadTimeMark] = change.Time.ToUnixTimeMilliseconds();
        }

        if (change.Marks.ContainsKey(UnfitMark))
        {
            change.Marks[UnfitTimeMark] = change.Time.ToUnixTimeMilliseconds();
        }
    }

    internal static string Of(TableLog log, DateTimeOffset now)
    {
        List<string> problems = [.. PrimaryKeys.ProblemsOf(log), .. StaleKeys.ProblemsOf(log)];
        var dead = log.Marks.GetValueOrDefault(DeadLetters.CountMark);
        var isOnlyDead = log.Status.Rows == 0 && log.Marks.GetValueOrDefault(OnlyDeadMark) != 0;
        if (dead > 0 && ((isOnlyDead && problems.Count == 0) || IsRecent(DeadTimeMark)))
        {
            problems.Add($"records became dead letters instead of rows ({dead} so far). "
                + "The console and the dead-letter table show the reasons.");
        }

        if (IsRecent(UnfitTimeMark))
        {
            problems.Add("rows have values that do not fit their columns "
                + $"({log.Marks.GetValueOrDefault(UnfitMark)} so far). Query the rows where kafka_rest is not null.");
        }

        return problems.Count == 0 ? "" : Opening + string.Join(" Also, ", problems);

        bool IsRecent(string mark) => log.Marks.GetValueOrDefault(mark) is > 0 and var timeMs
            && now.ToUnixTimeMilliseconds() - timeMs < ReportedMs;
    }
}
