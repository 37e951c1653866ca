using System.Text.Json;
using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Writing;

/// <summary>The table that a topic's first records would give. It lives in memory, and needs no lake.</summary>
public sealed class TableSample(TableSettings settings, TopicSchemas? schemas)
{
    private const int MaxRecords = 1000, MaxBytes = 1 << 20, MaxReasons = 10, MaxReasonLength = 500;

    /// <summary>The length of the rows as JSON at which no further one is shown.</summary>
    private const int MaxShownBytes = 256 << 10;

    private readonly Translator _translator = new(null, settings, schemas);

    /// <summary>The position of each row that a reader would find, by the row's identity.</summary>
    private readonly Dictionary<string, int> _current = [];
    private readonly List<string> _reasons = [];

    /// <summary>The number of records so far.</summary>
    public int Records { get; private set; }

    /// <summary>The number of dead letters among the records.</summary>
    public int DeadLetters { get; private set; }

    /// <summary>Whether the sample takes no further record.</summary>
    public bool IsFull => Records >= MaxRecords || All.Bytes >= MaxBytes;

    /// <summary>The name and the type of each column at the top.</summary>
    public IEnumerable<(string Name, string Type)> Columns =>
        Joined.Columns.All.Select(column => (column.Name, TypeOf(column)));

    private Rows All => _translator.Rows.Rows;

    private JoinedColumns Joined => new(
        All.Columns, JoinedColumns.FieldsOf(All.Columns, 0).Where(one => JoinedColumns.IsExact(one, All)), 0);

    /// <summary>Adds a record, with the reason why it is a dead letter or null.</summary>
    public void Add(KafkaRecord record, string? problem)
    {
        var (effect, key, reason) = _translator.Add(record, problem);
        var identity = settings.IsUpsert && key is { } bytes
            ? $"{_translator.Hasher.Of(record.Partition, bytes.Span)}"
            : $"{Records}";
        Records++;
        switch (effect)
        {
            case RowEffect.Row: _current[identity] = All.Count - 1; break;
            case RowEffect.Delete: _current.Remove(identity); break;
            case RowEffect.Truncate: _current.Clear(); break;
        }

        if (reason is not null && DeadLetters++ < MaxReasons)
        {
            _reasons.Add($"offset {record.Offset} of partition {record.Partition} is a dead letter: "
                + string.Concat(reason.EnumerateRunes().Take(MaxReasonLength)));
        }
    }

    /// <summary>The first rows as people read them. Long texts and lists are cut.</summary>
    public JsonElement[] FirstRows(int count)
    {
        var first = new Rows(All.Columns);
        first.Append(All, [.. _current.Values.Order().Take(count)]);
        var bytes = 0L;
        return [.. new JsonRows(Joined.Convert(first), isForPeople: true).Texts()
            .TakeWhile(row => (bytes += row.Length) - row.Length < MaxShownBytes)
            .Select(row => JsonElement.Parse(row.Span))];
    }

    /// <summary>The first dead letters, the counts of incomplete rows, and why the table could not begin.</summary>
    public string[] Problems()
    {
        List<string> problems = [.. _reasons, .. SplitField.AllOf(Joined.Columns).Take(MaxReasons)
            .Select(field => $"a field has several types: {field.Describe()}")];
        if (_translator.Rows.UnparsedRows is > 0 and var unparsed)
        {
            problems.Add($"{unparsed} of {Records} records cannot be split into columns, and are in kafka_unparsed");
        }

        if (_translator.Rows.UnfitRows is > 0 and var unfit)
        {
            problems.Add($"{unfit} of {Records} records have values that do not fit their columns: see kafka_rest");
        }

        try
        {
            _translator.CheckPartitioning();
        }
        catch (LakeException refused)
        {
            problems.Add(refused.Message);
        }

        return [.. problems];
    }

    private static string TypeOf(Column column) => column.Kind switch
    {
        DataKind.Struct => $"struct<{string.Join(", ", column.Parts.Select(part => $"{part.Name}: {TypeOf(part)}"))}>",
        DataKind.List => $"list<{TypeOf(column.Parts[0])}>",
        DataKind.Map => $"map<{TypeOf(column.Parts[0])}, {TypeOf(column.Parts[1])}>",
        DataKind.Decimal => $"decimal({column.Precision}, {column.Scale})",
        DataKind.LocalTimestamp => "timestamp without zone",
        var kind => ColumnNames.SuffixOf(new("", kind))[1..],
    };
}
