using Tansu.Adapters.Lake;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Compaction;
using Tansu.Engine.Groups;
using Tansu.Engine.Lake;
using Tansu.Engine.Nodes;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;
using Tansu.Engine.Shares;
using Tansu.Engine.Transactions;
using Tansu.Engine.Work;
using Tansu.Log;

namespace Tansu.Engine;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;

/// <summary>
/// The entry point of this project: the cluster in one store, as this broker sees it. Request handlers reach topics,
/// records, groups and transactions through it. Safe to use from any thread.
/// </summary>
/// <remarks>
/// <para>A store holds a cluster as logs: the catalog and the shards. For each log, <see cref="ClusterOpener"/> opens a
/// replica, which keeps the log's state in memory and appends new entries. docs/ARCHITECTURE.md says which
/// folder holds what.</para>
/// </remarks>
public sealed class Cluster : IAsyncDisposable
{
    internal const string CatalogName = "catalog";

    private readonly ClusterOptions _options;
    private readonly CatalogReplica _catalog;
    private readonly ShardSet _shards;
    private readonly CatalogSettings _catalogSettings;
    private readonly Housekeeping _housekeeping;
    private readonly IDisposable? _signals;
    private readonly NodeRegistry _registry;
    private readonly NodeListeners _nodeListeners;
    private readonly NodeLease? _nodeLease;
    private readonly RoomProbe _roomProbe;
    private readonly CatalogNews? _catalogNews;
    private readonly TableKeeper? _tables;
    private readonly ForkedStore? _fork;

    internal Cluster(
        ClusterObject identity,
        ClusterOptions options,
        CatalogReplica catalog,
        CatalogSettings catalogSettings,
        ShardSet shards,
        PartitionWaiters waiters,
        NodeRegistry registry,
        IStore store,
        RecordCache cache,
        Node self,
        ReplicaOptions replicaOptions)
    {
        _options = options;
        _catalog = catalog;
        _catalogSettings = catalogSettings;
        _shards = shards;
        _fork = store as ForkedStore;
        var ofOtherStore = (store as TwoStores)?.Data.Failure ?? _fork?.WatchAsync(options.TimeProvider);
        Completion = Task.WhenAny(catalog.Completion, shards.Completion, ofOtherStore ?? catalog.Completion).Unwrap();
        History = new ClusterHistory(this, identity, store, options);
        shards.ForEach(shard => shard.Observer!.Holds = History.Holds);
        (ClusterId, IsCopy) = (identity.ClusterId, identity.CopyOf.Length > 0);
        InternalTopics = new InternalTopics(identity.ShardCount);
        Waiters = waiters;
        Cache = cache;
        StateBudget = replicaOptions.StateBudget;
        Self = self;
        Peers = replicaOptions.Peers;
        _registry = registry;
        _nodeListeners = new NodeListeners(self.Id, options.FurtherListeners);
        ProducerIds = new ProducerIdSource(catalog, options.ProducerIdBlockSize);
        Work = new WorkBudget(options.WorkBytes, options.TimeProvider);
        Schemas = new SchemaRegistry(this, store, options, replicaOptions);
        DataStore = store is TwoStores two ? new DataStoreKeeper(this, two, options) : null;
        _housekeeping = new Housekeeping(this, options);
        Transactions = new TransactionCoordinator(
            shards,
            ProducerIds.NextAsync,
            new TransactionCoordinatorOptions
            {
                IsShared = store.Limits.IsShared,
                IsLeaderOf = shard => Nodes.HousekeeperOf(shard).Id == self.Id,
                FirstShards = identity.ShardCount,
                LearnShardsAsync = CatchUpCatalogAsync,
                StoreTimeout = options.StoreTimeout,
                TimeProvider = options.TimeProvider,
                OnNotice = options.OnNotice,
            });
        Shares = ShareCoordinator.Of(this, options, store.Limits.IsShared);
        MaxCatalogAge = store.Limits.MaxCatalogAge;
        NodeLeaseTime = ClusterOpener.LeaseOf(options, store);
        _catalogNews = store.Limits.IsShared
            ? new CatalogNews(() => catalog.Age, RefreshCatalogAsync, options.StoreTimeout)
            : null;
        _nodeLease = store.Limits.IsShared ? new NodeLease(this, registry, options) : null;
        if (Peers is not null && _nodeLease is not null)
        {
            new NodeLinks(this, Peers, _nodeLease, options.StoreTimeout).Start();
        }

        _roomProbe = new RoomProbe(((store as TwoStores)?.First ?? store).Blobs, ClusterShard.LogName(0), replicaOptions);
        _signals = (store as ILogSignal)?.Subscribe(OnAppended, () => Peers?.Linked.Count ?? 0);
        _tables = options.Lake is null ? null : new TableKeeper(this, options);
    }

    /// <summary>The cluster's id, as clients see it.</summary>
    public string ClusterId { get; }

    /// <summary>Whether a restore or a fork has made the cluster.</summary>
    internal bool IsCopy { get; }

    /// <summary>Kafka's internal topics, which are not in the catalog.</summary>
    public InternalTopics InternalTopics { get; }

    /// <summary>The node of this broker.</summary>
    public Node Self { get; }

    /// <summary>The links to other brokers; null if this broker has none, as on a directory.</summary>
    public Peers? Peers { get; }

    /// <summary>The live nodes, this broker's among them, and the leaders that clients are told.</summary>
    public LiveNodes Nodes
    {
        get
        {
            LearnNodes();
            return _registry.Live();
        }
    }

    /// <summary>
    /// The live nodes with the addresses of their listeners of this name. A node without such a listener keeps its
    /// first address.
    /// </summary>
    public LiveNodes NodesBehind(string listener) => _nodeListeners.AddressesOf(listener, Nodes, Catalog);

    /// <inheritdoc cref="NodeLease.Renewals"/>
    internal int LeaseRenewals => _nodeLease?.Renewals ?? 0;

    /// <summary>
    /// Time for which a node counts as live after its last sign of life (<see cref="ClusterOptions.NodeLease"/>).
    /// </summary>
    public TimeSpan NodeLeaseTime { get; }

    /// <summary>
    /// The greatest age of the topic configurations that records are checked by
    /// (<see cref="StoreLimits.MaxCatalogAge"/>).
    /// </summary>
    public TimeSpan MaxCatalogAge { get; }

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

    /// <summary>Erases deleted records on an operator's request.</summary>
    public Erasures Erasures => _housekeeping.Erasures;

    /// <summary>The newest committed state of the catalog whose shards this broker has opened.</summary>
    public CatalogState Catalog => _shards.Catalog!;

    /// <summary>The memory of all logs' states, and its limit.</summary>
    public StateBudget StateBudget { get; }

    /// <inheritdoc cref="ClusterOptions.Disk"/>
    public DiskRoom? Disk => _options.Disk;

    /// <summary>Keeps the first store small; null for a cluster without a data store.</summary>
    public DataStoreKeeper? DataStore { get; }

    /// <summary>The record cache, which all shards share.</summary>
    public RecordCache Cache { get; }

    /// <summary>
    /// Status of each log's replica: how far it has read, and its measures. The catalog's comes first.
    /// </summary>
    public IEnumerable<LogStatus> Logs =>
    [
        _catalog.Status,
        .. Shards.Select(static shard => shard.Replica.Status),
        .. Schemas.Log is { } schemas ? [schemas.Replica.Status] : Array.Empty<LogStatus>(),
    ];

    /// <summary>All shards, by number. The list never changes, but a later call may have added shards too.</summary>
    public IReadOnlyList<ClusterShard> Shards => _shards.All;

    /// <summary>The shards that this node leads.</summary>
    public IReadOnlyList<ClusterShard> LedShards
    {
        get
        {
            var nodes = Nodes;
            return Array.FindAll(_shards.All, shard => nodes.HousekeeperOf(shard.Index).Id == Self.Id);
        }
    }

    /// <summary>Time after which an idle producer is forgotten, in milliseconds.</summary>
    public long ProducerIdExpirationMs => _options.ProducerIdExpirationMs;

    /// <summary>Faults when a log has failed for good, so that the broker must end.</summary>
    public Task Completion { get; }

    /// <summary>The newest known state of the catalog's log, with its entry.</summary>
    internal Published<CatalogState> CatalogLog => _catalog.Current;

    /// <summary>Marks the catalog's log; null for a store without marks.</summary>
    internal LogGuard? CatalogGuard { get; init; }

    /// <summary>Opens all logs, and registers this broker's node. Creates the cluster if the store is empty.</summary>
    /// <exception cref="StoreRefusedException">
    /// The store cannot be used. The message says why, and what to do.
    /// </exception>
    /// <exception cref="StoreUnavailableException">
    /// The store has not answered for as long as <see cref="ClusterOptions.Patience"/> allows.
    /// </exception>
    public static Task<Cluster> OpenAsync(IStore store, ClusterOptions options, CancellationToken cancellationToken) =>
        ClusterOpener.OpenAsync(store, options, cancellationToken);

    /// <summary>The shard of a partition.</summary>
    public ClusterShard ShardOf(Topic topic, int partition) => _shards.All[Tansu.Domain.Catalog.shardOf(_catalogSettings, topic, partition)];

    /// <summary>The shard of a group or a transactional id: one of those that the cluster was created with.</summary>
    public ClusterShard ShardOf(string key) => _shards.All[Placement.shardOfKey(_catalogSettings.ShardCount, key)];

    /// <summary>
    /// Submits a command to the catalog, as <see cref="Replica{TState,TCommand,TEvent,TReply}.SubmitAsync"/> does.
    /// After a change that keeps more, all shards refuse earlier plans to destroy when this returns.
    /// </summary>
    public async Task<CatalogReply> SubmitAsync(CatalogCommand command, TimeSpan timeout)
    {
        var reply = await _catalog.SubmitAsync(command, Payload.None, timeout);
        await _shards.KeepUpAsync(timeout);
        await (Protection.awaitsShards(command) ? this.SpreadEpochAsync(Shards, timeout) : Task.CompletedTask);
        return reply;
    }

    /// <summary>
    /// Reads other brokers' entries in the catalog. Call it once before telling a client that a topic does not exist.
    /// </summary>
    public Task CatchUpCatalogAsync(TimeSpan timeout) => RefreshCatalogAsync(TimeSpan.Zero, timeout);

    /// <summary>Catches up with a log, and returns it as it is stored; null if no log has this name.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public async Task<StoredLog?> FindLogAsync(string name, TimeSpan timeout)
    {
        if (name == CatalogName)
        {
            await _catalog.CatchUpAsync(timeout);
            return _catalog.Stored;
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

    /// <summary>Reads other brokers' entries in every log.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public async Task CatchUpAsync(TimeSpan timeout)
    {
        await CatchUpCatalogAsync(timeout);
        await Task.WhenAll(_shards.Select(shard => shard.CatchUpAsync(timeout)));
    }

    /// <summary>
    /// Finds out why the store takes no writes; null if it does. If the last write has failed, this writes an object
    /// and deletes it.
    /// </summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public Task<StoreUnavailableException?> FindWriteFailureAsync(TimeSpan timeout) => _roomProbe.AskAsync(timeout);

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
        var shards = TopicRemoval.ShardsOf(_catalogSettings, removed).Select(index => _shards[index]);
        await TopicRemoval.FinishAsync(_catalog, shards, removed, timeout);
        return reply.replies;
    }

    /// <summary>
    /// Tells other nodes that this one leaves, also those that start later, so that they send no clients here. The
    /// broker still serves requests. <see cref="StopAsync"/> does this too, but later, and only if others are live.
    /// </summary>
    public Task LeaveAsync(TimeSpan timeout) =>
        _nodeLease?.LeaveAsync(timeout, evenIfAlone: true) ?? Task.CompletedTask;

    /// <summary>Tells other nodes that this one leaves, finishes running commands, and stops.</summary>
    /// <param name="grace">
    /// Commands that take longer fail with <see cref="TimeoutException"/>. With zero, other nodes are not told, as if
    /// the broker were killed.
    /// </param>
    public async Task StopAsync(TimeSpan grace)
    {
        _signals?.Dispose();
        await (_tables?.StopAsync() ?? Task.CompletedTask);
        await _shards.StopAsync();
        await (DataStore?.DisposeAsync() ?? default);
        await _housekeeping.StopAsync();
        Transactions.Stop();
        foreach (var shard in Shards)
        {
            shard.Groups.Stop();
        }

        await Task.WhenAll(
            [StopCatalogAsync(grace), Schemas.StopAsync(grace), .. Shards.Select(shard => shard.Replica.StopAsync(grace))]);
        await (grace > TimeSpan.Zero ? Peers?.StopAsync(grace / 4) ?? Task.CompletedTask : Task.CompletedTask);
        Peers?.Dispose();
        if (grace > TimeSpan.Zero)
        {
            // A store behind a network may not answer, and must not delay the stop for long.
            await MarkLogsAsync().WaitAsync(
                _nodeLease is null ? Timeout.InfiniteTimeSpan : grace / 2, _options.TimeProvider).Settled();
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await StopAsync(TimeSpan.Zero);
        await (_tables?.DisposeAsync() ?? default);
        await _housekeeping.DisposeAsync();
        if (_nodeLease is not null)
        {
            await _nodeLease.DisposeAsync();
        }

        CatalogGuard?.Dispose();
        foreach (var shard in Shards)
        {
            shard.Guard?.Dispose();
            await shard.Replica.DisposeAsync();
            await shard.Groups.DisposeAsync();
        }

        await Transactions.DisposeAsync();
        await Schemas.DisposeAsync();
        await _catalog.DisposeAsync();
        _shards.Dispose();
        await (_fork?.CloseParentAsync() ?? default);
    }

    /// <inheritdoc cref="ShardSet.ForEach"/>
    internal void ForEachShard(Action<ClusterShard> onOpened) => _shards.ForEach(onOpened);

    /// <summary>Moves the marks of all logs to their ends, as far as the store allows now.</summary>
    internal Task MarkLogsAsync() =>
        Task.WhenAll(Shards.Select(static shard => shard.Guard).Append(CatalogGuard).Append(Schemas.Log?.Guard).Select(
            static guard => guard?.MarkAsync() ?? Task.CompletedTask));

    /// <summary>Saves checkpoints for quiet logs that were trimmed before the cluster had a history.</summary>
    internal async Task KeepHistoryAsync(CancellationToken cancellationToken)
    {
        await _catalog.KeepHistoryAsync(cancellationToken);
        await (Schemas.Log?.Replica.KeepHistoryAsync(cancellationToken) ?? Task.CompletedTask);
        foreach (var shard in LedShards)
        {
            await shard.Replica.KeepHistoryAsync(cancellationToken);
        }
    }

    /// <summary>Runs one pass of the housekeeping, which otherwise runs in the background.</summary>
    internal Task HousekeepAsync() => _housekeeping.DoAsync();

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

    /// <summary>Updates the nodes from the newest known catalog.</summary>
    internal void LearnNodes()
    {
        var known = _catalog.Current;
        _registry.Learn(known.State.Nodes, known.TimeMs);
    }

    /// <summary>
    /// Reads the catalog for other nodes, and renews this node's lease if that is due. Otherwise this happens at
    /// intervals.
    /// </summary>
    internal Task LookAtNodesAsync() => _nodeLease?.LookAsync() ?? Task.CompletedTask;

    /// <summary>Reads the catalog soon, and renews this node's lease if it was cut.</summary>
    internal void WakeNodeLease() => _nodeLease?.Wake();

    /// <summary>Takes over the brokers that this one is linked with now.</summary>
    internal void LearnLinks(IEnumerable<(int NodeId, string? Rack)> brokers) => _registry.LearnLinks(brokers);

    /// <summary>Reads a log's new entry soon, because the store signals an append.</summary>
    private void OnAppended(string logName)
    {
        if (logName == CatalogName)
        {
            _nodeLease?.Wake();
        }

        foreach (var shard in Shards)
        {
            if (ClusterShard.LogName(shard.Index) == logName)
            {
                shard.Replica.Poke();
            }
        }
    }

    /// <summary>Drops the topics that are still being removed from all shards: their spreads are not known.</summary>
    internal Task FinishRemovalsAsync(TimeSpan timeout) =>
        TopicRemoval.FinishAsync(_catalog, _shards, Catalog.TopicsBeingRemoved.Values, timeout);

    private async Task RefreshCatalogAsync(TimeSpan maxAge, TimeSpan timeout)
    {
        await _catalog.RefreshAsync(maxAge, timeout);
        await _shards.KeepUpAsync(timeout);
    }

    private async Task StopCatalogAsync(TimeSpan grace)
    {
        if (_nodeLease is not null)
        {
            // Half of the time is for leaving, the other half for running commands.
            await (grace > TimeSpan.Zero
                ? _nodeLease.LeaveAsync(grace / 2, evenIfAlone: false)
                : _nodeLease.StopAsync());
        }

        await _catalog.StopAsync(grace / 2);
    }
}
