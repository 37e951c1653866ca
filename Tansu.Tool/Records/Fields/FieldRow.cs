using System.Buffers;
using System.Text;
using System.Text.Unicode;
using Tansu.Client;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>Turns the chosen fields of decoded records into cells, and into lines of CSV.</summary>
internal sealed class FieldRow
{
    /// <summary>Some spreadsheets also split lines at semicolons and tabs.</summary>
    private static readonly SearchValues<byte> NeedingQuotes = SearchValues.Create("\",;\t\r\n"u8);

    private readonly ArrayBufferWriter<byte> _cell = new();
    private readonly FieldVisitor _append;
    private int _values;
    private bool _isNull;

    public FieldRow(RecordField[] columns)
    {
        Columns = columns;
        _append = Append;
    }

    public RecordField[] Columns { get; }

    /// <summary>The text of a null in CSV.</summary>
    public byte[] CsvNull { get; set; } = [];

    /// <summary>Reads a field as UTF-8, which is valid until the next call. Returns false if it is missing.</summary>
    public bool TryRead(RecordField column, TopicPartition source, in Record decoded, out ReadOnlySpan<byte> cell)
    {
        _cell.ResetWrittenCount();
        _values = 0;
        _isNull = false;
        column.Visit(source, decoded, _append);
        cell = _cell.WrittenSpan;
        return _values > 0;
    }

    /// <summary>Writes the first line of CSV.</summary>
    public void WriteCsvHeading(IBufferWriter<byte> output)
    {
        foreach (var column in Columns)
        {
            WriteCsvCell(output, column, Encoding.UTF8.GetBytes(column.Text));
        }
    }

    /// <summary>Writes a record as a line of CSV.</summary>
    public void WriteCsv(IBufferWriter<byte> output, TopicPartition source, in Record decoded)
    {
        foreach (var column in Columns)
        {
            TryRead(column, source, decoded, out var cell);
            WriteCsvCell(output, column, _isNull ? CsvNull : cell);
        }
    }

    // Spreadsheets may skip white space, and some accept the full-width signs of East Asian keyboards.
    private static bool IsFormula(ReadOnlySpan<byte> cell) =>
        (cell is [(byte)'\t' or (byte)'\r', ..]
            || JsonTokens.Root(cell) is [(byte)'=' or (byte)'+' or (byte)'-' or (byte)'@', ..]
                or [0xEF, 0xBC, 0x9D or 0x8B or 0x8D or 0xA0, ..])
        && !JsonTokens.IsNumber(cell, out _);

    private void WriteCsvCell(IBufferWriter<byte> output, RecordField column, ReadOnlySpan<byte> cell)
    {
        // Readers skip an empty line, so a lone empty cell has quotes.
        var isFormula = IsFormula(cell);
        var quote = isFormula || cell.ContainsAny(NeedingQuotes) || (cell.IsEmpty && Columns.Length == 1) ? "\""u8 : [];
        output.Write(quote);
        output.Write(isFormula ? "'"u8 : []);
        while (cell.IndexOf((byte)'"') is >= 0 and var at)
        {
            output.Write(cell[..(at + 1)]);
            output.Write(quote);
            cell = cell[(at + 1)..];
        }

        output.Write(cell);
        output.Write(quote);
        output.Write(column == Columns[^1] ? "\n"u8 : ","u8);
    }

    private bool Append(ReadOnlySpan<byte> value, bool isJson)
    {
        _isNull = _values == 0 && isJson && value.SequenceEqual("null"u8);
        _cell.Write(_values++ == 0 ? [] : ", "u8);
        var text = isJson ? JsonTokens.TextOf(value) : value;
        var isText = Utf8.IsValid(text) && !text.Contains((byte)0);
        _cell.Write(isText ? text : Encoding.UTF8.GetBytes("base64:" + Convert.ToBase64String(text)));
        return false;
    }
}
