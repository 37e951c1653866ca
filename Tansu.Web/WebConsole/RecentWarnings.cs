using System.Globalization;
using Serilog.Core;
using Serilog.Events;
using Tansu.Adapters.Stores;
using Tansu.Client.Operations;
using Tansu.Codec.Text;
using Tansu.Tool.Terminal;

namespace Tansu.Web.WebConsole;

/// <summary>Keeps the log's last warnings and errors, without their exceptions. Safe for any thread.</summary>
internal sealed class RecentWarnings : ILogEventSink
{
    private const int MaxLines = 100;
    private const int MaxLength = 500;

    private static readonly string[] QuotationStarts = [": ", " ("];

    private readonly List<Line> _lines = [];
    private readonly Lock _lock = new();

    /// <summary>The last warnings of this process.</summary>
    public static RecentWarnings OfProcess { get; } = new();

    public void Emit(LogEvent logEvent)
    {
        var text = ControlCharacters.EscapeLine(logEvent.RenderMessage(CultureInfo.InvariantCulture));

        // A store's own words may name its user or access key, so only the log gets them. Reasons about clients stay.
        var properties = logEvent.Properties;
        var mayQuoteStore = properties.ContainsKey("Notice") || (properties.ContainsKey("Reason") && !properties.ContainsKey("RemoteAddress"));
        var length = Math.Min(MaxLength, mayQuoteStore ? OwnWordsLength(text) : text.Length);
        var line = new Line(
            logEvent.Timestamp.ToUnixTimeMilliseconds(), logEvent.Level > LogEventLevel.Warning, Cut(text, length));
        lock (_lock)
        {
            _lines.Insert(0, line);
            if (_lines.Count > MaxLines)
            {
                _lines.RemoveAt(MaxLines);
            }
        }
    }

    /// <summary>The lines under a broker's name, the newest first.</summary>
    public WarningReport[] Report(string broker)
    {
        lock (_lock)
        {
            return
            [
                .. from line in _lines
                   select new WarningReport(broker, line.TimeMs, line.IsError ? "error" : "warning", line.Text),
            ];
        }
    }

    /// <summary>The lines with their times, the newest first.</summary>
    public string[] Texts()
    {
        lock (_lock)
        {
            return [.. _lines.Select(static line => $"{HistoryText.Moment(line.TimeMs)} {line.Text}")];
        }
    }

    /// <summary>Shortens a line, but keeps the cause of a store failure.</summary>
    private static string Cut(string text, int length)
    {
        var start = text.LastIndexOf(Failures.CauseStart, StringComparison.Ordinal);
        var end = start < 0 ? 0 : text.IndexOf(']', start) + 1;
        return end > length && end - start < MaxLength ? $"{text[..Math.Min(start, length)]} …{text[start..end]}"
            : length < text.Length ? text[..length] + " …"
            : text;
    }

    // A quotation follows a colon or a bracket. Many notices begin with the name of a log, and a colon of its own.
    private static int OwnWordsLength(string text)
    {
        var start = text.StartsWith("Log ", StringComparison.Ordinal) ? text.IndexOf(':', StringComparison.Ordinal) + 1 : 0;
        return start + text[start..].Split(QuotationStarts, 2, StringSplitOptions.None)[0].Length;
    }

    private sealed record Line(long TimeMs, bool IsError, string Text);
}
