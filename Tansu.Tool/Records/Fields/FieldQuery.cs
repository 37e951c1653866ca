using System.Text.Json;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>A remark on a condition or column that no scanned record has fitted.</summary>
/// <param name="Subject">The condition or column.</param>
/// <param name="IsFound">Whether some record has had the field.</param>
/// <param name="Text">The remark, which may contain a client's text.</param>
internal sealed record FieldNote(string Subject, bool IsFound, string Text);

/// <summary>Filters decoded records by their fields, for the tool and the console, and notes missing fields.</summary>
internal sealed class FieldQuery
{
    private readonly FieldTest[] _tests;
    private readonly RecordField[] _columns;
    private readonly RecordField[] _fields;
    private readonly KnownPaths _known = new();
    private bool _lacksFields;
    private string? _firstUncompared;

    /// <summary>Creates the query of `--where`, `--fields` and `--csv`.</summary>
    public FieldQuery(FieldCondition[] conditions, FieldPath[] columns, bool isCsv, long? fixedNowMs = null)
    {
        // A time such as -10m stays the same from a preview to its execution.
        var nowMs = fixedNowMs ?? TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds();
        _tests = Array.ConvertAll(conditions, condition => new FieldTest(condition, Schemas, nowMs));
        _columns = Array.ConvertAll(columns, path => new RecordField(path, Schemas));
        Row = new(isCsv && columns.Length == 0
            ? [new("topic"), new("partition"), new("offset"), new("timestamp"), new("key"), new("value")]
            : _columns);
        _fields = [.. Array.ConvertAll(_tests, static test => test.Field), .. _columns];
        _lacksFields = _fields.Length > 0;
        RecordField[] all = [.. _fields, .. Row.Columns];
        ReadsKeys = Array.Exists(all, static field => field.Part == RecordPart.Key);
        ReadsValues = Array.Exists(all, static field => field.ReadsValues);
    }

    /// <summary>Formats the columns.</summary>
    public FieldRow Row { get; }

    /// <summary>The schemas of the current record, which the caller sets before it is tested or formatted.</summary>
    public RecordSchemas Schemas { get; } = new();

    /// <summary>The records that no condition has excluded for certain, and that one could not compare.</summary>
    public long Uncompared { get; private set; }

    /// <summary>The remark on those records; null if there are none.</summary>
    public string? UncomparedNote => Uncompared == 0 ? null
        : $"{Uncompared} record{(Uncompared == 1 ? "" : "s")} could not be compared, since the data has another type "
            + $"or is not decoded. The first is {_firstUncompared}";

    public bool ReadsKeys { get; }

    /// <summary>Whether a condition reads keys, and not only a column.</summary>
    public bool TestsKeys => Array.Exists(_tests, static test => test.Field.Part == RecordPart.Key);

    /// <summary>The conditions with a time before now, written with the time that it stands for.</summary>
    public IEnumerable<string> FixedTimes => _tests.Select(static test => test.WithFixedTime).OfType<string>();

    public bool ReadsValues { get; }

    /// <summary>Whether any record has been tested.</summary>
    public bool HasScanned { get; private set; }

    /// <summary>Whether <see cref="Accepts"/> has nothing to test or to learn.</summary>
    public bool IsIdle => _tests.Length == 0 && !_lacksFields;

    /// <summary>Writes a number of such records as the property `uncompared`, unless there are none.</summary>
    public static void WriteUncompared(Utf8JsonWriter json, long count)
    {
        if (count > 0)
        {
            json.WriteNumber("uncompared", count);
        }
    }

    /// <summary>Whether a record meets all conditions.</summary>
    public bool Accepts(TopicPartition source, in Record decoded)
    {
        var holds = true;
        var isExcluded = false;
        FieldTest? undecided = null;
        foreach (var test in _tests)
        {
            // Test even a rejected record, or a later condition would seem to match nothing.
            if (!isExcluded || !test.IsSettled)
            {
                var isMet = test.Holds(source, decoded);
                holds &= isMet;
                isExcluded |= !isMet && !test.IsUncompared;
                undecided ??= test.IsUncompared ? test : null;
            }
        }

        if (undecided is not null && !isExcluded)
        {
            Uncompared++;
            _firstUncompared ??= $"offset {decoded.Offset} of partition {source.Partition}, for {undecided.Text}";
        }

        HasScanned = true;
        if (_lacksFields)
        {
            Learn(source, decoded);
        }

        return holds;
    }

    /// <summary>The remarks on the records so far.</summary>
    public List<FieldNote> Notes()
    {
        var notes = new List<FieldNote>();
        foreach (var field in _fields.Where(one => HasScanned && !one.IsFound))
        {
            var subject = Array.Find(_tests, test => test.Field == field)?.Text ?? field.Text;
            notes.Add(new(subject, IsFound: false, _known.Explain(field.Text)));
        }

        foreach (var test in _tests.Where(static one => one.Note is not null))
        {
            notes.Add(new(test.Text, IsFound: true, test.Note!));
        }

        return notes;
    }

    private void Learn(TopicPartition source, in Record decoded)
    {
        foreach (var column in _columns)
        {
            if (!column.IsFound)
            {
                column.Visit(source, decoded, static (_, _) => true);
            }
        }

        _lacksFields = Array.Exists(_fields, static field => !field.IsFound);
        if (_lacksFields)
        {
            _known.Sample(decoded);
        }
    }
}
