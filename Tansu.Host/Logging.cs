using System.Globalization;
using Serilog;
using Serilog.Configuration;
using Serilog.Core;
using Serilog.Events;
using Tansu.Web.WebConsole;
using LogLevel = Tansu.CommandLine.LogLevel;

namespace Tansu.Host;

/// <summary>Writes the log to the console, one line for each event.</summary>
public static class Logging
{
    private const string Template = "{Timestamp:yyyy-MM-dd HH:mm:ss.fff} {Level:u3} {Message:lj}\n";

    /// <summary>Creates a logger that leaves out events below a level. The caller disposes it.</summary>
    public static Logger Create(LogLevel level) =>
        new LoggerConfiguration()
            .MinimumLevel.Is((LogEventLevel)(int)level)
            .WriteTo.Sink(LoggerSinkConfiguration.Wrap(
                static console => new EscapingSink(console),
                static sinks => sinks.Console(outputTemplate: Template, formatProvider: CultureInfo.InvariantCulture)))
            .WriteTo.Sink(RecentWarnings.OfProcess, LogEventLevel.Warning)
            .CreateLogger();
}
