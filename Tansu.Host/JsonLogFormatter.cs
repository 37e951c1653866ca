using System.Globalization;
using System.Text.Json;
using Serilog.Events;
using Serilog.Formatting;
using Serilog.Formatting.Display;
using Tansu.Broker.Network;
using Tansu.Codec.Text;

namespace Tansu.Host;

/// <summary>Formats each log event as one line of JSON, in ASCII. See docs/reference/log-events.md.</summary>
internal sealed class JsonLogFormatter : ITextFormatter
{
    private static readonly MessageTemplateTextFormatter Message = new("{Message:lj}", CultureInfo.InvariantCulture);

    public void Format(LogEvent logEvent, TextWriter output)
    {
        using var message = new StringWriter(CultureInfo.InvariantCulture);
        Message.Format(logEvent, message);
        var name = logEvent.Properties.GetValueOrDefault(LogEvents.Property) as ScalarValue;
        var line = JsonOutput.ObjectOf(json =>
        {
            json.WriteString("time", logEvent.Timestamp.UtcDateTime.ToString("O", CultureInfo.InvariantCulture));
            json.WriteString("level", logEvent.Level.ToString().ToLowerInvariant());
            json.WriteString("event", name?.Value as string ?? "other");
            json.WriteString("message", message.ToString());
            json.WriteStartObject("fields");
            foreach (var (key, value) in logEvent.Properties.Where(static one => one.Key != LogEvents.Property))
            {
                WriteField(json, JsonNamingPolicy.CamelCase.ConvertName(key), value);
            }

            json.WriteEndObject();
            if (logEvent.Exception is { } exception)
            {
                json.WriteString("exception", exception.ToString());
            }
        });
        output.Write(JsonOutput.Text(line, default) + "\n");
    }

    private static void WriteField(Utf8JsonWriter json, string name, LogEventPropertyValue property)
    {
        var value = property is ScalarValue scalar ? scalar.Value : property;
        switch (value)
        {
            case null:
                json.WriteNull(name);
                break;
            case short or int or long:
                json.WriteNumber(name, Convert.ToInt64(value, CultureInfo.InvariantCulture));
                break;
            case double number when double.IsFinite(number):
                json.WriteNumber(name, number);
                break;
            default:
                json.WriteString(name, Convert.ToString(value, CultureInfo.InvariantCulture));
                break;
        }
    }
}
