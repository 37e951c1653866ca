using System.Runtime.CompilerServices;
using Serilog;
using Tansu.Adapters.Lake;
using Tansu.Adapters.Links;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;
using Tansu.Host.Access;
using Tansu.Host.Core;
using Tansu.Host.Fetching;
using Tansu.Host.Login;
using Tansu.Host.Memory;
using Tansu.Host.Network;
using Tansu.Host.Quotas;
using Tansu.Host.Requests;
using Tansu.Host.Settings;
using Tansu.Host.Tables;

namespace Tansu.Host;

/// <summary>
/// A broker without its network: the cluster, settings, clock and fetch sessions. Handlers reach it through
/// <see cref="BrokerAccess"/>.
/// </summary>
internal sealed class Broker(Cluster cluster, BrokerSettings settings, ILogger log, TimeProvider timeProvider) : IAsyncDisposable
{
    /// <summary>How long commits under way may take to end when the broker stops.</summary>
    private static readonly TimeSpan StopGrace = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The least time that trimmed entries stay in the store. A broker that was paused then finds its next entry taken,
    /// and so learns that it is behind.
    /// </summary>
    private static readonly TimeSpan LeastTrimGrace = TimeSpan.FromMinutes(1);

    /// <summary>
    /// The longest time that a start waits for the check between racks, which then goes on beside the clients. A broker
    /// of the other rack that writes answers sooner. The others may be asleep for hours.
    /// </summary>
    private static readonly TimeSpan RegionPatience = TimeSpan.FromSeconds(5);

    /// <summary>Parsed configurations by topic. A changed topic is a new object, and so is not found here.</summary>
    private readonly ConditionalWeakTable<Topic, TopicSettings> _settings = [];

    /// <summary>Trimmed entries stay this long in the first of two stores, unless --gc-grace is given.</summary>
    private static readonly TimeSpan FirstStoreTrimGrace = TimeSpan.FromMinutes(5);

    private IStore? _store;
    private Task? _unsafeStore;

    /// <summary>The store with its data store, if any, as the cluster uses them.</summary>
    private IStore? _stores;

    /// <summary>The store's contents: catalog, shards, groups and transactions.</summary>
    public Cluster Cluster => cluster;

    /// <summary>
    /// Faults when a log can no longer be used, or when another broker has taken the store's directory: this broker
    /// must end.
    /// </summary>
    public Task Completion =>
        Task.WhenAny(_unsafeStore ?? cluster.Completion, (_store as FileStore)?.Lost ?? cluster.Completion, cluster.Completion)
            .Unwrap();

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

    /// <summary>Fetch sessions of this broker's clients (KIP-227).</summary>
    public FetchSessions FetchSessions { get; } = new(settings.MaxFetchSessions, settings.MaxFetchSessionPartitions, timeProvider);

    /// <summary>The operations that outlast their requests.</summary>
    public OperationJobs Jobs { get; } = new(timeProvider);

    /// <summary>Logs clients in.</summary>
    public Authenticator Logins { get; } = new(settings.Login, cluster, log, timeProvider);

    /// <summary>The memory budget for records that are being read or sent, over all connections.</summary>
    public ByteBudget FetchBudget { get; } = new(settings.FetchMemoryBytes);

    /// <summary>The memory budget for the objects of requests and responses, over all connections.</summary>
    public MessageBudget Messages { get; } = new(settings.MessageMemoryBytes);

    /// <summary>The memory of the requests on all HTTP ports.</summary>
    public Http.HttpMemory HttpMemory { get; } = new(cluster.Work);

    /// <summary>The quotas of clients, and what was used of them.</summary>
    public QuotaManager Quotas { get; } = new(() => cluster.Catalog, settings.Quotas, timeProvider);

    /// <summary>The records that this broker has acknowledged to producers.</summary>
    public RecordTraffic Produced { get; } = new();

    /// <summary>The records that this broker has read for consumers.</summary>
    public RecordTraffic Fetched { get; } = new();

    /// <summary>A description of the store for the start line and DescribeLogDirs, without secrets.</summary>
    public string StoreDescription => _stores?.Description ?? "memory";

    /// <summary>The requests sent to S3 or Azure; null for other stores.</summary>
    public S3RequestCounts? StoreRequests => (_store as S3Store)?.Requests.Snapshot();

    /// <summary>The requests to the store and their times; null if they are not measured.</summary>
    public StoreMeasures? StoreMeasures { get; init; }

    /// <summary>The clock, in milliseconds since 1970.</summary>
    public long NowMs => timeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Opens the store and reads the state.</summary>
    /// <param name="options">The command line's options.</param>
    /// <param name="memory">How much memory each part may use.</param>
    /// <param name="listeners">The listeners with the ports that they got.</param>
    /// <param name="log">The broker's log.</param>
    /// <param name="timeProvider">The clock.</param>
    /// <param name="onSnapshot">Gets the size of snapshots before they are read
    /// (<see cref="ClusterOptions.OnSnapshot"/>).</param>
    /// <param name="cancellationToken">Gives up the start.</param>
    /// <param name="openStore">Opens a store in place of the one that the options name.</param>
    /// <exception cref="StoreRefusedException">The store cannot be used; the message says why and what to
    /// do.</exception>
    /// <exception cref="StoreUnavailableException">The store has not answered for as long as a start may take
    /// (<see cref="StorePatience.OfStart"/>).</exception>
    public static async Task<Broker> StartAsync(
        BrokerOptions options,
        MemoryPlan memory,
        IReadOnlyList<Listener> listeners,
        ILogger log,
        TimeProvider timeProvider,
        Action<long>? onSnapshot,
        CancellationToken cancellationToken,
        Func<StoreOptions, Task<IStore>>? openStore = null)
    {
        void Notice(string text) => log.Warning("{Notice:l}", text);
        var trouble = new TroubleNotice(Notice, timeProvider);
        var url = options.Get(BrokerFlags.StorageEngine);
        var grace = options.Get(BrokerFlags.GcGrace);
        var dataUrl = options.Get(BrokerFlags.DataStore);
        var trimGrace = dataUrl is null || options.Has(BrokerFlags.GcGrace) ? grace : FirstStoreTrimGrace;
        var patience = StoreUrl.PatienceWith(url, dataUrl, StorePatience.OfStart, trouble.Tell, timeProvider);
        var storeOptions = new StoreOptions
        {
            OnNotice = Notice,
            TimeProvider = timeProvider,
            S3TrimGrace = trimGrace > LeastTrimGrace ? trimGrace : LeastTrimGrace,
        };
        var store = await patience.RunAsync(
            () => openStore?.Invoke(storeOptions)
                ?? StoreUrl.OpenAsync(url, storeOptions with { KeepsRoom = true }, cancellationToken),
            cancellationToken);
        var disk = (store as FileStore)?.Room;
        var stores = store;
        ILinkNetwork? links = null;
        LakeConnection? lake = null;
        try
        {
            lake = LakeWiring.Open(options, storeOptions);
            var settings = BrokerSettings.From(options, memory, listeners);
            var clusterOptions = new ClusterOptions
            {
                ClusterId = options.Get(BrokerFlags.ClusterId),
                ShardCount = options.Get(BrokerFlags.Shards),
                AdvertisedHost = listeners[0].Told.Host,
                AdvertisedPort = listeners[0].Told.Port,
                FurtherListeners = listeners.Skip(1).ToDictionary(
                    static listener => listener.Name, static listener => (listener.Told.Host, listener.Told.Port)),
                Rack = options.Get(BrokerFlags.Rack),
                CommitInterval = options.Get(BrokerFlags.CommitInterval),
                NodeLease = options.Get(BrokerFlags.NodeLease),
                Groups = settings.Groups,
                GroupDefaults = settings.GroupDefaults,
                Transactions = settings.Transactions,
                GroupInitialRebalanceDelay = options.Get(BrokerFlags.GroupInitialRebalanceDelay),
                CacheBytes = memory.CacheBytes,
                ReadAheadBytes = memory.ReadAheadBytes,
                MaxEntryBytes = memory.EntryBytes,
                MaxBatchesPerEntry = memory.EntryBatches,
                StateBytes = memory.StateBytes,
                CompactionInterval = options.Get(BrokerFlags.CompactionInterval),
                Disk = disk,

                // A segment has half of this memory, and must fit into the working room of a small disk.
                CompactionMemoryBytes = Math.Min(
                    memory.CompactionBytes, Math.Max(1 << 20, disk?.WorkingBytes ?? long.MaxValue)),
                Lake = lake,
                WorkBytes = memory.WorkBytes,
                LakeMemoryBytes = memory.LakeBytes,
                GarbageGrace = grace,
                DataStoreBacklogBytes = options.Get(BrokerFlags.DataStoreBacklog),
                EraseWithin = options.Get(BrokerFlags.EraseWithin),
                EraseLimitsHistory = options.Has(BrokerFlags.EraseWithin),
                DefaultHistory = trimGrace,
                OnCompacted = text => log.Information("{Compacted:l}", text),
                TimeProvider = timeProvider,
                Patience = patience,
                OnNotice = Notice,
                OnTrouble = trouble.Tell,
                OnSnapshot = onSnapshot,
            };
            // Check that the store never lets two writers create one entry. The check takes no longer than opening, so
            // both run at once; opening begins, since it needs more round trips.
            var measures = new StoreMeasures(timeProvider)
            {
                Outage = new StoreOutage(
                    away =>
                    {
                        log.Information("The store answers again; it was away for {Seconds:F0} s", away.TotalSeconds);
                        trouble.Forget();
                    },
                    timeProvider),
            };
            stores = new MeasuredStore(store, measures);
            if (dataUrl is not null)
            {
                var data = new DataStoreConnection(token => DataStoreConnection.OpenAsync(dataUrl, storeOptions, token), timeProvider);
                stores = new TwoStores(stores, data);
            }

            // A store that the caller has opened is that of a test, which is alone.
            links = openStore is null ? LinkPort.Open(options, listeners[0].Address, stores, log) : null;
            using var givingUp = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            var opening = Cluster.OpenAsync(stores, clusterOptions with { Links = links }, givingUp.Token);
            var verifying = store.Limits.NeedsVerification ? StoreVerifier.CheckAsync(store, patience, givingUp.Token) : Task.CompletedTask;
            var meeting = Cluster.CheckRegionsAsync(store, clusterOptions, opening, givingUp.Token);
            try
            {
                // The first failure ends the start: the other task may go on for minutes if the store is unwell.
                await await Task.WhenAny(opening, verifying);
                await verifying;
                var opened = await opening;
                await await Task.WhenAny(meeting, Task.Delay(RegionPatience, timeProvider, cancellationToken));
                var authorizer = new AclAuthorizer(settings.Acls, () => opened.Catalog) { OnOpened = Notice };
                if (authorizer.IsClosedToAll)
                {
                    log.Warning(
                        "There are no ACLs and no super users, so nobody may do anything. Set SUPER_USERS, such as User:root; "
                        + "clients that have not logged in are User:ANONYMOUS");
                }

                return new Broker(opened, settings, log, timeProvider)
                {
                    _store = store,
                    _stores = stores,
                    _unsafeStore = RefusalOfAsync(meeting, opened.Completion),
                    StoreMeasures = measures,
                    Authorizer = authorizer,
                };
            }
            catch
            {
                await givingUp.CancelAsync();
                await StopOpenedAsync(opening);
                throw;
            }
        }
        catch
        {
            links?.Dispose();
            await (lake?.DisposeAsync() ?? default);
            await stores.DisposeAsync();
            throw;
        }
    }

    /// <summary>Faults if the check between racks refuses the store. Otherwise ends with the cluster.</summary>
    private static async Task RefusalOfAsync(Task meeting, Task cluster)
    {
        await meeting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await (meeting.Exception?.InnerException is StoreRefusedException ? meeting : cluster);
    }

    private static async Task StopOpenedAsync(Task<Cluster> opening)
    {
        try
        {
            // The cluster may still be registering its node at a store that takes no writes. Closing the store ends
            // that.
            await (await opening.WaitAsync(StopGrace)).DisposeAsync();
        }
        catch (Exception failure) when (failure is StoreRefusedException or StoreUnavailableException or TimeoutException or OperationCanceledException)
        {
            // The caller reports the failure that came first.
        }
    }

    /// <summary>Lets commits under way end, then closes the store.</summary>
    public async ValueTask DisposeAsync()
    {
        await Jobs.StopAsync(StopGrace);
        await cluster.StopAsync(StopGrace);
        await cluster.DisposeAsync();
        await (cluster.Lake?.DisposeAsync() ?? default);
        Logins.Dispose();
        if (_stores is not null)
        {
            await _stores.DisposeAsync();
        }
    }

    /// <summary>
    /// All topics in the newest catalog that this broker knows. Internal topics appear with the first group or
    /// transaction, as in Kafka.
    /// </summary>
    public IEnumerable<Topic> Topics
    {
        get
        {
            var topics = cluster.Catalog.TopicsByName.Values.Where(static topic => !InternalTopics.IsInternal(topic.Name));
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
    public async Task<bool> CatchUpCatalogAsync()
    {
        try
        {
            await cluster.CatchUpCatalogAsync(settings.CatchUpTimeout);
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
        if (_settings.TryGetValue(topic, out var settings) && ReferenceEquals(settings.Defaults, catalog.DefaultConfigs))
        {
            return settings;
        }

        settings = new TopicSettings(topic.Name, Catalog.configsOf(catalog, topic), catalog.DefaultConfigs);
        _settings.AddOrUpdate(topic, settings);
        return settings;
    }
}
