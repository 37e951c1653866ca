using Tansu.Lake.Changes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Reports that a table differs from its source although its commits succeed. Marks hold the facts.</summary>
public static class RowProblems
{
    /// <summary>The start of the reason for a valid value with several readings, which a user must resolve.</summary>
    public const string AmbiguousValue = "The value is ambiguous: ";

    /// <summary>The mark with the number of such values.</summary>
    internal const string AmbiguousMark = "ambiguous-values";

    private const string Opening = "The table is incomplete: ";
    private const string OnlyDeadMark = "dead-letters.only", DeadTimeMark = "dead-letters.ms";
    private const string UnfitTimeMark = "unfit-rows.ms", AmbiguousTimeMark = "ambiguous-values.ms";
    private const string UnfitRemedy = " Then correct or delete them at the source. If they outgrew a decimal column, "
        + "snapshot the source into a new topic and table.";

    private const string Rebuild = "Move the table's folder aside to rebuild the table from the topic.";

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

        if (change.Marks.ContainsKey(AmbiguousMark))
        {
            change.Marks[AmbiguousTimeMark] = change.Time.ToUnixTimeMilliseconds();
        }
    }

    internal static string Of(TableLog log, TableSettings settings, DateTimeOffset now)
    {
        List<string> problems =
            [.. PrimaryKeys.ProblemsOf(log), .. KeyTypes.ProblemsOf(log), .. StaleKeys.ProblemsOf(log)];
        if (IsRecent(AmbiguousTimeMark))
        {
            problems.Add("unframed values became dead letters because they have several readings "
                + $"({log.Marks.GetValueOrDefault(AmbiguousMark)} so far). Soft-delete the Avro version that they "
                + "were not written with, or set tansu.value.schema.message for Protobuf. "
                + "Then produce them again, or move the table's folder aside to rebuild the table.");
        }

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

        if (EarlierTopics.AreMixed(log, settings))
        {
            problems.Add($"some rows may be from an earlier topic with this name. {Rebuild}");
        }

        problems.AddRange(log is { Status.Rows: > 0, Columns: { } columns } ? OfColumns(columns, settings) : []);
        return problems.Count == 0 ? "" : Opening + string.Join(" Also, ", problems);

        bool IsRecent(string mark) => log.Marks.GetValueOrDefault(mark) is > 0 and var timeMs
            && now.ToUnixTimeMilliseconds() - timeMs < ReportedMs;
    }

    /// <summary>The problems that a table's columns show.</summary>
    private static IEnumerable<string> OfColumns(TableColumns columns, TableSettings settings)
    {
        if (SplitField.AllOf(columns) is [var first, ..] split)
        {
            var listed = string.Join("; ", split.Take(MaxListedFields).Select(field => field.Describe()));
            var remedy = settings.ReadsChanges ? "To merge them, snapshot the source into a new topic and table."
                : first.Columns[^1].Name == "value_binary" ? $"To merge them, set tansu.lake.schema=none. {Rebuild}"
                : $"{Rebuild} If the split returns, produce the records with one type to a new topic.";
            yield return "values are split between columns because their type changed "
                + $"(count: {split.Count}; {listed}). Query them with coalesce. {remedy}";
        }

        if (settings.Infers && HasOnlyUnparsed(columns))
        {
            yield return "no record was split into columns, and the values that are not JSON objects are in "
                + $"kafka_unparsed. Produce JSON objects, or register a schema for the values. {Rebuild}";
        }
    }

    /// <summary>Rows from before inference was set may have a column <c>value</c>.</summary>
    private static bool HasOnlyUnparsed(TableColumns columns) =>
        columns.All.Any(column => column.Name == InferredValues.Unparsed)
        && columns.All.All(column => ColumnNames.IsReserved(column.Name)
            || (column is { Name: "value" or "value_binary", Parts: [] }
                && !columns.All.Any(other => other.Name == InferredValues.Rest)));
}
