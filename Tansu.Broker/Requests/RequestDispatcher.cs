using System.Net;
using Serilog;
using Serilog.Events;
using Tansu.Adapters.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Usage;
using Tansu.Codec;

namespace Tansu.Broker.Requests;

/// <summary>
/// Reads the header of a request and gives the request to the handler of its API. An unknown API or version closes the
/// connection, as in Kafka. Only ApiVersions answers every version, since clients learn from it which versions are
/// served.
/// </summary>
internal sealed class RequestDispatcher(ApiTable apis, ILogger log) : IRequestProcessor
{
    /// <summary>The memory budget for replies; null if there is none.</summary>
    public ByteBudget? ReplyBudget { get; init; }

    /// <summary>The budget for which lagging consumers wait. A client that pauses briefly may keep its part.</summary>
    public ByteBudget? BacklogBudget { get; init; }

    /// <summary>The log of slow requests; null if they are not logged.</summary>
    public SlowRequestLog? SlowRequests { get; init; }

    /// <summary>The quotas of clients; null for none.</summary>
    public QuotaManager? Quotas { get; init; }

    /// <summary>Counts requests by client and user; null to count none.</summary>
    public BrokerUsage? Usage { get; init; }

    /// <inheritdoc cref="RequestContext.CountsErrors"/>
    public bool CountsErrors { get; init; } = true;

    /// <inheritdoc cref="RequestContext.DefersFetches"/>
    public bool DefersFetches { get; init; } = true;

    public bool TakesOutlines => true;

    public bool IsShortOfMemory => ReplyBudget is { HasWaiters: true }
        || BacklogBudget is { HasWaiters: true }
        || apis.Messages is { HasWaiters: true };

    public TimeSpan Admit(IPAddress address) => Quotas?.Admit(address) ?? TimeSpan.Zero;

    public void Adopt(ConnectionInfo connection)
    {
        if (connection.Login is { StoredUser: { } user })
        {
            Logins.Watch(connection, user);
        }
    }

    public void Recognize(short apiKey, short version) => Find(apiKey, version);

    public bool IsPipelined(short apiKey) => apis.TryFind(apiKey, out var handler) && handler.IsPipelined;

    public ValueTask<Reply?> ProcessAsync(
        ConnectionInfo connection, FrameBuffer frame, CancellationToken cancellationToken)
    {
        if (connection.Login is { SendsTokens: true })
        {
            return Logins.AnswerTokenAsync(connection, frame.Memory, cancellationToken);
        }

        var reader = new KafkaReader(frame.Memory);
        var apiKey = reader.ReadInt16();
        var version = reader.ReadInt16();
        var correlationId = reader.ReadInt32();
        var handler = Find(apiKey, version);
        if (connection.Login is { } login)
        {
            Logins.Require(login, handler);
        }

        handler.CountRequest(frame.Length);
        if (!handler.Serves(version) && handler is IVersionRefuser apiVersions)
        {
            return new ValueTask<Reply?>(apiVersions.RefuseVersion(correlationId));
        }

        // The client id never has the compact form, so that every broker can read it (KIP-482).
        var clientId = reader.ReadNullableString(compact: false);
        if (handler.IsFlexible(version))
        {
            reader.SkipTags();
        }

        if (log.IsEnabled(LogEventLevel.Verbose))
        {
            log.Verbose(
                "{Api} version {Version} from {ClientId} at {RemoteAddress}, {Length} bytes",
                handler.Name, version, clientId, connection.RemoteAddress, frame.Length);
        }

        connection.NoteRequest(apiKey, version, clientId);

        // Strangers share one tally, so that they cannot crowd out the clients that have logged in.
        connection.LastApi = handler.Name;
        connection.Sender = connection.Login is { IsDone: false }
            ? Usage?.SenderOf("(not logged in)", null, IPAddress.Any, connection.Sender)
            : Usage?.SenderOf(connection.Principal, clientId, connection.Address, connection.Sender);
        var context = new RequestContext(connection, version, correlationId, clientId, frame)
        {
            ClientGone = cancellationToken,
            SlowRequests = SlowRequests,
            Messages = apis.Messages,
            RenewPermissions = apis.RenewPermissions,
            Sender = connection.Sender,
            Usage = Usage,
            CountsErrors = CountsErrors,
            DefersFetches = DefersFetches,

            // As in Kafka, requests before a login count for no quota. Strangers could otherwise hold others back.
            Quotas = Quotas is null || connection.Login is { IsDone: false } ? null : connection.QuotasOf(Quotas, clientId),
        };
        return handler.ProcessAsync(context, ref reader);
    }

    private ILoginGate Logins => apis.TryFind(ApiKeys.SaslAuthenticate, out var handler) && handler is ILoginGate gate
        ? gate
        : throw new CloseConnectionException("a login is required, but none is possible");

    private Handler Find(short apiKey, short version)
    {
        if (!apis.TryFind(apiKey, out var handler))
        {
            throw new KafkaFormatException($"API {apiKey} is not supported");
        }

        return handler.Serves(version) || handler is IVersionRefuser
            ? handler
            : throw new KafkaFormatException(
                $"{handler.Name} version {version} is not supported; the supported versions are "
                + $"{handler.LowestVersion} to {handler.HighestVersion}");
    }
}
