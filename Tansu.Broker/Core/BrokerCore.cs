using Serilog;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Broker.Advice;
using Tansu.Broker.Aliases;
using Tansu.Broker.Login;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Broker.Usage;
using Tansu.Engine;

namespace Tansu.Broker.Core;

/// <summary>
/// Creates and owns the services of a broker. Only wiring code and the metrics page take this class. Every other class
/// takes the services that it uses.
/// </summary>
internal sealed class BrokerCore(
    Cluster cluster, BrokerSettings settings, ILogger log, TimeProvider timeProvider, Downloader? download = null)
    : IAsyncDisposable
{
    /// <summary>How long commits under way may take to end when the broker stops.</summary>
    public static readonly TimeSpan StopGrace = TimeSpan.FromSeconds(1);

    /// <summary>The store's contents: catalog, shards, groups and transactions.</summary>
    public Cluster Cluster => cluster;

    /// <summary>The broker's settings.</summary>
    public BrokerSettings Settings => settings;

    /// <summary>Warns of clients that are told <c>localhost</c>.</summary>
    public LocalhostWarning LocalhostWarning { get; } = new(settings.Listeners, log);

    /// <summary>Decides which client may do what.</summary>
    public IAuthorizer Authorizer { get; init; } = new AllowEverything();

    /// <summary>The broker's log.</summary>
    public ILogger Log => log;

    /// <summary>Limits the lines about refused requests, which any client can cause.</summary>
    public RateLimitedLog Refusals { get; } = new(log, timeProvider);

    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider => timeProvider;

    /// <summary>The clock by which tokens and sessions expire, even if the machine's clocks were frozen.</summary>
    public TimeProvider ExpiryClock => cluster.StoreClock ?? timeProvider;

    /// <summary>The operations that outlast their requests.</summary>
    public OperationJobs Jobs { get; } = new(timeProvider);

    /// <summary>The parts that add to the list of problems.</summary>
    public ProblemSources Problems { get; } = new(log, timeProvider);

    /// <summary>The requests by client, user and topic.</summary>
    public BrokerUsage Usage { get; } = new(timeProvider);

    /// <summary>Logs clients in.</summary>
    public Authenticator Logins { get; } =
        new(settings.Login, cluster, log, cluster.StoreClock ?? timeProvider, download);

    /// <summary>The memory budget for records that are being read or sent, over all connections.</summary>
    internal FetchMemory FetchMemory { get; } = new(settings.FetchMemoryBytes);

    /// <summary>The part of that memory that any fetch may use.</summary>
    public ByteBudget FetchBudget => FetchMemory.Shared.Budget;

    /// <summary>The memory budget for the objects of requests and responses, over all connections.</summary>
    public MessageBudget Messages { get; } = new(settings.MessageMemoryBytes, settings.RecompressionMemoryBytes);

    /// <summary>The memory of the requests on all HTTP ports.</summary>
    public HttpMemory HttpMemory { get; } = new(cluster.Work);

    /// <summary>The quotas of clients, and what was used of them.</summary>
    public QuotaManager Quotas { get; } = new(() => cluster.Catalog, settings.Quotas, timeProvider);

    /// <summary>The records that this broker has acknowledged to producers.</summary>
    public RecordTraffic Produced { get; } = new();

    /// <summary>The records that this broker has read for consumers.</summary>
    public RecordTraffic Fetched { get; } = new();

    /// <summary>A description of the store for the start line and DescribeLogDirs, without secrets.</summary>
    public string StoreDescription { get; init; } = "memory";

    /// <summary>Whether other brokers can use the store at the same time.</summary>
    public bool IsStoreShared { get; init; } = true;

    /// <summary>The store, if it is on S3 or Azure, which charge for requests.</summary>
    public IStore? Bucket { get; init; }

    /// <summary>The requests to the store and their times; null if they are not measured.</summary>
    public StoreMeasures? StoreMeasures { get; init; }

    /// <summary>The retries of requests to all stores, including the standby and the lake.</summary>
    public RetryCounts StoreRetries { get; init; } = new();

    /// <summary>Tells whether commits take so long that a producer's window can hold it up.</summary>
    public Func<bool> IsStoreSlow { get; init; } = static () => false;

    /// <summary>The producers that are told aliases of the nodes.</summary>
    public AliasGrants AliasGrants { get; } = new(timeProvider);

    /// <summary>The clients that need other settings on a slow store.</summary>
    public ClientAdvice Advice { get; } = new(log, timeProvider);

    /// <summary>The offset commits that clients may retry, also after the broker has reopened the cluster.</summary>
    public CommitRetries CommitRetries { get; init; } = new(timeProvider);

    /// <summary>Looks up topics.</summary>
    public TopicDirectory Topics { get; } = new(cluster, settings.CatchUpTimeout);

    /// <summary>The time lags and stalls of groups.</summary>
    public LagWatch Lags { get; } = new(cluster, log, timeProvider);

    /// <summary>Records administrative changes.</summary>
    public Auditor Auditor => field ??= new(cluster, settings.CatchUpTimeout, log, Refusals);

    /// <summary>
    /// Detaches the handlers from connections that outlast the cluster, and would otherwise keep it in memory. Runs
    /// after the last request.
    /// </summary>
    public Action? DetachConnections { get; set; }

    /// <summary>Lets commits under way end, then closes the cluster. The store stays open.</summary>
    public async ValueTask DisposeAsync() => await CloseAsync(StopGrace);

    /// <summary>Closes the cluster, after commits under way have had this time to end.</summary>
    public async Task CloseAsync(TimeSpan grace)
    {
        await Jobs.StopAsync(grace);
        await cluster.StopAsync(grace);
        await cluster.DisposeAsync();
        await (cluster.Lake?.DisposeAsync() ?? default);
        Logins.Dispose();
    }
}
