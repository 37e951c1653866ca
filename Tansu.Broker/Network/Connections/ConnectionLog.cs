using Serilog;
using Serilog.Events;
using Tansu.Adapters.Stores;
using Tansu.Codec;

namespace Tansu.Broker.Network;

/// <summary>Tells the log what becomes of one connection, and remembers why it has ended for the metrics.</summary>
/// <remarks>Each template begins with <c>{RemoteAddress}</c>.</remarks>
internal sealed class ConnectionLog(string remoteAddress, ILogger log, RateLimitedLog complaints)
{
    private const string ClosingPrefix = "Closing the connection from {RemoteAddress}: ";

    /// <summary>Whether a malformed or failed request has ended the connection.</summary>
    public bool IsEndedByRequest { get; set; }

    /// <summary>Whether a <see cref="CloseConnectionException"/> has ended the connection.</summary>
    public bool IsMalformed { get; private set; }

    /// <summary>Whether the connection was closed because the client was too slow to take its replies.</summary>
    public bool IsTooSlow { get; set; }

    /// <summary>Writes a line at the level Debug.</summary>
    public void Debug(string template) => log.Debug(template, remoteAddress);

    /// <summary>Writes a warning with one more value.</summary>
    public void Warn<T>(string template, T value) =>
        complaints.Write(LogEventLevel.Warning, template, remoteAddress, value);

    /// <summary>Writes an error.</summary>
    public void Error(Exception error, string template) => complaints.WriteError(error, template, remoteAddress);

    /// <summary>Warns that the broker closes the connection, for a reason with one value.</summary>
    public void Closing<T>(string reason, T value) => Warn(ClosingPrefix + reason, value);

    /// <summary>Like <see cref="Closing"/>, for a cause in the broker that affects many clients alike.</summary>
    public void ClosingAmongMany<T>(string cause, string reason, T value) =>
        complaints.WarnAbout(cause, ClosingPrefix + reason, remoteAddress, value);

    /// <summary>Warns that a malformed or rejected request ends the connection.</summary>
    public void ClosingFor(CloseConnectionException reason)
    {
        IsEndedByRequest = IsMalformed = true;
        if (reason.InnerException is TimeoutException or StoreUnavailableException)
        {
            ClosingAmongMany("abandoned produce requests", "{Reason}", reason.Message);
        }
        else
        {
            Closing("{Reason}", reason.Message);
        }
    }
}
