using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Compaction;
using Tansu.Engine.Groups;
using Tansu.Engine.Health;
using Tansu.Engine.Housekeeping;
using Tansu.Engine.Lake;
using Tansu.Engine.Nodes;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Engine.Rollbacks;
using Tansu.Engine.Schemas;
using Tansu.Engine.Shares;
using Tansu.Engine.Standby;
using Tansu.Engine.Transactions;
using Tansu.Engine.Work;
using Tansu.Lake.Storage;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>
/// The entry point of this project: the cluster in one store, as this broker sees it. Request handlers reach topics,
/// records, groups and transactions through it. Safe to use from any thread.
/// </summary>
/// <remarks>
/// A store holds a cluster as logs, which <see cref="ClusterOpener"/> opens. The constructor puts the parts of the
/// engine together on them, and gives each only the few others that it needs. <see cref="Start"/> sets them going, and
/// <see cref="StopAsync"/> ends them. No part knows this class.
/// </remarks>
public sealed class Cluster : IAsyncDisposable
{
    private readonly ClusterOptions _options;
    private readonly CatalogLog _catalog;
    private readonly ShardSet _shards;
    private readonly ClusterNodes _nodes;
    private readonly JobRunner _runner;
    private readonly ReaderWatch? _readerWatch;
    private readonly Func<IEnumerable<BucketPolicies>> _buckets;
    private readonly ClusterDuties _duties;
    private readonly Housekeeper _housekeeper;
    private readonly UrgentCompaction _urgent;
    private readonly CacheSweeper? _sweeper;
    private readonly UrgentArchiving _archiving;
    private readonly StateCensusJob _census;
    private readonly NodeListeners _nodeListeners;
    private readonly NodeLease? _nodeLease;
    private readonly CatalogNews? _catalogNews;
    private readonly RoomProbe _roomProbe;
    private readonly TableKeeper? _tables;
    private readonly ForkParent? _parent;
    private readonly DutyCalendar _calendar;
    private readonly bool _savesFinalSnapshots;
    private readonly CalendarWatch _calendarWatch;
    private readonly NewCopy? _newCopy;
    private readonly Func<TimeSpan> _recentWrite;
    private IDisposable? _signals;
    private DistanceWatch? _distance;

    private Cluster(OpenedLogs logs, ClusterOptions options)
    {
        var (identity, store) = (logs.Identity, logs.Store);
        var (catalog, shards, nodes) = (logs.Catalog, logs.Shards, logs.Nodes);
        (_options, _catalog, _shards, _nodes, _parent) = (options, catalog, shards, nodes, logs.Parent);
        (ClusterId, Self, InternalTopics) = (identity.ClusterId, nodes.Self, new InternalTopics(identity.ShardCount));
        (Waiters, Cache) = (logs.ShardOpener.Waiters, logs.ShardOpener.Cache);
        (StateBudget, Peers) = (logs.ReplicaOptions.StateBudget, logs.ReplicaOptions.Peers);
        (MaxCatalogAge, NodeLeaseTime) = (store.Limits.MaxCatalogAge, options.LeaseIn(store));
        ProduceWindow = ProduceWindow.For(logs.ReplicaOptions);
        _recentWrite = () => TimeSpan.FromSeconds(store.Speed.RoundTrip);
        _runner = new JobRunner(options);
        var claimLease = ShardOpener.ClaimLease(options.PassInterval);
        _calendar = new(identity.CreatedAtMs, options.PassInterval, claimLease, options.ErasePeriod);
        _savesFinalSnapshots = store.Limits.SnapshotMinEntryBytes > 0;
        _newCopy = logs.NewCopy;
        _newCopy?.FindStandby = () => Standby?.Store;
        _roomProbe = new RoomProbe(store.FirstBlobs, ClusterShard.LogName(0), logs.ReplicaOptions);
        _nodeListeners = new NodeListeners(Self.Id, options.FurtherListeners, nodes.Registry.LeftBeside);
        if (store.Limits.IsShared)
        {
            _catalogNews = new CatalogNews(() => catalog.Replica.Age, catalog.RefreshAsync, options.StoreTimeout);
        }

        if (store.Limits.IsShared && !IsReadOnly)
        {
            _nodeLease = new NodeLease(catalog, nodes, options, _runner.Stopping(Stage.Lease));
            Health = Peers is null
                ? null
                : new(store, Peers, catalog, nodes, _nodeLease, NodeLeaseTime, options.Clients, options)
                {
                    Listeners = _nodeListeners,
                };
        }

        StoreMonitor? MonitorOf(IBlobStore? blobs, StoreMeasures? measures, bool ignoresFull) => measures is null
            ? null
            : new(blobs!, measures, ignoresFull, options.TimeProvider, _runner.Stopping(Stage.Lease));
        LogStoreMonitor = MonitorOf(store.FirstBlobs, store.Measures, ignoresFull: true);
        logs.ReplicaOptions.SlowWrites?.Probe = LogStoreMonitor?.ProbeWriteAsync;
        DataStoreMonitor = MonitorOf(store.Data, store.Data?.Measures, ignoresFull: false);
        LostBrokers = new(
            () => Peers!.Linked.Select(static peer => peer.Card).Append(Peers.Self), options.TimeProvider);
        Work = new WorkBudget(options.WorkBytes, options.TimeProvider);
        ProducerIds = logs.ProducerIds;
        Transactions = TransactionsOf(logs);
        Shares = SharesOf(logs);
        Schemas = SchemasOf(logs);
        _tables = Lake is null ? null : TablesOf(logs, Lake);

        var history = new HistoryOptions(options, options.HistoryIn(store), StateBudget);
        var holds = new HoldKeeper(new HoldStore(store.FirstBlobs), catalog, Self, history.Limits.Most, options);
        History = new ClusterHistory(identity, store, catalog, shards, Schemas, holds, history);
        logs.ShardOpener.Holds = holds;
        LastBackup = new(store, () => Standby?.Store, options.TimeProvider, _runner.Stopping(Stage.Housekeeping));

        var turn = new PassTurn(options.PassInterval, _runner.Stopping(Stage.Housekeeping));
        var moving = (options.DataStoreBacklogBytes, options.CompactionMemoryBytes);
        DataStore = store.Data is { } data ? new(shards, store, data, turn, moving, options) : null;
        _urgent = new UrgentCompaction(catalog, shards, StateBudget, Disk, turn, options);
        _sweeper = Cache.RetainedLimit is null
            ? null
            : new CacheSweeper(Cache, logs.ShardOpener.MergeMemory, shards, options.TimeProvider);
        _archiving = new UrgentArchiving(shards, StateBudget, options);
        _census = new StateCensusJob(catalog, shards, Schemas, StateBudget, options.TimeProvider);
        var clients = new ClientExpiry(catalog, logs.ShardOpener.Settings, options);
        _duties = new(catalog, shards, nodes, History, Schemas, DataStore, clients, options, turn.Stopping);
        _housekeeper = new(_duties, turn, options)
        {
            HasDataStore = DataStore is not null,
            Ended = _runner.Completion,
            Clock = logs.ShardOpener.Clock,
        };
        _calendarWatch = new(_runner, logs.ShardOpener.Clock, TryCheckClockAsync, options)
        {
            OnResumed = Transactions.CountSuspension,
        };
        DatabaseStandbys = store.Standbys;
        LogStoreBlobs = store.FirstBlobs;
        _buckets = () => store.Buckets.Concat(Standby?.Store?.Buckets ?? []);
        RecordedStandby = new(store, _runner, mayNeglect: options is { Stores: null, IsReadOnly: false }, options);
        Task<IEnumerable<Remain>> FindStandbysAsync() => RecordedStandby.FindRemainsAsync(options.Stores?.Other);
        var remains = new RemainSearch(catalog, shards, holds, Lake, FindStandbysAsync, _buckets, options);
        (StoreId, Standby) = (identity.StoreId, options.Stores is { } stores ? KeeperOf(logs, stores) : null);
        _readerWatch = options.ReadPlace is { } place ? new(FollowedOf(logs), place) : null;
        Erasures = new Erasures(catalog, shards, History, remains, turn, options) { Standby = Standby };
    }

    /// <summary>The cluster's id, as clients see it.</summary>
    public string ClusterId { get; }

    /// <summary>Kafka's internal topics, which are not in the catalog.</summary>
    public InternalTopics InternalTopics { get; }

    /// <summary>The node of this broker.</summary>
    public Node Self { get; }

    /// <summary>The links to other brokers; null if this broker has none, as on a directory.</summary>
    public Peers? Peers { get; }

    /// <summary>Says whether this broker is unwell; null if it has no port for links.</summary>
    public BrokerHealth? Health { get; }

    /// <summary>The time of a small write: the shortest probe, or a quicker recent write; zero if unknown.</summary>
    public TimeSpan StoreRoundTrip =>
        _distance?.ToStore is { Ticks: > 0 } probed && probed < _recentWrite() ? probed : _recentWrite();

    /// <summary>Detects failures of the log store; null if its requests are not measured.</summary>
    public StoreMonitor? LogStoreMonitor { get; }

    /// <summary>Detects failures of the data store; null without one.</summary>
    public StoreMonitor? DataStoreMonitor { get; }

    /// <summary>The brokers that have recently crashed or stopped responding.</summary>
    public LostBrokers LostBrokers { get; }

    /// <summary>The live nodes, and the leaders that clients are told.</summary>
    public LiveNodes Nodes => _nodes.Live;

    /// <summary>
    /// The live nodes with the addresses of their listeners of this name. A node without such a listener keeps its
    /// first address.
    /// </summary>
    public LiveNodes NodesBehind(string listener) => _nodeListeners.AddressesOf(listener, Nodes, Catalog);

    /// <inheritdoc cref="NodeListeners.OwnIdBehind"/>
    public int OwnIdBehind(string listener) => _nodeListeners.OwnIdBehind(listener, Nodes, Catalog);

    /// <summary>Whether a node is this broker's, or shares the address of one of its listeners.</summary>
    public bool AnswersFor(int nodeId) => nodeId == Self.Id
        || (Catalog.Nodes.TryGetValue(nodeId, out var node) && _nodeListeners.HasOwnAddress(node, Catalog));

    /// <inheritdoc cref="NodeListeners.IsOnlyAddress"/>
    public bool IsOnlyAddress(string listener) => _nodeListeners.IsOnlyAddress(listener, Catalog);

    /// <summary>Whether another live node advertises this broker's address for a listener.</summary>
    public bool SharesAddress(string listener) => _nodeListeners.IsShared(listener, Nodes, Catalog);

    /// <summary>
    /// Time for which a node counts as live after its last sign of life (<see cref="ClusterOptions.NodeLease"/>).
    /// </summary>
    public TimeSpan NodeLeaseTime { get; }

    /// <summary>
    /// The greatest age of the topic configurations that records are checked by
    /// (<see cref="StoreLimits.MaxCatalogAge"/>).
    /// </summary>
    public TimeSpan MaxCatalogAge { get; }

    /// <summary>Limits the bytes of produce requests in flight to a remote store; null for a local one.</summary>
    public ProduceWindow? ProduceWindow { get; }

    /// <summary>Wakes fetches that wait for partitions to grow (long polls).</summary>
    public PartitionWaiters Waiters { get; }

    /// <summary>Hands out new producer ids.</summary>
    public ProducerIdSource ProducerIds { get; }

    /// <summary>Coordinates transactions.</summary>
    public TransactionCoordinator Transactions { get; }

    /// <summary>Keeps and finds the locks of share groups.</summary>
    public ShareCoordinator Shares { get; }

    /// <summary>The schema registry.</summary>
    public SchemaRegistry Schemas { get; }

    /// <summary>The memory for parsing schemas and records, and for making the answers of HTTP.</summary>
    public WorkBudget Work { get; }

    /// <inheritdoc cref="ClusterOptions.Lake"/>
    public LakeConnection? Lake => _options.Lake;

    /// <summary>The past of the cluster: deleted topics, restores of topics, and forks.</summary>
    public ClusterHistory History { get; }

    /// <summary>The record of the cluster's last backup.</summary>
    public LastBackup LastBackup { get; }

    /// <summary>Erases deleted records on an operator's request.</summary>
    public Erasures Erasures { get; }

    /// <summary>The newest committed state of the catalog whose shards this broker has opened.</summary>
    public CatalogState Catalog => _shards.Catalog!;

    /// <summary>The memory of all logs' states, and its limit.</summary>
    public StateBudget StateBudget { get; }

    /// <inheritdoc cref="ClusterOptions.Disk"/>
    public DiskRoom? Disk => _options.Disk;

    /// <summary>Keeps the first store small; null for a cluster without a data store.</summary>
    public DataStoreKeeper? DataStore { get; }

    /// <summary>Keeps the standby current; null for a broker without one.</summary>
    public StandbyKeeper? Standby { get; }

    /// <summary>The standby that the store records, even if this broker was started without it.</summary>
    public RecordedStandby RecordedStandby { get; }

    /// <summary>The settings of the buckets of all stores, including the standby.</summary>
    public IEnumerable<BucketPolicies> Buckets => _buckets();

    /// <inheritdoc cref="IStore.Standbys"/>
    public PostgresStandbys? DatabaseStandbys { get; }

    /// <summary>The objects of the log store, for facts that no log, backup or standby needs.</summary>
    public IBlobStore LogStoreBlobs { get; }

    /// <summary>The id of the store; zero unless it was created as a standby.</summary>
    public Guid StoreId { get; }

    /// <inheritdoc cref="ClusterOptions.IsReadOnly"/>
    public bool IsReadOnly => _options.IsReadOnly;

    /// <inheritdoc cref="ShardSet.Local"/>
    public ClusterShard? LocalShard => _shards.Local;

    /// <summary>The note with the newest cut that a broker on a standby has read; null for any other broker.</summary>
    public StandbyNote? StandbyNote => !IsReadOnly ? null : _shards.Select(static shard => shard.Current.Note)
        .Append(_catalog.Replica.Current.Note).MaxBy(static note => note?.Cut.CutMs);

    /// <summary>The record cache, which all shards share.</summary>
    public RecordCache Cache { get; }

    /// <summary>
    /// Status of each log's replica: how far it has read, and its measures. The catalog's comes first.
    /// </summary>
    public IEnumerable<LogStatus> Logs =>
    [
        _catalog.Replica.Status,
        .. Shards.Select(static shard => shard.Replica.Status),
        .. Schemas.Log is { } schemas ? [schemas.Replica.Status] : Array.Empty<LogStatus>(),
    ];

    /// <summary>All shards, by number. The list never changes, but a later call may have added shards too.</summary>
    public IReadOnlyList<ClusterShard> Shards => _shards.All;

    /// <summary>The shards that this node leads.</summary>
    public IReadOnlyList<ClusterShard> LedShards => _nodes.KeptOf(_shards.All);

    /// <summary>Time after which an idle producer is forgotten, in milliseconds.</summary>
    public long ProducerIdExpirationMs => _options.ProducerIdExpirationMs;

    /// <summary>Faults when a log or a job has failed for good, so that the broker must end.</summary>
    public Task Completion => _runner.Completion;

    /// <summary>Like <see cref="Completion"/>, but a switchover or a failover is a result, not a failure.</summary>
    public Task<StoreMove?> Ended => field ??= StoreMove.AwaitAsync(Completion, Standby?.Moved ?? _readerWatch?.Moved);

    /// <summary>The runs and failures of the background jobs.</summary>
    public IEnumerable<JobCounts> Background => _runner.Counts;

    /// <inheritdoc cref="JobRunner.Failing"/>
    public IReadOnlyList<string> FailingJobs => _runner.Failing();

    /// <inheritdoc cref="RoomProbe.LastFailure"/>
    public StoreUnavailableException? WriteFailure => _roomProbe.LastFailure;

    /// <summary>The catalog, for tests that put a part together by themselves.</summary>
    internal CatalogLog CatalogLog => _catalog;

    /// <summary>The shards, for tests that put a part together by themselves.</summary>
    internal ShardSet ShardSet => _shards;

    /// <summary>The nodes, for tests that pretend links.</summary>
    internal ClusterNodes KnownNodes => _nodes;

    /// <summary>Opens all logs, and registers this broker's node. Creates the cluster if the store is empty.</summary>
    /// <exception cref="StoreRefusedException">
    /// The store cannot be used. The message says why, and what to do.
    /// </exception>
    /// <exception cref="StoreUnavailableException">
    /// The store has not answered for as long as <see cref="CommonOptions.Patience"/> allows.
    /// </exception>
    public static async Task<Cluster> OpenAsync(
        IStore store, ClusterOptions options, CancellationToken cancellationToken)
    {
        try
        {
            var logs = await new ClusterOpener(options, cancellationToken).OpenAsync(store);
            var cluster = new Cluster(logs, options);
            if (logs.Recovery is { HasLoss: true } recovery)
            {
                await recovery.AbortIncompleteAsync(cluster.Transactions, options.StartTimeout)
                    .WaitAsync(cancellationToken);
            }

            options.Regions?.Start(cluster._runner, logs.Catalog, logs.Nodes, cluster._nodeLease, cluster.Peers);
            cluster.Start(logs.Store, logs.Cuts);
            return cluster;
        }
        catch (TimeoutException late)
        {
            throw new StoreUnavailableException($"Opening the cluster in {store.Description} timed out.", late);
        }
    }

    /// <summary>
    /// Begins the work that became due while no broker ran, and does the same after each suspension. Call it once the
    /// startup settings are applied, since they may lengthen retention.
    /// </summary>
    public void FollowCalendar()
    {
        if (IsReadOnly)
        {
            return;
        }

        // An empty shard is never claimed. The first one stands for the metadata log too.
        var overdue = Shards.Where(static shard => shard.Index == 0 || shard.Replica.Current.EntryNumber > 0)
            .Select(shard => shard.Compactor.FindOverdue(_calendar))
            .ToList();
        if (overdue.Exists(static duties => duties.Maintenance))
        {
            _housekeeper.Job.MakeDue();
            Standby?.MakeDue(includesAudit: overdue.Exists(static duties => duties.StandbyAudit));
        }

        Transactions.Backdate();
        _runner.Start(Stage.Housekeeping, _calendarWatch.Job, _newCopy?.Job);
    }

    /// <summary>Summarizes this broker's states, for <see cref="ClusterOptions.BeforeRollback"/>.</summary>
    public ViewBeforeRollback Summarize()
    {
        var shards = _shards.Select(static shard => shard.Current).ToArray();
        return new ViewBeforeRollback(
            Rollback.summarize(Catalog, Array.ConvertAll(shards, static shard => shard.State)),
            SeenEnd.Of(_catalog.Replica.Current),
            SeenEnd.Of(Schemas.Log?.Replica.Current),
            Array.ConvertAll(shards, SeenEnd.Of));
    }

    /// <summary>The shard of a partition.</summary>
    public ClusterShard ShardOf(Topic topic, int partition) => _shards.Of(topic, partition);

    /// <summary>The shard of a group or a transactional id: one of those that the cluster was created with.</summary>
    public ClusterShard ShardOf(string key) => _shards.Of(key);

    /// <inheritdoc cref="ShardSet.FindGroupAsync"/>
    public ValueTask<Group?> FindGroupAsync(string groupId) => _shards.FindGroupAsync(groupId);

    /// <summary>The shards of a topic's partitions, each once.</summary>
    public IEnumerable<ClusterShard> ShardsOf(Topic topic) => _shards.Of(topic);

    /// <summary>Shows the table that a topic's oldest records would give. Only the result outlasts the work.</summary>
    public ValueTask<T> PreviewAsync<T>(
        Topic topic,
        TableConfig config,
        Func<string, bool> mayReadSubject,
        Func<Tansu.Lake.Writing.TableSample, T> show,
        CancellationToken token) => Work.RunAsync(
        async () =>
        {
            var access = new TableAccess(_catalog, _options.AclPolicyOf, _options.StoreTimeout);
            return show(
                await TablePreview.ReadAsync(Catalog, _shards, Schemas, topic, config, mayReadSubject, access, token));
        },
        token);

    /// <summary>Looks at the table of a topic, without a request.</summary>
    public TableHealth TableOf(Topic topic, long nowMs) => TableHealth.Of(_catalog, _shards, Nodes, topic, nowMs);

    /// <summary>
    /// Submits a command to the catalog, as <see cref="Replica{TState,TCommand,TEvent,TReply}.SubmitAsync"/> does.
    /// After a change that keeps more, all shards refuse earlier plans to destroy when this returns.
    /// </summary>
    public Task<CatalogReply> SubmitAsync(CatalogCommand command, TimeSpan timeout) =>
        _catalog.SubmitAsync(command, timeout);

    /// <summary>
    /// Reads other brokers' entries in the catalog. Call it once before telling a client that a topic does not exist.
    /// </summary>
    public Task CatchUpCatalogAsync(TimeSpan timeout) => _catalog.CatchUpForRequestAsync(timeout);

    /// <summary>Compares this broker's clock with the store's. False if the store did not respond in time.</summary>
    public Task<bool> TryCheckClockAsync(TimeSpan timeout) => _catalog.Replica.TryCheckClockAsync(timeout);

    /// <summary>Catches up with a log, and returns it as it is stored; null if no log has this name.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public async Task<StoredLog?> FindLogAsync(string name, TimeSpan timeout)
    {
        if (name == StoredLog.CatalogName)
        {
            await _catalog.Replica.CatchUpAsync(timeout);
            return _catalog.Replica.Stored;
        }

        if (name == SchemaLog.Name)
        {
            await Schemas.ReadAsync();
            return Schemas.Log?.Replica.Stored;
        }

        if (Array.Find(_shards.All, shard => ClusterShard.LogName(shard.Index) == name) is not { } found)
        {
            return null;
        }

        await found.Replica.CatchUpAsync(timeout);
        return found.Replica.Stored;
    }

    /// <summary>
    /// Completes once <see cref="Catalog"/> and <see cref="Nodes"/> are at most this old. If the store does not answer,
    /// it completes soon anyway, and the request goes on with the known catalog.
    /// </summary>
    public Task CatalogNotOlderThanAsync(TimeSpan maxAge) => _catalogNews?.NotOlderThanAsync(maxAge) ?? Task.CompletedTask;

    /// <inheritdoc cref="CommonOptions.StoreClock"/>
    public StoreClock? StoreClock => _options.StoreClock;

    /// <inheritdoc cref="CatalogLog.WasDeletedBeforeAppendAsync"/>
    public ValueTask<bool> WasDeletedBeforeAppendAsync(ClusterShard shard, TopicId topicId, TimeSpan timeout) =>
        _catalog.WasDeletedBeforeAppendAsync(shard, topicId, timeout);

    /// <summary>Reads other brokers' entries in every log.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public Task CatchUpAsync(TimeSpan timeout) => _catalog.CatchUpWithShardsAsync(timeout);

    /// <summary>
    /// Finds out why the store takes no writes; null if it does. If the last write has failed, this writes an object
    /// and deletes it.
    /// </summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public Task<StoreUnavailableException?> FindWriteFailureAsync(TimeSpan timeout) => _roomProbe.AskAsync(timeout);

    /// <inheritdoc cref="JobRunner.RetryFailed"/>
    public void RetryFailedJobs() => _runner.RetryFailed();

    /// <summary>
    /// Deletes topics. The first write hides them from clients; then their shards drop them. After a crash in between,
    /// the housekeeping of any broker finishes.
    /// </summary>
    /// <param name="topics">The topics.</param>
    /// <param name="timeout">The time for each write.</param>
    /// <param name="submit">Makes the first write; <see cref="SubmitAsync"/> if null.</param>
    /// <returns>The outcome for each topic, in order.</returns>
    public async Task<TopicReply[]> DeleteTopicsAsync(
        TopicReference[] topics, TimeSpan timeout, Func<CatalogCommand, TimeSpan, Task<CatalogReply>>? submit = null)
    {
        var reply = (CatalogReply.TopicsJudged)await (submit ?? SubmitAsync)(CatalogCommand.NewDeleteTopics(topics), timeout);

        Topic[] removed = [.. reply.replies.OfType<TopicReply.TopicChanged>().Select(static changed => changed.topic)];
        await _catalog.RemoveAsync(removed, timeout);
        return reply.replies;
    }

    /// <summary>
    /// Tells other nodes that this one leaves, also those that start later, so that they send no clients here. The
    /// broker still serves requests. <see cref="StopAsync"/> does this too, but later, and only if others are live.
    /// </summary>
    public async Task LeaveAsync(TimeSpan timeout)
    {
        await _runner.StopAsync(Stage.Lease);
        await (_nodeLease?.LeaveAsync(timeout, evenIfAlone: true) ?? Task.CompletedTask);
    }

    /// <summary>Frees the share partitions that this broker holds, or has held before a switch. Never fails.</summary>
    public Task VacateSharesAsync(Guid holderId) =>
        Shares.VacateAsync(Shards.SelectMany(static shard => shard.Replica.Current.State.Groups), holderId);

    /// <summary>Tells other nodes that this one leaves, finishes running commands, and stops.</summary>
    /// <param name="grace">
    /// Commands that take longer fail with <see cref="TimeoutException"/>. With zero, other nodes are not told, as if
    /// the broker were killed.
    /// </param>
    public async Task StopAsync(TimeSpan grace)
    {
        _signals?.Dispose();
        LocalShard?.Groups.Stop();
        var housekeeping = _runner.StopAsync(Stage.Housekeeping);
        if (grace == TimeSpan.Zero)
        {
            // Jobs may be waiting for a lost store, in commands that end only with their timeout or their log.
            _ = _runner.StopAsync(Stage.Coordination);
            _ = _runner.StopAsync(Stage.Lease);
            _ = _catalog.Replica.StopAsync(grace);
            _ = Schemas.StopAsync(grace);
        }

        // After a rollback, a command for an intact log may depend on a lost commit, such as the marker of a decision.
        if (grace == TimeSpan.Zero || Completion.Exception?.InnerException is StoreRolledBackException)
        {
            foreach (var shard in Shards)
            {
                _ = shard.Replica.StopAsync(TimeSpan.Zero);
            }
        }

        // A pass may be waiting for added shards to open.
        await _shards.StopAsync();
        await housekeeping;
        await (_tables?.WaitAsync() ?? Task.CompletedTask);
        await Erasures.WaitAsync();

        if (_nodeLease is not null && grace > TimeSpan.Zero)
        {
            await VacateSharesAsync(Shares.HolderId).WaitAsync(grace / 2, _options.TimeProvider).Settled();
        }

        await (Standby is null || grace == TimeSpan.Zero || Completion.IsCompleted
            ? Task.CompletedTask
            : Standby.FlushAsync(grace * 2));

        var begun = _options.TimeProvider.GetTimestamp();
        var isLastBroker = Peers is not { Linked.Count: > 0 } && !_nodes.Registry.HasLiveOthers;

        // The last runs of these jobs end with the logs, and disposing waits for them.
        _ = _runner.StopAsync(Stage.Coordination);
        foreach (var shard in Shards)
        {
            shard.Groups.Stop();
        }

        await Task.WhenAll(
            [StopCatalogAsync(grace), Schemas.StopAsync(grace), .. Shards.Select(shard => shard.Replica.StopAsync(grace))]);
        await (grace > TimeSpan.Zero ? Peers?.StopAsync(grace / 4) ?? Task.CompletedTask : Task.CompletedTask);
        Peers?.Dispose();
        if (grace > TimeSpan.Zero && !IsReadOnly)
        {
            // A store behind a network may not answer, and must not delay the stop for long.
            var saving = SaveFinalSnapshotsAsync(isLastBroker, grace - _options.TimeProvider.GetElapsedTime(begun));
            await _duties.MarkLogsAsync().WaitAsync(
                _nodeLease is null ? Timeout.InfiniteTimeSpan : grace / 2, _options.TimeProvider).Settled();
            await saving;
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await StopAsync(TimeSpan.Zero);
        await (_tables?.DisposeAsync() ?? default);
        await (Standby?.CloseAsync() ?? Task.CompletedTask);
        await (LocalShard?.Replica.DisposeAsync() ?? default);
        _catalog.Guard?.Dispose();
        foreach (var shard in Shards)
        {
            shard.Guard?.Dispose();
            await shard.Replica.DisposeAsync();
        }

        await _runner.DisposeAsync();
        await Schemas.DisposeAsync();
        await _catalog.Replica.DisposeAsync();
        _shards.Dispose();
        await (_parent?.DisposeAsync() ?? default);
    }

    /// <inheritdoc cref="IClusterDuties.MarkLogsAsync"/>
    internal Task MarkLogsAsync() => _duties.MarkLogsAsync();

    /// <summary>Does a maintenance run now, exactly as the background job does when one is due.</summary>
    internal Task HousekeepAsync() => _housekeeper.RunInTurnAsync();

    /// <summary>
    /// Reads the catalog for other nodes, and renews this node's lease if that is due. Otherwise this happens at
    /// intervals.
    /// </summary>
    internal Task LookAtNodesAsync() => _nodeLease?.LookAsync() ?? Task.CompletedTask;

    /// <summary>
    /// Does what is due after a test has moved the clock's date by this time. Sessions and transactions have to be
    /// told, because they ignore the date.
    /// </summary>
    internal async Task SkipTimeAsync(TimeSpan time)
    {
        await Task.WhenAll(Shards.Select(shard => shard.Groups.SkipTimeAsync(time)));
        await Transactions.SkipTimeAsync(time);
        await Shares.SkipTimeAsync(time);
        await HousekeepAsync();
    }

    private TransactionCoordinator TransactionsOf(OpenedLogs logs) => new(_shards, ProducerIds.NextAsync, new()
    {
        IsShared = logs.Store.Limits.IsShared,
        Peers = Peers,
        IsLeaderOf = _nodes.Keeps,
        FirstShards = logs.Identity.ShardCount,
        LearnShardsAsync = _catalog.CatchUpAsync,
        StoreClock = _options.StoreClock,
        FindIdleAsync = id => _shards.Of(id).Archive.FindTransactionAsync(id),
        StoreTimeout = _options.StoreTimeout,
        TimeProvider = _options.TimeProvider,
        OnNotice = _options.OnNotice,
    });

    private ShareCoordinator SharesOf(OpenedLogs logs)
    {
        ShareSettings SettingsOf(string groupId) =>
            ShareSettingsModule.ofGroup(_options.GroupDefaults, _catalog.State.GroupConfigs, groupId);
        return new ShareCoordinator(_options.Tuning.Shares(new ShareOptions
        {
            HolderId = Peers?.Self.Id ?? RandomGuid.Next(),
            Peers = Peers,
            NodeId = Self.Id,
            ReplicaOf = groupId => _shards.Of(groupId).Replica,
            SettingsOf = SettingsOf,
            IsShared = logs.Store.Limits.IsShared,
            IsLive = nodeId => _nodes.Live.Contains(nodeId),
            Wake = Waiters.Wake,
            BuryAsync = new DeadLetters(_catalog, _shards, SettingsOf, Work, _options).BuryAsync,
            LockBytes = _options.StateBytes / 24,
            TimeProvider = _options.TimeProvider,
        }));
    }

    private SchemaRegistry SchemasOf(OpenedLogs logs)
    {
        var schemaBytes = Math.Min(32 * 1024 * 1024, _options.StateBytes / 12);
        return new SchemaRegistry(_catalog, OpenSchemasAsync, Work, schemaBytes, MaxCatalogAge, _options);

        async Task<SchemaLog> OpenSchemasAsync(CancellationToken token)
        {
            var isCopy = logs.ShardOpener.IsCopy;
            var opened = await SchemaLog.OpenAsync(
                logs.Store, _options, logs.ReplicaOptions, schemaBytes, isCopy, token);
            _ = EndOnRollbackAsync(opened.Replica.Completion);
            return opened;
        }
    }

    private TableKeeper TablesOf(OpenedLogs logs, LakeConnection lake)
    {
        var tables = new TableOptions(_options, lake, Self.Id, _options.LakeMemoryBytes)
        {
            AclPolicyOf = _options.AclPolicyOf,
        };
        return new(_catalog, _shards, _nodes, Peers, Schemas, tables)
        {
            IsPaused = () => Standby?.Status.PausesTables == true || logs.ShardOpener.Clock.Guard.DoubtsClock,
        };
    }

    private FollowedCluster FollowedOf(OpenedLogs logs) => new(logs.Store, logs.Identity, _catalog, _shards, Schemas);

    private StandbyKeeper KeeperOf(OpenedLogs logs, StorePair stores)
    {
        // A promotion reads the entries since the last snapshot, and each has the events of many.
        const int SnapshotEveryEntries = 128;
        var following = _options.Tuning.Standby(new FollowOptions(_options.StandbyBytes)
        {
            // A log's entries are written one at a time, so only large ones make up for a distant store's latency.
            PayloadBytes = (int)Math.Clamp(_options.StandbyBytes / 4, 16 << 20, 32 << 20),
            SweepEvery = _options.ErasePeriod,
            Upkeep = logs.ReplicaOptions with
            {
                SnapshotEveryEntries = SnapshotEveryEntries,

                // The bytes of snapshots may cross regions.
                SnapshotMinEntryBytes = 0,
            },
            TimeProvider = _options.TimeProvider,
            OnNotice = _options.OnNotice,
        });
        var turn = new PassTurn(_options.PassInterval, _runner.Stopping(Stage.Housekeeping));
        return new(FollowedOf(logs), stores, Peers, _options.Clients, turn, following, IsPrimaryFailing, _options)
        {
            Clock = logs.ShardOpener.Clock,
        };

        bool IsPrimaryFailing() => LogStoreMonitor is { IsSuspect: true };
    }

    /// <summary>Connects the events that wake jobs, starts the jobs, and opens the links.</summary>
    private void Start(IStore store, LeaseCuts cuts)
    {
        _runner.Watch(_catalog.Replica.Completion);
        _runner.Watch(_shards.Completion);
        _runner.Watch(store.Data?.Failure);
        _options.Disruptions?.Watch(store.Measures, StoreClock);
        _options.Disruptions?.Watch(store.Data?.Measures);
        _options.Disruptions?.Watch(Peers);
        _signals = (store as ILogSignal)?.Subscribe(OnAppended, () => Peers?.Linked.Count ?? 0);
        if (LocalShard is { } local)
        {
            _runner.Start(Stage.Coordination, local.Groups.Job);
            _readerWatch?.Start(_runner);
            return;
        }

        StateBudget.OnIndexLarge = _urgent.Job.Wake;
        StateBudget.OnLastingLarge = _archiving.Job.Wake;
        StateBudget.OnCensusDue = _census.Job.Wake;
        Disk?.OnShort = _urgent.Job.Wake;
        Cache.OnGrown = _sweeper is null ? null : _sweeper.Job.Wake;
        _shards.ForEach(shard =>
        {
            shard.Compactor.GiveWay = _urgent.ShortenAsync;
            shard.Compactor.OnBacklog = _housekeeper.OnBacklog;
            _runner.Start(Stage.Coordination, shard.Groups.Job);
        });
        _runner.Start(Stage.Housekeeping, _housekeeper.Job, _urgent.Job, _archiving.Job, DataStore?.Job, _tables?.Job);
        _runner.Start(Stage.Coordination, Transactions.Job, _parent?.Job, _catalog.Backlogs.Job, _census.Job);
        _runner.Start(Stage.Housekeeping, _sweeper?.Job);
        _runner.Start(Stage.Lease, _nodeLease?.Job);
        cuts.OnCut = () => _nodeLease?.Job.Wake();
        Standby?.Start(_runner);
        if (Peers is not null)
        {
            var stopping = _runner.Stopping(Stage.Housekeeping);
            MergeLinks.Serve(Peers, index => Shards.ElementAtOrDefault(index)?.Compactor, stopping);
            if (_nodeLease is not null)
            {
                new NodeLinks(Peers, _catalog, _nodes, _nodeLease, _options.TimeProvider).Start();
                Health?.Start(_runner, cuts);
                _distance = LogStoreMonitor?.ProbeWriteAsync is { } probe
                    ? new(Peers, _nodes, probe, _recentWrite, _options.TimeProvider, _runner.Stopping(Stage.Lease))
                    : null;
                _distance?.Start(_options.Clients);
            }

            Peers.Changed += LostBrokers.OnChanged;
            Peers.Start(Self.Id, _options.Rack);
        }
    }

    /// <summary>Fails the cluster after a rollback of a log whose other failures affect only its own users.</summary>
    private async Task EndOnRollbackAsync(Task log)
    {
        await log.Settled();
        _runner.Watch(log.Exception?.InnerException is StoreRolledBackException ? log : null);
    }

    /// <summary>Reads a log's new entry soon, because the store signals an append.</summary>
    private void OnAppended(string logName)
    {
        if (logName == StoredLog.CatalogName)
        {
            _nodeLease?.Job.Wake();
        }

        foreach (var shard in Shards)
        {
            if (ClusterShard.LogName(shard.Index) == logName)
            {
                shard.Replica.Poke();
            }
        }
    }

    /// <summary>Never fails, since a missing snapshot only makes the next start longer.</summary>
    private async Task SaveFinalSnapshotsAsync(bool isLastBroker, TimeSpan timeout)
    {
        if (!_savesFinalSnapshots || timeout <= TimeSpan.Zero || Completion.IsFaulted)
        {
            return;
        }

        using var late = new CancellationTokenSource(timeout, _options.TimeProvider);
        var saves = Shards.Select(shard => shard.Replica.SaveFinalSnapshotAsync(isLastBroker, late.Token))
            .Append(_catalog.Replica.SaveFinalSnapshotAsync(isLastBroker, late.Token))
            .Append(Schemas.Log?.Replica.SaveFinalSnapshotAsync(isLastBroker, late.Token) ?? Task.CompletedTask);
        await Task.WhenAll(saves).WaitAsync(late.Token).Settled();
    }

    private async Task StopCatalogAsync(TimeSpan grace)
    {
        await _runner.StopAsync(Stage.Lease);
        var noting = grace > TimeSpan.Zero && !IsReadOnly ? _catalog.Backlogs.StopAsync(grace / 2) : Task.CompletedTask;
        if (_nodeLease is not null && grace > TimeSpan.Zero)
        {
            // Half of the time is for leaving, the other half for running commands.
            await _nodeLease.LeaveAsync(grace / 2, evenIfAlone: false);
        }

        await noting;
        await _catalog.Replica.StopAsync(grace / 2);
    }
}
