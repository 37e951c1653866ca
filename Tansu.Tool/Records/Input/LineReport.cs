using System.Diagnostics;
using Tansu.Client;
using Tansu.CommandLine;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Records;

/// <summary>Keeps account of the lines of `tansu cat produce`, and tells the user which were not written.</summary>
/// <remarks>With `--json-values`, each value counts as a line, since all values may stand in one.</remarks>
internal sealed class LineReport
{
    private const int MaxReportedMistakes = 10;

    private readonly TextWriter _errors;
    private readonly Queue<LineRange> _wanted;
    private readonly List<string> _noted = [];
    private readonly LineSet _unwritten = new();
    private readonly LineSet _inDoubt = new();
    private long _mistakes;
    private long? _progressAt;

    /// <summary>Starts before the first line.</summary>
    /// <param name="wanted">The lines to write.</param>
    /// <param name="errors">Gets all that is told.</param>
    public LineReport(LineRange[] wanted, TextWriter errors)
    {
        var lines = new LineSet();
        Array.ForEach(wanted, lines.Add);
        _wanted = new Queue<LineRange>(lines.ToRanges());
        _errors = errors;
    }

    /// <summary>The name of the input if all of it is one record; null if it has lines.</summary>
    public string? FileName { get; init; }

    /// <summary>The number of the current line. Each wanted line before it is in a batch, blank or refused.</summary>
    public long Line { get; private set; } = 1;

    /// <summary>The number of lines of the current record. A row of CSV may have several.</summary>
    public int LineCount { get; set; } = 1;

    /// <summary>The line of the input at which the current JSON value stands; null for other formats.</summary>
    public long? ValueLine { get; set; }

    /// <summary>The minimum time between two reports of the progress; null for no reports.</summary>
    public TimeSpan? ProgressInterval { get; init; }

    /// <summary>Whether a mistake has made the rest of the input unreadable.</summary>
    public bool IsStopped { get; private set; }

    /// <summary>The current position, for messages.</summary>
    public string Place => FileName ?? (ValueLine is { } line ? $"value {Line} (line {line})" : $"line {Line}");

    /// <summary>Whether the current line is to be written.</summary>
    public bool IsWanted => _wanted.TryPeek(out var range) && range.First <= Line;

    /// <summary>Whether a line was refused.</summary>
    public bool HasMistakes => _mistakes > 0 || IsStopped;

    /// <summary>Goes on to the next line.</summary>
    public void Advance()
    {
        Line += LineCount;
        while (_wanted.TryPeek(out var range) && range.Last < Line)
        {
            _wanted.Dequeue();
        }
    }

    /// <summary>Tells how the input is understood. Each text is told once, so it must not hold any input.</summary>
    public void Note(string notice)
    {
        if (!_noted.Contains(notice))
        {
            _noted.Add(notice);
            _errors.WriteLine($"note: {FileName ?? $"from line {Line}"}: {notice}");
        }
    }

    /// <summary>Tells why the current line is not written.</summary>
    public void Refuse(string mistake)
    {
        _unwritten.Add(new LineRange(Line, Line + LineCount - 1));
        if (++_mistakes <= MaxReportedMistakes)
        {
            _errors.WriteLine($"tansu: {Place}: {mistake}");
        }
    }

    /// <summary>Tells why the input cannot be read from the current line on.</summary>
    public void Stop(string mistake)
    {
        IsStopped = true;
        _errors.WriteLine($"tansu: {Place}: {mistake}");
    }

    /// <summary>Notes the lines of the current record in its batch.</summary>
    public void AddTo(ProducerBatch batch)
    {
        for (var line = Line; line < Line + LineCount; line++)
        {
            batch.Lines.Add(line);
        }
    }

    /// <summary>Tells the number of acknowledged records and the position, if a report is due.</summary>
    public void ShowProgress(long written)
    {
        if (Stopwatch.GetElapsedTime(_progressAt ??= Stopwatch.GetTimestamp()) >= ProgressInterval)
        {
            _progressAt = Stopwatch.GetTimestamp();
            _errors.WriteLine($"progress: at {Place}, with {RecordCount(written)} acknowledged");
        }
    }

    /// <summary>Remembers the lines of a batch that no broker has acknowledged. Any thread may call this.</summary>
    public void GiveUp(ProducerBatch batch) => batch.Lines.ForEach((batch.IsInDoubt ? _inDoubt : _unwritten).Add);

    /// <summary>Tells which lines a second run has to write.</summary>
    /// <param name="isWhole">Whether the input was read to its end.</param>
    /// <param name="isKafkaTool">Whether the command has Kafka's flags, which cannot select lines.</param>
    public void Summarize(bool isWhole, bool isKafkaTool)
    {
        if (FileName is not null)
        {
            if (_inDoubt.ToString().Length > 0)
            {
                _errors.WriteLine("tansu: the record may or may not have been written, so check the topic for it");
            }

            return;
        }

        while (!isWhole && _wanted.TryDequeue(out var range))
        {
            _unwritten.Add(new LineRange(Math.Max(range.First, Line), range.Last));
        }

        if (_inDoubt.ToString() is { Length: > 0 } inDoubt)
        {
            _errors.WriteLine(
                $"tansu: these lines may or may not have been written, so check the topic for them: {inDoubt}");
        }

        _errors.WriteLine(_unwritten.ToString() switch
        {
            "" => "tansu: all other lines were written",
            var lines when isKafkaTool => $"tansu: these lines were not written: {lines}",
            var lines => "tansu: to write the missing lines without duplicates, rerun with the same input and "
                + $"--only-lines {lines}",
        });
    }
}
