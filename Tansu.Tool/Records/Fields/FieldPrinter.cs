using System.Text;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.Codec.Text;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Prints the fields of records as CSV, or as a table whose first rows set the column widths.</summary>
internal sealed class FieldPrinter
{
    private const int MaxHeldCharacters = 256 * 1024;

    /// <summary>A longer cell is printed whole, but does not widen its column.</summary>
    private const int MaxWidth = 60;

    private const int Gap = 2;

    private readonly FieldRow _row;
    private readonly OutputBuffer _output;
    private readonly bool _isCsv;
    private readonly int[] _widths;
    private readonly List<string[]> _held = [];
    private long _characters;
    private bool _hasHeading;

    public FieldPrinter(ConsumeTask task, FieldRow row, OutputBuffer output)
    {
        _row = row;
        _output = output;
        _isCsv = task.IsCsv;
        _widths = new int[row.Columns.Length];
        row.CsvNull = Encoding.UTF8.GetBytes(task.NullValue);
    }

    /// <summary>Prints a decoded record, or holds it until <see cref="Release"/>.</summary>
    public void Print(TopicPartition source, in Record decoded)
    {
        if (_isCsv)
        {
            var start = _output.Length;
            _row.WriteCsv(_output, source, decoded);
            _output.EscapeFrom(start);
            return;
        }

        if (!_hasHeading)
        {
            _hasHeading = true;
            Hold(Array.ConvertAll(_row.Columns, static column => column.Text));
        }

        var cells = new string[_widths.Length];
        for (var index = 0; index < cells.Length; index++)
        {
            var isFound = _row.TryRead(_row.Columns[index], source, decoded, out var cell);
            cells[index] = !isFound ? "-" : cell.IsEmpty ? "\"\"" : Encoding.UTF8.GetString(cell);
        }

        Hold(cells);
        if (_characters > MaxHeldCharacters)
        {
            Release();
        }
    }

    /// <summary>Prints the heading of CSV, which even an empty result has.</summary>
    public void PrintCsvHeading()
    {
        if (_isCsv)
        {
            _row.WriteCsvHeading(_output);
        }
    }

    /// <summary>Prints the rows that were held.</summary>
    public void Release()
    {
        foreach (var cells in _held)
        {
            for (var index = 0; index < cells.Length - 1; index++)
            {
                var width = Math.Max(_widths[index], cells[index].Length);
                Encoding.UTF8.GetBytes(cells[index].PadRight(width + Gap), _output);
            }

            Encoding.UTF8.GetBytes(cells[^1], _output);
            _output.Add((byte)'\n');
        }

        _held.Clear();
    }

    private void Hold(string[] cells)
    {
        for (var index = 0; index < cells.Length; index++)
        {
            var length = (cells[index] = ControlCharacters.EscapeLine(cells[index])).Length;
            _widths[index] = Math.Max(_widths[index], length <= MaxWidth ? length : 0);
            _characters += length + Gap;
        }

        _held.Add(cells);
    }
}
