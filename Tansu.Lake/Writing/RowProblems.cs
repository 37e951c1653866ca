using Tansu.Lake.Changes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Reports that a table differs from its source although its commits succeed. Marks hold the facts.</summary>
public static class RowProblems
{
    private const string Opening = "The table is incomplete: ";
    private const string OnlyDeadMark = "dead-letters.only", DeadTimeMark = "dead-letters.ms";
    private const string UnfitTimeMark = "unfit-rows.ms";
    private const string UnfitRemedy = " Then correct or delete them at the source. If they outgrew a decimal column, "
        + "snapshot the source into a new topic and table.";

    /// <summary>The most split fields that a problem lists. The metadata log stores its text.</summary>
    private const int MaxListedFields = 3;

    /// <summary>No record can repair a keyless event or an appended row, so they count for a day.</summary>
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

        if (change.Marks.ContainsKey(UnfitRows.CountMark))
        {
            change.Marks[UnfitTimeMark] = change.Time.ToUnixTimeMilliseconds();
        }
    }

    internal static string Of(TableLog log, TableSettings settings, DateTimeOffset now)
    {
        List<string> problems = [.. PrimaryKeys.ProblemsOf(log), .. StaleKeys.ProblemsOf(log)];
        var dead = log.Marks.GetValueOrDefault(DeadLetters.CountMark);
        var isOnlyDead = log.Status.Rows == 0 && log.Marks.GetValueOrDefault(OnlyDeadMark) != 0;
        if (dead > 0 && ((isOnlyDead && problems.Count == 0) || IsRecent(DeadTimeMark)))
        {
            problems.Add($"records became dead letters instead of rows ({dead} so far). "
                + "The console and the dead-letter table show the reasons.");
        }

        if (settings.IsUpsert ? log.Status.Rows > 0 && UnfitRows.MayRemainIn(log) : IsRecent(UnfitTimeMark))
        {
            problems.Add("rows have values that do not fit their columns "
                + $"({log.Marks.GetValueOrDefault(UnfitRows.CountMark)} so far). "
                + "Query the rows where kafka_rest is not null."
                + (settings.IsUpsert ? UnfitRemedy : ""));
        }

        if (settings.ReadsChanges && log.Status.Rows > 0 && SplitFieldsOf(log.Columns!.All, "") is [_, ..] split)
        {
            problems.Add("values are split between columns because their type changed at the source, and the format "
                + $"cannot convert a column (count: {split.Count}; {string.Join("; ", split.Take(MaxListedFields))}). "
                + "Query them with coalesce. To merge them, snapshot the source into a new topic and table.");
        }

        return problems.Count == 0 ? "" : Opening + string.Join(" Also, ", problems);

        bool IsRecent(string mark) => log.Marks.GetValueOrDefault(mark) is > 0 and var timeMs
            && now.ToUnixTimeMilliseconds() - timeMs < ReportedMs;
    }

    /// <summary>Describes each field that has several columns, at any depth.</summary>
    private static List<string> SplitFieldsOf(IReadOnlyList<Column> columns, string path) =>
    [
        .. columns.Where(column => path.Length > 0 || !ColumnNames.IsReserved(column.Name))
            .GroupBy(column => ColumnNames.OriginOf(column).Field)
            .SelectMany(same => same.ToArray() is [var first, .., var last]
                ? [$"{path}{first.Name} is null in the rows that have {path}{last.Name}"]
                : SplitFieldsOf(same.First().Parts, $"{path}{same.First().Name}.")),
    ];
}
