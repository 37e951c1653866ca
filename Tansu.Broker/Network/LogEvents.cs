using Serilog;

namespace Tansu.Broker.Network;

/// <summary>Names log events. Messages may be reworded, but an event's name and fields are stable.</summary>
internal static class LogEvents
{
    /// <summary>The log property that holds the name.</summary>
    public const string Property = "Event";

    /// <summary>Returns a logger whose lines have this name. docs/reference/log-events.md must list it.</summary>
    public static ILogger Event(this ILogger log, string name) => log.ForContext(Property, name);
}
