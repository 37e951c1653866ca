using System.Globalization;
using System.Text;
using Tansu.Codec.Text;

namespace Tansu.Tool.Terminal;

/// <summary>A table for people, with headings and rows. Columns are as wide as their longest cell.</summary>
/// <param name="headings">
/// The heading of each column. Columns in which all cells are numbers are aligned to the right.
/// </param>
internal sealed class TextTable(params string[] headings)
{
    private const string Gap = "  ";
    private const string Nothing = "-";

    private readonly List<string[]> _rows = [];

    /// <summary>Whether there are no rows.</summary>
    public bool IsEmpty => _rows.Count == 0;

    /// <summary>Adds a row with a cell for each heading. Null and empty cells are shown as `-`.</summary>
    public void Add(params string?[] cells)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(cells.Length, headings.Length);
        _rows.Add(Array.ConvertAll(cells, cell =>
            string.IsNullOrEmpty(cell) ? Nothing : ControlCharacters.EscapeLine(cell)));
    }

    /// <summary>Formats the table. Each line ends with a line break and has no blanks before it.</summary>
    public override string ToString() => Format(int.MaxValue);

    /// <summary>Formats the table for a width. The widest columns move below their row until the others fit.</summary>
    public string Format(int width)
    {
        var widths = new int[headings.Length];
        var isNumeric = new bool[headings.Length];
        for (var column = 0; column < headings.Length; column++)
        {
            widths[column] = headings[column].Length;
            foreach (var row in _rows)
            {
                widths[column] = Math.Max(widths[column], row[column].Length);
            }

            isNumeric[column] = _rows.TrueForAll(row => IsNumber(row[column])) && _rows.Exists(row => row[column] != Nothing);
        }

        var shown = Enumerable.Range(0, headings.Length).ToList();
        while (shown.Count > 1 && shown.Sum(column => widths[column] + Gap.Length) - Gap.Length > width)
        {
            shown.Remove(shown.Skip(1).Reverse().MaxBy(column => widths[column]));
        }

        int[] moved = [.. Enumerable.Range(0, headings.Length).Except(shown)];
        var line = new char[shown.Sum(column => widths[column] + Gap.Length)];
        var text = new StringBuilder();
        Append(headings);
        foreach (var row in _rows)
        {
            Append(row);
            foreach (var column in moved.Where(column => row[column] != Nothing))
            {
                text.Append(Screen.Wrap($"{Gap}{headings[column]}: ", row[column], width)).Append('\n');
            }
        }

        return text.ToString();

        void Append(string[] row)
        {
            line.AsSpan().Fill(' ');
            var start = 0;
            foreach (var column in shown)
            {
                row[column].CopyTo(line.AsSpan(start + (isNumeric[column] ? widths[column] - row[column].Length : 0)));
                start += widths[column] + Gap.Length;
            }

            text.Append(line.AsSpan().TrimEnd()).Append('\n');
        }
    }

    private static bool IsNumber(string cell) => cell == Nothing || long.TryParse(cell, CultureInfo.InvariantCulture, out _);
}
