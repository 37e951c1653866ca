using Microsoft.FSharp.Core;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Compaction;
using Tansu.Engine.Groups;
using Tansu.Engine.Lake;
using Tansu.Engine.Nodes;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;
using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>Opens a cluster: a replica and its services for each log. Then registers this broker's node.</summary>
internal static class ClusterOpener
{
    /// <summary>Opens the cluster of a store. <see cref="Cluster.OpenAsync"/> documents the exceptions.</summary>
    public static async Task<Cluster> OpenAsync(IStore store, ClusterOptions options, CancellationToken cancellationToken)
    {
        await options.Patience.DoAsync(
            () => ClusterGuard.RestoreAsync(store, options.OnNotice, cancellationToken), cancellationToken);
        var identity = await ClusterIdentity.GetOrCreateAsync(store, options, cancellationToken);
        store = await options.Patience.RunAsync(
            () => ForkedStore.JoinAsync(store, identity, options.OpenParent, options.TimeProvider, cancellationToken),
            cancellationToken);
        var comparing = options.Patience.DoAsync(() => ClusterGuard.CompareAsync(
            store, options.OnNotice, isReadOnly: false, cancellationToken), cancellationToken);

        // Only PostgreSQL has no checksum for the number of shards. Other stores save the round trip.
        await (store.Limits.IsReadingFree ? comparing : Task.CompletedTask);
        var guard = LogGuard.Begin(store, Cluster.CatalogName, options, cancellationToken);
        var settings = new CatalogSettings(identity.ShardCount, options.MaxPartitionsPerTopic);
        CatalogReplica? known = null;
        var (isCopy, leaderEpoch) = (identity.CopyOf.Length > 0, 0);
        var replicaOptions = options.Tuning.Replicas(new ReplicaOptions
        {
            CommitInterval = options.CommitInterval ?? store.Limits.DefaultCommitInterval,
            InlinePayloadBytes = Math.Min(store.Limits.InlinePayloadBytes, options.MaxEntryBytes),
            DataObjectBytes = Math.Min(store.Limits.DataObjectBytes, options.MaxEntryBytes),
            MaxHeadBytes = options.MaxHeadBytes,
            MaxBatchesPerEntry = options.MaxBatchesPerEntry,
            StateBudget = new StateBudget(options.StateBytes, options.TimeProvider, options.OnNotice),
            Room = new StoreRoom { Disk = options.Disk },
            IsShared = store.Limits.IsShared,
            Peers = options.Links is { } links
                ? new Peers(links, RandomGuid.Next(), CommandWire.Fingerprint, options.TimeProvider, options.OnNotice)
                : null,
            SnapshotEveryEntries = store.Limits.SnapshotEveryEntries,
            History = store.Limits.Forgets
                ? null
                : (ClusterHistory.ObjectsOf(store),
                    () => known is null ? null : ClusterHistory.LengthOf(known.Current.State, store, options)),
            CatchUpSettingsAsync = () => known?.CatchUpAsync(options.StoreTimeout) ?? Task.CompletedTask,
            TimeProvider = options.TimeProvider,
            Patience = options.Patience,
            OnNotice = options.OnNotice,
            OnTrouble = options.OnTrouble,
            // All shards may decode a snapshot at the same time.
            OnSnapshot = bytes => options.OnSnapshot?.Invoke(bytes * identity.ShardCount),
        });
        var waiters = new PartitionWaiters();
        var cache = new RecordCache(options.CacheBytes) { Ahead = new(options.ReadAheadBytes, options.TimeProvider) };
        var mergeMemory = new MergeMemory(options.CompactionMemoryBytes * 2);
        var isReadingDear = store is TwoStores || !store.Limits.IsReadingFree;
        var zone = replicaOptions.Peers is { } peers && options.Rack is not null && isReadingDear
            ? new ZoneReads(peers, cache, store.Blobs, options.TimeProvider)
            : null;
        var shards = new ShardSet(settings, options, (index, count, token) => OpenShardAsync(
            store,
            index,
            count,
            (isCopy, leaderEpoch),
            options with { ShardCount = identity.ShardCount, NewClusterLevel = ClusterIdentity.FirstLevel(identity, index) },
            replicaOptions,
            cache,
            zone,
            mergeMemory,
            waiters,
            store.Limits.Forgets ? static _ => KeepsNothing : topicId => CleanupOf(topicId, known?.Current.State, options),
            topicId => NameOf(topicId, known?.Current.State),
            token))
        {
            HasDataStore = store is TwoStores,
        };
        var cuts = new LeaseCuts(shards);
        var catalog = CatalogReplica.OpenAsync(
            await OpenLogAsync(store, Cluster.CatalogName, options, cancellationToken),
            store.PayloadBlobs,
            options.Tuning.Catalog(new CatalogDecider(settings, identity.FormatLevel)),
            new CatalogCodec(settings),
            cuts,
            replicaOptions,
            cancellationToken).AsTask();
        var data = (store as TwoStores)?.Data;
        if (data is not null)
        {
            await DataStoreAttachment.ConnectAsync(data, identity, (await catalog).Current.State, options, cancellationToken);
        }

        if (isCopy)
        {
            var copied = (await catalog).Current;
            leaderEpoch = copied.EntryNumber > 0
                ? RememberedIds.leaderEpoch(copied.State.EpochStarts)
                : throw UnusedCopy.Unfinished(store);
        }

        await shards.StartAsync(catalog, cancellationToken);
        var opened = await catalog;
        if (await UnusedCopy.IsUnfinishedAsync(store, identity, opened.Current, options.Patience, cancellationToken))
        {
            // Look again: another broker may have registered and written meanwhile.
            await opened.CatchUpAsync(options.StoreTimeout);
            if (opened.Current.State.Nodes.IsEmpty)
            {
                throw UnusedCopy.Unfinished(store);
            }
        }

        known = opened;
        if (options.ShardCount != identity.ShardCount && options.ShardCount != shards.Count)
        {
            options.OnNotice?.Invoke($"the cluster has {shards.Count} shard(s): --shards {options.ShardCount} is ignored");
        }

        await comparing;
        var signOfUse = LogGuard.FindEntries(shards.Any(static shard => shard.Current.EntryNumber > 0));
        await (guard?.ProveAtStartAsync(opened, () => Task.FromResult(signOfUse), catchUpAsync: null, cancellationToken)
            ?? Task.CompletedTask);
        var registry = new NodeRegistry(
            options.AdvertisedHost,
            options.AdvertisedPort,
            LeaseOf(options, store),
            isOnlyBroker: !store.Limits.IsShared,
            identity.ShardCount,
            options.TimeProvider,
            store.Limits.IsReadingFree)
        {
            Rack = options.Rack,
        };
        shards.ForEach(shard => registry.ShardCount = shard.Index + 1);
        registry.Learn(opened.Current.State.Nodes, opened.Current.TimeMs);
        var self = await RegisterFirstAsync(opened, registry, options, store.Description);
        registry.Learn(opened.Current.State.Nodes, opened.Current.TimeMs);
        await (data is null ? Task.CompletedTask : DataStoreAttachment.AttachAsync(data, opened, self, options));
        await (guard?.MarkIfNewAsync() ?? Task.CompletedTask).WaitAsync(cancellationToken);
        if (!registry.HasLiveOthers)
        {
            await ReadAddedAsync(shards, options.StoreTimeout).WaitAsync(cancellationToken);
        }

        var cluster = new Cluster(
            identity, options, opened, settings, shards, waiters, registry, store, cache, self, replicaOptions)
        {
            CatalogGuard = guard,
        };
        cuts.OnCut = cluster.WakeNodeLease;
        cluster.Peers?.Start(self.Id, options.Rack);
        return cluster;
    }

    /// <summary>Time for which a node is live after a sign of life.</summary>
    public static TimeSpan LeaseOf(ClusterOptions options, IStore store) => options.NodeLease ?? store.Limits.DefaultNodeLease;

    private static Task<IEventLog> OpenLogAsync(IStore store, string name, ClusterOptions options, CancellationToken cancellationToken) =>
        options.Patience.RunAsync(() => store.OpenLogAsync(name, cancellationToken).AsTask(), cancellationToken);

    /// <summary>
    /// Registers this node with its listeners and its lake, which is the first write. A store that can be read but not
    /// written (full, read-only) is found here.
    /// </summary>
    private static async Task<Node> RegisterFirstAsync(CatalogReplica catalog, NodeRegistry registry, ClusterOptions options, string store)
    {
        var limit = options.Patience.Limit > options.StoreTimeout ? options.Patience.Limit : options.StoreTimeout;
        try
        {
            Task<CatalogReply> SubmitAsync(CatalogCommand command, TimeSpan timeout) => catalog.SubmitAsync(command, Payload.None, timeout);
            var self = await NodeLease.RegisterAsync(SubmitAsync, registry, options with { StoreTimeout = limit });
            if (NodeListeners.Change(catalog.Current.State, self.Id, options.FurtherListeners) is { } change)
            {
                await SubmitAsync(change, limit);
            }

            var lake = TableKeeper.Announcement(self.Id, options);
            if (LakeRules.decide(catalog.Current.State, lake).Length > 0)
            {
                await SubmitAsync(CatalogCommand.NewAlterLake(lake), limit);
            }

            return self;
        }
        catch (TimeoutException late)
        {
            throw new StoreUnavailableException(
                $"{store} can be read but took no write for {limit.TotalSeconds:F0} s: the notices before this say why; put that right and start again.",
                late);
        }
    }

    private static string? NameOf(TopicId topicId, CatalogState? catalog) =>
        (catalog?.TopicsById.GetValueOrDefault(topicId)
            ?? catalog?.TopicsBeingRemoved.GetValueOrDefault(topicId))?.Name;

    /// <summary>
    /// Retention and compaction settings of a topic; none for a topic that the catalog does not have.
    /// </summary>
    private static FSharpValueOption<Cleanup> CleanupOf(TopicId topicId, CatalogState? catalog, ClusterOptions options) =>
        catalog is not null && catalog.TopicsById.TryGetValue(topicId, out var topic)
            ? FSharpValueOption<Cleanup>.NewValueSome(LakeRules.cleanupOf(
                catalog, options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds(), topic, Domain.Catalog.configsOf(catalog, topic)))
            : FSharpValueOption<Cleanup>.ValueNone;

    /// <summary>
    /// Settings for a store that forgets its records: keep nothing, or the state would grow with records that nobody
    /// can read.
    /// </summary>
    private static readonly FSharpValueOption<Cleanup> KeepsNothing = FSharpValueOption<Cleanup>.NewValueSome(new Cleanup(
        deletes: true,
        compacts: false,
        retentionMs: -1,
        retentionBytes: 0,
        segmentMs: 0,
        deleteRetentionMs: 0,
        minCompactionLagMs: 0,
        maxCompactionLagMs: long.MaxValue,
        minCleanableDirtyRatio: 1,
        keptFrom: default));

    /// <summary>
    /// Time for which another broker's claim to compact a shard counts. Frequent passes need a short one, or they would
    /// wait long after that broker has died.
    /// </summary>
    private static TimeSpan ClaimLease(TimeSpan compactionInterval)
    {
        var (least, most) = (TimeSpan.FromSeconds(5), TimeSpan.FromMinutes(2));
        return compactionInterval < least ? least : compactionInterval > most ? most : compactionInterval;
    }

    private static async Task<ClusterShard> OpenShardAsync(
        IStore store,
        int index,
        int shardCount,
        (bool IsCopy, int LeaderEpoch) origin,
        ClusterOptions options,
        ReplicaOptions replicaOptions,
        RecordCache cache,
        ZoneReads? zone,
        MergeMemory mergeMemory,
        PartitionWaiters waiters,
        Func<TopicId, FSharpValueOption<Cleanup>> cleanup,
        Func<TopicId, string?> nameOf,
        CancellationToken cancellationToken)
    {
        var log = await OpenLogAsync(store, ClusterShard.LogName(index), options, cancellationToken);
        var reader = new RecordsReader(index, log, store.Blobs, cache, Math.Min(store.Limits.ReadAheadBytes, options.MaxEntryBytes))
        {
            Zone = zone,
            LeaderEpoch = origin.LeaderEpoch,
        };
        zone?.AddLog(index, log);
        var observer = new ShardObserver(reader, waiters);
        var replica = await OpenReplicaAsync(
            store, log, index, options, replicaOptions with { WriterPlace = index }, observer, cancellationToken);
        observer.Groups = new GroupCoordinator(replica, new GroupCoordinatorOptions
        {
            InitialRebalanceDelay = options.GroupInitialRebalanceDelay,
            IsCopy = origin.IsCopy,
            IsShared = store.Limits.IsShared,
            StoreTimeout = options.StoreTimeout,
            TimeProvider = options.TimeProvider,
            OnNotice = options.OnNotice,
        });
        observer.Compactor = new Compactor(replica, reader, log, store.Blobs, cleanup, options.Tuning.Compactor(new CompactorOptions
        {
            MemoryBytes = options.CompactionMemoryBytes,
            MergeMemory = mergeMemory,
            Disk = options.Disk,

            // Records that stayed in the first of two stores would count against its backlog.
            NoGainWithin = store is TwoStores ? TimeSpan.Zero : options.PassInterval,
            BusyAfter = Housekeeping.BusyAfter / shardCount,
            Grace = options.GarbageGrace,
            History = () => replicaOptions.History?.Length() ?? TimeSpan.Zero,
            CatchUpSettingsAsync = replicaOptions.CatchUpSettingsAsync,
            ListHoldsAsync = (mayBeKnown, token) => observer.Holds!.ListAsync(mayBeKnown, token),
            ProveLogAsync = token => observer.Guard?.ProveAsync(token) ?? Task.CompletedTask,
            ErasePeriod = options.ErasePeriod,
            ClaimLease = ClaimLease(options.PassInterval),
            UrgentClaimLease = store.Limits.IsShared ? ClaimLease(TimeSpan.Zero) : TimeSpan.Zero,
            IsUrgent = () => replicaOptions.StateBudget.IsIndexLarge,
            MostRest = Housekeeping.LeastPause(options) / shardCount,
            StoreTimeout = options.StoreTimeout,
            TimeProvider = options.TimeProvider,
            OnNotice = options.OnNotice,
        }));
        var deletionBytes = Math.Min(16 * 1024 * 1024, options.StateBytes / 16) / options.ShardCount;
        observer.Deletions = new GroupDeletions(() => replica.Current, nameOf, deletionBytes);
        return new ClusterShard(index, replica, reader, observer.Groups, observer.Compactor)
        {
            GroupRecords = new GroupRecords(observer.Deletions, index, options.ShardCount),
            Observer = observer,
        };
    }

    /// <summary>
    /// Opens a shard's replica, and compares the log with its mark. An added shard has no groups or transactional ids,
    /// so a broker of a shared store reads it only at its first use.
    /// </summary>
    private static async Task<ShardReplica> OpenReplicaAsync(
        IStore store,
        IEventLog log,
        int index,
        ClusterOptions options,
        ReplicaOptions replicaOptions,
        ShardObserver observer,
        CancellationToken cancellationToken)
    {
        var settings = new ShardSettings(options.ProducerIdExpirationMs, options.Groups, options.Transactions);
        var decider = options.Tuning.Rules(new ShardDecider(settings, options.NewClusterLevel));
        var watcher = options.Tuning.Observer(index, observer);
        ShardReplica replica = null!;
        if (store.Limits.IsShared && index >= options.ShardCount)
        {
            return replica = ShardReplica.OpenUnread(
                log, store.PayloadBlobs, decider, new ShardCodec(), watcher, replicaOptions, CheckLateAsync);
        }

        var guard = LogGuard.Begin(store, log.Name, options, cancellationToken);
        replica = await ShardReplica.OpenAsync(
            log, store.PayloadBlobs, decider, new ShardCodec(), watcher, replicaOptions, cancellationToken);
        try
        {
            await ProveAsync(guard, catchUpAsync: null, cancellationToken);
            await (guard?.MarkIfNewAsync() ?? Task.CompletedTask).WaitAsync(cancellationToken);
            return replica;
        }
        catch
        {
            // A running broker tries again to open an added shard.
            await replica.DisposeAsync();
            throw;
        }

        async Task CheckLateAsync(Func<Task> catchUpAsync, CancellationToken token)
        {
            await ProveAsync(LogGuard.Begin(store, log.Name, options, token), catchUpAsync, token);
            observer.Compactor!.OnLogRead();

            // Marking may need the replica's loop, in which this check runs.
            _ = observer.Guard?.MarkIfNewAsync();
        }

        async Task ProveAsync(LogGuard? begun, Func<Task>? catchUpAsync, CancellationToken token)
        {
            await (begun?.ProveAtStartAsync(
                replica, () => LogGuard.FindObjectAsync(store.Blobs, log.Name, token), catchUpAsync, token)
                ?? Task.CompletedTask);
            observer.Guard = begun;
        }
    }

    /// <summary>Reads the added shards for a lone node, which leads them all and reports their metrics.</summary>
    private static async Task ReadAddedAsync(ShardSet shards, TimeSpan timeout)
    {
        try
        {
            await Task.WhenAll(shards.Where(static shard => !shard.IsRead).Select(shard => shard.CatchUpAsync(timeout)));
        }
        catch (TimeoutException)
        {
            // The replicas go on reading, and report their trouble.
        }
    }
}
