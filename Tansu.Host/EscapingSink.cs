using System.Globalization;
using Serilog.Core;
using Serilog.Events;
using Serilog.Formatting.Display;
using Serilog.Parsing;
using Tansu.Codec.Text;

namespace Tansu.Host;

/// <summary>
/// Hands on each event of the log with a message of one line, without control characters. An exception becomes indented
/// lines below it. So only the broker begins a line of its log, and no caller has to escape what clients sent.
/// </summary>
internal sealed class EscapingSink(ILogEventSink next) : ILogEventSink
{
    private static readonly MessageTemplateTextFormatter Message = new("{Message:lj}", CultureInfo.InvariantCulture);

    public void Emit(LogEvent logEvent)
    {
        using var message = new StringWriter(CultureInfo.InvariantCulture);
        Message.Format(logEvent, message);
        var text = ControlCharacters.EscapeLine(message.ToString()) + LinesOf(logEvent.Exception);
        var template = new MessageTemplate(text, [new TextToken(text)]);
        next.Emit(new LogEvent(logEvent.Timestamp, logEvent.Level, exception: null, template, []));
    }

    private static string LinesOf(Exception? exception) => exception is null
        ? ""
        : string.Concat(exception.ToString().Split('\n')
            .Select(static line => $"\n    {ControlCharacters.EscapeLine(line)}"));
}
