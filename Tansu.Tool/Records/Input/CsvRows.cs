using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using nietras.SeparatedValues;
using Tansu.Codec.Text;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Splits CSV into rows and cells with Sep, and checks their quotes, which Sep does not.</summary>
internal sealed class CsvRows(ProduceTask task)
{
    /// <summary>The stand-in for invalid bytes. Unlike U+FFFD, it never occurs in text.</summary>
    public const char Invalid = '\uFFFF';

    private const string Separators = ",;\t|";
    private const int ReadBytes = 64 * 1024;

    private readonly ArrayBufferWriter<char> _unquoted = new();
    private SepReader? _reader;
    private bool _isPadded;
    private int _nextLine = 1;

    /// <summary>The character between cells.</summary>
    public char Separator { get; private set; }

    /// <summary>The reason why the heading does not determine the separator; null if it does.</summary>
    public string? SeparatorProblem { get; private set; }

    /// <summary>The current row as the input has it, without its line end.</summary>
    public ReadOnlySpan<char> Text => _reader!.Current.Span;

    /// <summary>The number of cells in the current row.</summary>
    public int Count => _reader!.Current.ColCount;

    /// <summary>The number of lines that the current row spans.</summary>
    public int LineCount { get; private set; }

    /// <summary>Moves to the next row. Returns false at the end.</summary>
    /// <exception cref="InvalidDataException">The row is too long.</exception>
    public async ValueTask<bool> MoveNextAsync(Stream input, CancellationToken cancellationToken)
    {
        try
        {
            _reader ??= await OpenAsync(input, cancellationToken);
            if (!await _reader.MoveNextAsync(cancellationToken))
            {
                return false;
            }

            // Sep's own start of the first row is wrong if it reads no header.
            LineCount = _reader.Current.LineNumberToExcl - _nextLine;
            _nextLine += LineCount;
            return true;
        }
        catch (NotSupportedException tooLong)
        {
            throw new InvalidDataException("the row has millions of characters: look for an unclosed quote", tooLong);
        }
    }

    /// <summary>Returns the text of a cell, which is valid until the next call; empty past the row's end.</summary>
    /// <exception cref="InvalidDataException">A quote is misplaced, so the end of the row is unknown.</exception>
    public ReadOnlySpan<char> Cell(int index)
    {
        var cell = index < Count ? _reader!.Current[index].Span : [];

        // Joined files have a byte-order mark before each heading.
        cell = index == 0 ? cell.TrimStart('\uFEFF') : _isPadded ? cell.TrimStart(' ') : cell;
        if (!cell.Contains('"'))
        {
            return cell;
        }

        return cell.Trim(' ') switch
        {
            ['"', .. var inner, '"'] => inner.ContainsAny('"', '\r') ? Unescape(inner, index) : inner,
            [not '"', ..] when cell.Count('"') % 2 == 0 && !cell.ContainsAny(Separator, '\r', '\n') => cell,
            _ => throw Misquoted(index),
        };
    }

    /// <summary>Drops the spaces after separators from now on, if the current row has one after each.</summary>
    public void AdoptPadding() => _isPadded = Count > 1 && _reader!.Current[1].Span is [' ', ..]
        && Enumerable.Range(1, Count - 1).All(index => _reader.Current[index].Span is [] or [' ', ..]);

    private static InvalidDataException Misquoted(int index) => new(
        $"cell {index + 1} has a stray or unclosed quote: enclose the cell in quotes, and double each quote in it");

    private ReadOnlySpan<char> Unescape(ReadOnlySpan<char> inner, int index)
    {
        var text = _unquoted.GetSpan(inner.Length);
        var length = 0;
        for (var at = 0; at < inner.Length; at++)
        {
            if (inner[at..] is ['"', '"', ..] || (inner[at..] is ['\r', '\n', ..] && !task.IsRaw))
            {
                at++;
            }
            else if (inner[at] == '"')
            {
                throw Misquoted(index);
            }

            text[length++] = inner[at];
        }

        return text[..length];
    }

    private async ValueTask<SepReader> OpenAsync(Stream input, CancellationToken cancellationToken)
    {
        var pipe = PipeReader.Create(input, new StreamPipeReaderOptions(bufferSize: 4 * ReadBytes));
        var start = (await pipe.ReadAtLeastAsync(ReadBytes, cancellationToken)).Buffer;
        var bytes = start.Slice(0, Math.Min(start.Length, ReadBytes)).ToArray();
        pipe.AdvanceTo(start.Start);
        Separator = task.CsvSeparator?[0] ?? FindSeparator(TextFiles.Decode(bytes));
        var encoding = Encoding.GetEncoding(
            (TextFiles.MarkedEncoding(bytes) ?? Encoding.UTF8).CodePage,
            EncoderFallback.ExceptionFallback,
            new DecoderReplacementFallback($"{Invalid}"));
        var options = new SepReaderOptions(new Sep(Separator)) { HasHeader = false, DisableColCountCheck = true };
        var text = new StreamReader(pipe.AsStream(), encoding, detectEncodingFromByteOrderMarks: false, 4 * ReadBytes);
        return await options.FromAsync(text, cancellationToken);
    }

    // Sep would pick the most frequent candidate, which is a guess.
    private char FindSeparator(string start)
    {
        var unquoted = string.Join('"', start.Split('"').Where(static (_, index) => index % 2 == 0));
        var heading = unquoted.TrimStart('\r', '\n', ' ').Split(['\r', '\n'], 2)[0];
        var found = string.Concat(Separators.Where(heading.Contains));
        if (found.Length > 1 || (found.Length == 0 && unquoted.AsSpan().ContainsAny(Separators)))
        {
            SeparatorProblem = found.Length > 1
                ? "the heading has several possible separators"
                : "the heading has one column, but later lines have separators";
        }

        return found.FirstOrDefault(Separators[0]);
    }
}
