using System.Runtime.CompilerServices;
using Serilog;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Broker.Aliases;
using Tansu.Broker.Login;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Broker.Usage;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Core;

/// <summary>
/// The state that all requests to a broker share: its cluster, settings, clock, users and budgets. Handlers reach it
/// only through the classes in <c>Access</c>, which ask the authorizer.
/// </summary>
internal sealed class BrokerCore(
    Cluster cluster, BrokerSettings settings, ILogger log, TimeProvider timeProvider, Downloader? download = null)
    : IAsyncDisposable
{
    /// <summary>How long commits under way may take to end when the broker stops.</summary>
    public static readonly TimeSpan StopGrace = TimeSpan.FromSeconds(1);

    /// <summary>Parsed configurations by topic. A changed topic is a new object, and so is not found here.</summary>
    private readonly ConditionalWeakTable<Topic, TopicSettings> _settings = [];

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
    public ProblemSources Problems { get; } = new();

    /// <summary>The requests by client, user and topic.</summary>
    public BrokerUsage Usage { get; } = new(timeProvider);

    /// <summary>Asks all brokers. The function says which topics the client may see.</summary>
    public Func<Survey, Func<string, bool>, CancellationToken, Task<SurveyReport>> SurveyAsync { get; set; } =
        static (_, _, _) => throw new KafkaClientException(
            new KafkaError(Codec.ErrorCode.UnsupportedVersion, "a broker within a test's process answers no surveys"));

    /// <summary>Logs clients in.</summary>
    public Authenticator Logins { get; } =
        new(settings.Login, cluster, log, cluster.StoreClock ?? timeProvider, download);

    /// <summary>The memory budget for records that are being read or sent, over all connections.</summary>
    public ByteBudget FetchBudget { get; } = new(settings.FetchMemoryBytes);

    /// <summary>The memory budget for the objects of requests and responses, over all connections.</summary>
    public MessageBudget Messages { get; } = new(settings.MessageMemoryBytes);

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

    /// <summary>The store, if it is on S3 or Azure, which charge for requests.</summary>
    public S3Store? Bucket { get; init; }

    /// <summary>The requests to the store and their times; null if they are not measured.</summary>
    public StoreMeasures? StoreMeasures { get; init; }

    /// <summary>Tells whether commits take so long that a producer's window can hold it up.</summary>
    public Func<bool> IsStoreSlow { get; init; } = static () => false;

    /// <summary>The producers that are told aliases of the nodes.</summary>
    public AliasGrants AliasGrants { get; } = new(timeProvider);

    /// <summary>The clock, in milliseconds since 1970.</summary>
    public long NowMs => timeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>
    /// All topics in the newest catalog that this broker knows. Internal topics appear with the first group or
    /// transaction, as in Kafka.
    /// </summary>
    public IEnumerable<Topic> Topics
    {
        get
        {
            var topics = cluster.Catalog.TopicsByName.Values
                .Where(static topic => !InternalTopics.IsInternal(topic.Name));
            topics = cluster.Shards.Any(static shard => !shard.Replica.Current.State.Groups.IsEmpty)
                ? topics.Append(cluster.InternalTopics.ConsumerOffsets)
                : topics;
            return cluster.Shards.Any(static shard => !shard.Replica.Current.State.Transactions.IsEmpty)
                ? topics.Append(cluster.InternalTopics.TransactionState)
                : topics;
        }
    }

    /// <summary>
    /// Finds a topic by id or by name in the newest catalog that this broker knows; null if there is none.
    /// </summary>
    public Topic? FindTopic(bool byId, Guid topicId, string? name)
    {
        if (cluster.InternalTopics.Find(byId, topicId, name) is { } isInternal)
        {
            return isInternal;
        }

        var catalog = cluster.Catalog;
        Topic? topic;
        if (byId)
        {
            return catalog.TopicsById.TryGetValue(TopicId.NewTopicId(topicId), out topic) ? topic : null;
        }

        return name is not null && catalog.TopicsByName.TryGetValue(name, out topic) ? topic : null;
    }

    /// <summary>Whether a topic has this partition, in the newest catalog that this broker knows.</summary>
    public bool HasPartition(string topic, int partition) =>
        FindTopic(false, default, topic) is { } found && found.Has(partition);

    /// <summary>
    /// Reads the catalog's end, to learn what other brokers have changed. If the store does not answer in time the
    /// catalog stays as it was. The caller then finds the topic unknown, and clients ask again.
    /// </summary>
    /// <returns>Whether the store has answered.</returns>
    public Task<bool> CatchUpCatalogAsync() => CatchUpCatalogWithinAsync(settings.CatchUpTimeout);

    /// <summary>Reads the catalog's end within a request's own timeout. False if the store did not answer.</summary>
    public async Task<bool> CatchUpCatalogWithinAsync(TimeSpan timeout)
    {
        try
        {
            await cluster.CatchUpCatalogAsync(timeout);
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    /// <summary>
    /// Reads the ends of shards, to learn what other brokers have appended. False if the store did not answer in time:
    /// the known state may then be old.
    /// </summary>
    /// <param name="maxAge">The greatest age of the known state that needs no read; zero to read always.</param>
    /// <param name="shards">The shards, also with repetitions.</param>
    public async ValueTask<bool> CatchUpAsync(TimeSpan maxAge, IEnumerable<ClusterShard> shards)
    {
        try
        {
            await Task.WhenAll(shards.Distinct().Select(shard => maxAge == TimeSpan.Zero
                ? shard.Replica.CatchUpAsync(settings.CatchUpTimeout)
                : shard.Replica.CatchUpAsync(maxAge, settings.CatchUpTimeout)));
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    /// <summary>The topic's configurations, parsed for the produce path.</summary>
    public TopicSettings ConfigsOf(Topic topic)
    {
        var catalog = cluster.Catalog;
        if (_settings.TryGetValue(topic, out var settings)
            && ReferenceEquals(settings.Defaults, catalog.DefaultConfigs))
        {
            return settings;
        }

        settings = new TopicSettings(topic.Name, Catalog.configsOf(catalog, topic), catalog.DefaultConfigs);
        _settings.AddOrUpdate(topic, settings);
        return settings;
    }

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
