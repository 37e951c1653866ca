using System.Globalization;
using Serilog.Events;
using Tansu.Broker.Network;

namespace Tansu.Broker.Requests;

/// <summary>Logs slow requests (<c>--slow-request-ms</c>) at a limited rate. Safe to use from any thread.</summary>
/// <param name="threshold">The least time of a slow request.</param>
/// <param name="log">The broker's log.</param>
internal sealed class SlowRequestLog(TimeSpan threshold, RateLimitedLog log)
{
    private const int MaxClientIdLength = 64;

    /// <summary>Logs a request if it was slow.</summary>
    /// <param name="handler">The handler of its API.</param>
    /// <param name="context">The request.</param>
    /// <param name="times">The parts of its time.</param>
    /// <param name="intended">The time for which the client asked it to wait.</param>
    public void Judge(Handler handler, RequestContext context, RequestTimes times, TimeSpan intended)
    {
        if (times.Total - intended >= threshold)
        {
            log.Write(
                LogEventLevel.Warning,
                "Slow request: {Request:l} took {Times:l}",
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"{handler.Name} version {context.Version} from {Printable(context.ClientId)} at "
                    + $"{context.Connection.RemoteAddress}"),
                times.ToString());
        }
    }

    /// <summary>A client's id on one line, since it may contain any character.</summary>
    private static string Printable(string? clientId) => clientId is null
        ? "a client with no client.id"
        : string.Concat(clientId.Take(MaxClientIdLength).Select(static letter => char.IsControl(letter) ? '?' : letter));
}
