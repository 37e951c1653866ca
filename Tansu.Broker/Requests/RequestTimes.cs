using System.Globalization;

namespace Tansu.Broker.Requests;

/// <summary>The parts of one request's time: see <see cref="RequestParts"/>.</summary>
internal readonly record struct RequestTimes(TimeSpan RequestQueue, TimeSpan Local, TimeSpan Remote, TimeSpan ResponseQueue, TimeSpan ResponseSend)
{
    /// <summary>The sum of all parts.</summary>
    public TimeSpan Total => RequestQueue + Local + Remote + ResponseQueue + ResponseSend;

    /// <summary>The times in milliseconds, for a log line.</summary>
    public override string ToString() => string.Create(
        CultureInfo.InvariantCulture,
        $"{Total.TotalMilliseconds:F0} ms (request queue {RequestQueue.TotalMilliseconds:F0}, local {Local.TotalMilliseconds:F0}, remote {Remote.TotalMilliseconds:F0}, response queue {ResponseQueue.TotalMilliseconds:F0}, response send {ResponseSend.TotalMilliseconds:F0})");
}
