using System.Globalization;
using Serilog;
using Serilog.Configuration;
using Serilog.Core;
using Serilog.Events;
using Tansu.Web.WebConsole;
using LogFormat = Tansu.CommandLine.LogFormat;
using LogLevel = Tansu.CommandLine.LogLevel;

namespace Tansu.Host;

/// <summary>Writes the log to the console, one line for each event.</summary>
public static class Logging
{
    private const string Template = "{Timestamp:yyyy-MM-dd HH:mm:ss.fff} {Level:u3} {Message:lj}\n";

    /// <summary>Creates a logger that leaves out events below a level. The caller disposes it.</summary>
    public static Logger Create(LogLevel level, LogFormat format)
    {
        var sinks = new LoggerConfiguration().MinimumLevel.Is((LogEventLevel)(int)level).WriteTo;
        var configuration = format == LogFormat.Json
            ? sinks.Console(new JsonLogFormatter())
            : sinks.Sink(LoggerSinkConfiguration.Wrap(
                static console => new EscapingSink(console),
                static inner => inner.Console(outputTemplate: Template, formatProvider: CultureInfo.InvariantCulture)));
        return configuration.WriteTo.Sink(RecentWarnings.OfProcess, LogEventLevel.Warning).CreateLogger();
    }
}
