using Tansu.CommandLine;
using Tansu.Host.Memory;
using Tansu.Host.Network;
using Tansu.Host.Requests;
using Tansu.Host.Securing;

namespace Tansu.Host;

/// <summary>
/// Connects a broker with its network, for <see cref="BrokerCommand"/> and for Tansu.Testing. These steps leave the
/// process alone, which may be that of a user's tests.
/// </summary>
internal static class BrokerWiring
{
    /// <summary>The limits of connections and requests, without TLS.</summary>
    public static NetworkOptions NetworkOf(BrokerOptions options, MemoryPlan memory) => new()
    {
        MaxRequestBytes = memory.MaxRequestBytes,
        MaxSmallRequestBytes = memory.SmallRequestBytes,
        MaxBeginningBytes = memory.BeginningBytes,
        MaxLargeRequestBytes = memory.LargeRequestBytes,
        MaxConnections = memory.MaxConnections,
        MaxConnectionsPerAddress = options.Get(BrokerFlags.MaxConnectionsPerIp),
        MaxRequestBytesBeforeLogin = options.Has(BrokerFlags.OauthJwksUrl) ? FrameBuffer.FirstBytes : 8 * 1024,
        SlowClientTimeout = options.Get(BrokerFlags.SlowClient),
        IdleTimeout = options.Get(BrokerFlags.ConnectionIdle),
    };

    /// <summary>Stores what logins need. To be called before the broker serves clients.</summary>
    public static async Task PrepareLoginsAsync(Broker broker, BrokerOptions options)
    {
        await ClosedCluster.SettleAsync(broker).ConfigureAwait(false);
        await FirstUser.CreateAsync(broker, options.Login).ConfigureAwait(false);
        if (broker.Settings.Acls.HasLogin)
        {
            await DecoySecret.CreateAsync(broker).ConfigureAwait(false);
            broker.Settings.Login.Warn(broker.Log);
        }
    }

    /// <summary>Creates the dispatcher to which the listeners give their requests.</summary>
    public static RequestDispatcher DispatcherOf(Broker broker, ApiTable apis, BrokerOptions options) => new(apis, broker.Log)
    {
        ReplyBudget = broker.FetchBudget,
        SlowRequests = options.Get(BrokerFlags.SlowRequest) is { Ticks: > 0 } slow
            ? new SlowRequestLog(slow, new RateLimitedLog(broker.Log, broker.TimeProvider))
            : null,
        Quotas = broker.Quotas,
    };
}
