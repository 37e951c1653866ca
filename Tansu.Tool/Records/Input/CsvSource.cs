using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Tansu.Codec.Text;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Reads each row of CSV as a JSON object, whose names are those of the heading.</summary>
[SuppressMessage("Design", "CA1001", Justification = "The JSON writer holds only managed memory.")]
internal sealed class CsvSource : IRecordSource
{
    private const string RemoveTitle = "remove any title above the heading";

    private readonly Stream _input;
    private readonly ProduceTask _task;
    private readonly RecordLines _parser;
    private readonly LineReport _report;
    private readonly CsvRows _rows;
    private readonly ArrayBufferWriter<byte> _bytes = new();
    private readonly Utf8JsonWriter _json;
    private readonly HashSet<string>.AlternateLookup<ReadOnlySpan<char>> _names =
        new HashSet<string>(StringComparer.Ordinal).GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>The columns up to the last that has a name; null for one without.</summary>
    private CsvColumn?[] _columns = [];

    /// <summary>Types the key; null if the key is its cell's text.</summary>
    private CsvColumn? _key;

    private int _keyIndex = -1;
    private long _headingLine;
    private bool _isRowReady;
    private bool _isData;

    /// <summary>Whether a row has fit the heading, or was skipped. Until then, the heading may be a title.</summary>
    private bool _isHeadingConfirmed;

    public CsvSource(Stream input, ProduceTask task, RecordLines parser, LineReport report)
    {
        _input = input;
        _task = task;
        _parser = parser;
        _report = report;
        _rows = new CsvRows(task);
        _json = new(_bytes, new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping, SkipValidation = true });
    }

    public bool IsAtEnd { get; private set; }

    public async ValueTask FillAsync(CancellationToken cancellationToken)
    {
        _isRowReady = await _rows.MoveNextAsync(_input, cancellationToken);
        IsAtEnd = !_isRowReady;
    }

    public bool TryNext()
    {
        if (!_isRowReady)
        {
            return false;
        }

        _isRowReady = false;
        _report.LineCount = _rows.LineCount;
        if (_headingLine == 0 && _rows.Text.ContainsAny(CsvRows.Invalid, '\0'))
        {
            throw new InvalidDataException($"the input {TextFiles.Inexact}");
        }

        // Check the quotes even of an unwanted row, since a stray quote joins it with later rows.
        var checkedCells = _rows.Text.Contains('"') ? _rows.Count : 0;
        for (var index = 0; index < checkedCells; index++)
        {
            _rows.Cell(index);
        }

        _isData = _headingLine > 0;
        _isHeadingConfirmed |= _isData && !_report.IsWanted;

        // Excel reads its separator from a first line such as `sep=;`.
        if (!_isData && CountNames() != 0 && _rows.Text is not ['s', 'e', 'p', '=', _])
        {
            ReadHeading();
        }

        return true;
    }

    public bool Read(ParsedRecord record)
    {
        // `cat consume` prints a lone empty cell with quotes.
        var names = _isData ? CountNames() : 0;
        if (names == 0 && !(_isData && _columns.Length == 1 && _rows.Text is "\"\""))
        {
            return false;
        }

        if (names == _names.Set.Count)
        {
            throw new InvalidDataException(
                $"the row repeats the heading of line {_headingLine}: remove it, or produce joined files one by one");
        }

        CheckCells();
        _bytes.ResetWrittenCount();
        var key = _keyIndex < 0 ? _parser.Key : WriteKey();
        var start = _bytes.WrittenCount;
        _json.Reset();
        _json.WriteStartObject();
        for (var index = 0; index < _columns.Length; index++)
        {
            // A schema may leave the key out of the value.
            if (_columns[index] is { } column && !(index == _keyIndex && column.IsOutsideSchema))
            {
                column.Write(_json, _rows.Cell(index));
            }
        }

        _json.WriteEndObject();
        _json.Flush();
        _parser.Encode(key, _bytes.WrittenMemory[start..], record);
        return true;
    }

    // Counts the cells that are not blank if all are names of columns, and otherwise returns -1.
    private int CountNames()
    {
        var count = 0;
        for (var index = 0; index < _rows.Count && count >= 0; index++)
        {
            var cell = _rows.Cell(index).Trim();
            count = cell.IsEmpty ? count : _names.Contains(cell) ? count + 1 : -1;
        }

        return count;
    }

    private void ReadHeading()
    {
        if (_rows.SeparatorProblem is { } problem)
        {
            throw new InvalidDataException($"{problem}: {RemoveTitle}, or specify --csv-separator");
        }

        _headingLine = _report.Line;
        _rows.AdoptPadding();
        string[] names = [.. Enumerable.Range(0, _rows.Count).Select(index => _rows.Cell(index).Trim().ToString())];
        names = names[..(Array.FindLastIndex(names, static name => name != "") + 1)];
        _names.Set.UnionWith(names.Where(static name => name != ""));
        _columns = Array.ConvertAll(
            names, name => name == "" ? null : new CsvColumn(name, _parser.Values, _task, _rows.Separator));
        if (_columns.OfType<CsvColumn>().GroupBy(static column => column.Name).FirstOrDefault(
            static same => same.Count() > 1) is { } repeated)
        {
            throw new InvalidDataException($"the heading has column '{repeated.Key}' twice: rename one");
        }

        if (_task.KeyField is { } keyField)
        {
            _keyIndex = CsvColumn.Find(names, keyField);
            if (_keyIndex < 0)
            {
                throw new InvalidDataException(
                    $"the heading has no column '{keyField}': check --key-field, and {RemoveTitle}");
            }

            // An integer must give the same key as 1200 and as 1200.0.
            _key = _parser.Keys is not null ? new(names[_keyIndex], _parser.Keys, _task, _rows.Separator)
                : _columns[_keyIndex] is { IsInteger: true } integer ? integer
                : null;
        }
    }

    private void CheckCells()
    {
        var problem = _rows.Count < _columns.Length
            ? $"the row ends after cell {_rows.Count}, but the heading in line {_headingLine} has {_columns.Length}"
            : null;
        for (var index = 0; index < _rows.Count && problem is null; index++)
        {
            if ((index >= _columns.Length || _columns[index] is null) && !_rows.Cell(index).IsWhiteSpace())
            {
                problem = $"cell {index + 1} has no name in the heading in line {_headingLine}";
            }
        }

        if (problem is not null)
        {
            throw _isHeadingConfirmed
                ? new FormatException($"{problem}: give each column one cell, and quote cells that have a separator")
                : new InvalidDataException($"{problem}: {RemoveTitle}, and name each column, also an index");
        }

        _isHeadingConfirmed = true;
        if (_rows.Text.Contains(CsvRows.Invalid))
        {
            throw new FormatException($"the row {TextFiles.Inexact}");
        }
    }

    // The bytes stay valid when the buffer grows, since it then gets a new array.
    private ReadOnlyMemory<byte> WriteKey()
    {
        var cell = _rows.Cell(_keyIndex);
        if (cell.IsWhiteSpace() || (_task.NullValue is { } nullValue && cell.SequenceEqual(nullValue)))
        {
            throw new FormatException($"the key is missing: column '{_task.KeyField}' of --key-field is empty or null");
        }

        if (_key is null)
        {
            Encoding.UTF8.GetBytes(cell, _bytes);
        }
        else
        {
            _json.Reset();
            _key.WriteKey(_json, cell, hasSchema: _parser.Keys is not null);
            _json.Flush();
        }

        return _bytes.WrittenMemory;
    }
}
