using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Guards;
using Tansu.Engine.Lake;
using Tansu.Engine.Nodes;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Engine.Rollbacks;
using Tansu.Engine.Standby;
using Tansu.Engine.Transactions;
using Tansu.Log;

namespace Tansu.Engine;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;

/// <summary>The open logs of a cluster, in which this broker's node is registered.</summary>
internal sealed record OpenedLogs(
    ClusterObject Identity,
    IStore Store,
    ForkParent? Parent,
    ReplicaOptions ReplicaOptions,
    CatalogLog Catalog,
    LeaseCuts Cuts,
    ShardSet Shards,
    ShardOpener ShardOpener,
    ClusterNodes Nodes,
    ProducerIdSource ProducerIds,
    RollbackRecovery? Recovery)
{
    /// <summary>Counts the first minutes of a backup, a restore or a fork; null for any other cluster.</summary>
    public NewCopy? NewCopy { get; init; }
}

/// <summary>Opens and checks the logs of a cluster. Then registers this broker's node.</summary>
internal static class ClusterOpener
{
    /// <summary>Opens the cluster of a store. <see cref="Cluster.OpenAsync"/> documents the exceptions.</summary>
    public static async Task<OpenedLogs> OpenAsync(
        IStore store, ClusterOptions options, CancellationToken cancellationToken)
    {
        var logNames = Enumerable.Range(0, options.ShardCount).Select(ClusterShard.LogName);
        var wasEmpty = await store.ProveEmptyAsync(logNames.Append(StoredLog.CatalogName), cancellationToken);
        if (!wasEmpty)
        {
            await options.Patience.DoAsync(
                () => ClusterGuard.RestoreAsync(store, options.OnNotice, cancellationToken), cancellationToken);
        }

        var identity = await ClusterIdentity.GetOrCreateAsync(
            store, options.ClusterId, options.ShardCount, options.NewClusterLevel, options, cancellationToken);
        var parent = await options.Patience.RunAsync(
            () => ForkParent.OpenAsync(store, identity, options.OpenParent, options.TimeProvider, cancellationToken),
            cancellationToken);
        store = parent?.Join(store) ?? store;
        var comparing = options.Patience.DoAsync(() => ClusterGuard.CompareAsync(
            store, options.OnNotice, options.IsReadOnly, cancellationToken), cancellationToken);

        // Only PostgreSQL has no checksum for the number of shards. Other stores save the round trip.
        await (store.Limits.IsReadingFree ? comparing : Task.CompletedTask);
        var guard = LogGuard.Begin(store, StoredLog.CatalogName, options, cancellationToken);
        var settings = new CatalogSettings(identity.ShardCount, options.MaxPartitionsPerTopic);
        CatalogReplica? known = null;
        var history = options.HistoryIn(store);
        var maxBytes = (store.Limits.DataObjectBytes > 0 ? options.MaxPutBytes : null) ?? options.MaxEntryBytes;
        var budget = new StateBudget(options.StateBytes, options.TimeProvider, options.OnNotice);
        if (options.Disk?.InMemory is { } volume)
        {
            volume.StateBytes = () => budget.Size.TotalBytes;
            budget.RoomBesideStore = () => volume.RoomForState;
        }

        var replicaOptions = options.Tuning.Replicas(new ReplicaOptions
        {
            CommitInterval = options.CommitInterval ?? store.Limits.DefaultCommitInterval,
            InlinePayloadBytes = Math.Min(store.Limits.InlinePayloadBytes, maxBytes),
            DataObjectBytes = Math.Min(store.Limits.DataObjectBytes, maxBytes),
            EntryBacklog = store.Limits.EntryBacklog,
            Speed = () => store.Speed,
            ShardCount = () => identity.ShardCount + (known?.Current.State.AddedShards ?? 0),
            MaxHeadBytes = options.MaxHeadBytes,
            MaxBatchesPerEntry = options.MaxBatchesPerEntry,
            StateBudget = budget,
            Room = new StoreRoom { Disk = options.Disk },
            IsShared = store.Limits.IsShared,
            ReadsStandby = options.IsReadOnly,
            IsReadOnly = options.IsReadOnly,
            Disruptions = options.Disruptions,
            OnUnlinkedEntry = options.Regions is null ? null : options.Regions.NoteUnlinkedEntry,
            Peers = options.Links is { } links
                ? new Peers(links, RandomGuid.Next(), CommandWire.Dialects, options.TimeProvider, options.OnNotice)
                : null,
            SnapshotEveryEntries = store.Limits.SnapshotEveryEntries,
            SnapshotMinEntryBytes = store.Limits.SnapshotMinEntryBytes,
            History = store.Limits.Forgets
                ? null
                : (store.FirstBlobs, () => known is null ? null : history.LengthOf(known.Current.State)),
            CatchUpSettingsAsync = () => known?.CatchUpAsync(options.StoreTimeout) ?? Task.CompletedTask,
            TimeProvider = options.TimeProvider,
            StoreClock = options.StoreClock,
            Patience = options.Patience,
            OnNotice = options.OnNotice,
            OnTrouble = options.OnTrouble,
            // All shards may decode a snapshot at the same time.
            OnSnapshot = bytes => options.OnSnapshot?.Invoke(bytes * identity.ShardCount),
        });

        if (store.Limits.EntryBacklog is not null)
        {
            replicaOptions = replicaOptions with { SlowWrites = new(replicaOptions.Peers) };
        }

        // The entries of an object store are large, and should still fit into reused memory.
        var regions = store.Limits.DataObjectBytes > 0 ? RecordCache.Regions / 2 : RecordCache.Regions;
        long RetainedLimit() => options.UnmergedBytes - budget.Size.IndexBytes - budget.Size.LastingBytes;
        var cache = new RecordCache(options.CacheBytes, regions)
        {
            RetainedLimit = options is { UnmergedBytes: > 0, IsReadOnly: false } ? RetainedLimit : null,
            Ahead = new(options.ReadAheadBytes, options.TimeProvider),
        };
        var isReadingDear = store.Data is not null || !store.Limits.IsReadingFree;
        var shardOpener = new ShardOpener(store, identity, options, replicaOptions, () => known?.Current.State)
        {
            Cache = cache,
            WasStoreEmpty = wasEmpty,
            Zone = replicaOptions.Peers is { } peers && isReadingDear
                ? new ZoneReads(peers, cache, store.Blobs, options.TimeProvider)
                : null,
        };
        var shards = new ShardSet(settings, options, shardOpener.OpenAsync) { HasDataStore = store.Data is not null };
        var cuts = new LeaseCuts(shards);
        var catalog = CatalogReplica.OpenAsync(
            await options.Patience.RunAsync(
                () => store.OpenLogAsync(StoredLog.CatalogName, cancellationToken).AsTask(), cancellationToken),
            store.PayloadBlobs,
            options.Tuning.Catalog(new CatalogDecider(settings, identity.FormatLevel)),
            new CatalogCodec(settings),
            cuts,
            replicaOptions,
            cancellationToken).AsTask();
        var data = store.Data;
        if (data is not null)
        {
            await DataStoreAttachment.ConnectAsync(data, identity, (await catalog).Current.State, options, cancellationToken);
        }

        if (identity.StoreId != Guid.Empty
            && (await catalog).Current is { EntryNumber: 0 } or { Note: { Role: StoreRole.Following, Cut.IsEmpty: true } })
        {
            throw new StoreRefusedException($"{store.Description} is a standby whose initial copy has not finished.");
        }

        if (identity.CopyOf.Length > 0 && (await catalog).Current.EntryNumber == 0)
        {
            throw UnusedCopy.Unfinished(store);
        }

        // The catalog's role is that of the store, so its refusal comes first.
        var starting = shards.StartAsync(catalog, cancellationToken);
        await starting.Settled();
        var opened = await catalog;
        await starting;
        var retrying = new RetryingStore(store, options.Patience);
        if (await UnusedCopy.IsUnfinishedAsync(retrying, identity, opened.Current, cancellationToken))
        {
            // Look again: another broker may have registered and written meanwhile.
            await opened.CatchUpAsync(options.StoreTimeout);
            if (opened.Current.State.Nodes.IsEmpty)
            {
                throw UnusedCopy.Unfinished(store);
            }
        }

        known = opened;
        var isNewCopy = UnusedCopy.Is(identity, opened.Current.State);
        if (options.ShardCount != identity.ShardCount && options.ShardCount != shards.Count)
        {
            options.OnNotice?.Invoke($"the cluster has {shards.Count} shard(s): --shards {options.ShardCount} is ignored");
        }

        await comparing;
        var signOfUse = LogGuard.FindEntries(shards.Any(static shard => shard.Current.EntryNumber > 0));
        await (guard?.ProveAtStartAsync(opened, () => Task.FromResult(signOfUse), catchUpAsync: null, cancellationToken)
            ?? Task.CompletedTask);
        var watch = NodeWatchModule.start(
            options.AdvertisedHost,
            options.AdvertisedPort,
            options.LeaseIn(store),
            isOnlyBroker: !store.Limits.IsShared,
            store.Limits.IsReadingFree);
        var registry = new NodeRegistry(watch, options.TimeProvider)
        {
            ShardCount = identity.ShardCount,
            Rack = options.Rack,
        };
        shards.ForEach(shard => registry.ShardCount = shard.Index + 1);
        var ids = new ProducerIdSource(
            opened, options.ProducerIdBlockSize, options.ProducerIdExpirationMs, options.TimeProvider);
        var backlogs = new BacklogClock(opened, shards, options);
        NewCopy? newCopy = null;
        if (options.FollowsCalendar && identity.CopyOf.Length > 0)
        {
            var marks = new StoreMarks(store.FirstBlobs, null);
            newCopy = await options.Patience.RunAsync(
                () => NewCopy.OpenAsync(marks, isNewCopy, shardOpener.Clock, options, cancellationToken),
                cancellationToken);
        }

        Node self;
        if (options.IsReadOnly)
        {
            self = opened.Current.Role == StoreRole.Open
                ? throw new ClusterMovedException(StoreRole.Open, "")
                : registry.StandAlone(options.AdvertisedHost, options.AdvertisedPort);
            shards.Local = await shardOpener.OpenLocalAsync(cancellationToken);
        }
        else
        {
            await (options.Regions?.Admission ?? Task.CompletedTask);
            options.Regions?.NotePredecessors(
                opened.Current.State.Nodes.Values.Select(static node => node.LeaseUntilMs),
                shards.Select(static shard => (shard.WriterId, shard.Current.TimeMs))
                    .Append((opened.WriterId, opened.Current.TimeMs)));
            registry.Learn(opened.Current.State.Nodes, opened.Current.TimeMs);
            var isWaking = store.Limits.NeedsVerification && options.BeforeRollback is null && WasShutDown(opened);

            // The last entries of a copy may be those of the tool, so its tables get their whole wait again.
            var downSinceMs = isNewCopy ? 0 : backlogs.LastEntryMs;
            ReportOrigin(opened.Current, isNewCopy, options);
            var registering = RegisterFirstAsync(opened, registry, options, store.Description);

            // Share the registration's entry, whose time hides the downtime from later brokers.
            var skipping = backlogs.StartAsync(downSinceMs, options.StartTimeout);
            if (isWaking)
            {
                // Sharing the registration's entry saves the first idempotent producer a round trip.
                ids.ReserveAtStart(options.StoreTimeout);
            }

            self = await registering.WaitAsync(cancellationToken);
            await skipping.WaitAsync(cancellationToken);
            registry.Learn(opened.Current.State.Nodes, opened.Current.TimeMs);
            await (data is null ? Task.CompletedTask
                : DataStoreAttachment.AttachAsync(data, opened, self, options));
        }

        await MarkAsync(guard, shards, wasEmpty).WaitAsync(cancellationToken);
        if (!registry.HasLiveOthers)
        {
            await ReadAddedAsync(shards, options.StoreTimeout).WaitAsync(cancellationToken);
        }

        var catalogLog = new CatalogLog(opened, guard, shards, options.StoreTimeline) { Backlogs = backlogs };
        shardOpener.CatalogLog = catalogLog;
        shardOpener.OnUnconnectedWrite = registry.LearnUnconnectedWrite;
        RollbackRecovery? recovery = null;
        if (!options.IsReadOnly)
        {
            await catalogLog.NoteTimelineAsync(options.StartTimeout).WaitAsync(cancellationToken);
            if (options.BeforeRollback is { } before)
            {
                recovery = new(before, catalogLog, shards, PastCluster.Of(retrying, identity), options);
                await recovery.ReportAsync(options.StartTimeout, cancellationToken).WaitAsync(cancellationToken);
                shardOpener.HasLostCommits = recovery.HasLoss;
            }
        }

        shardOpener.LeaderEpoch = shards.PinLeaderEpoch();
        shards.ForEach(shard => shard.Reader.LeaderEpoch = shardOpener.LeaderEpoch);
        var nodes = new ClusterNodes(self, registry, catalogLog);
        return new OpenedLogs(
            identity, store, parent, replicaOptions, catalogLog, cuts, shards, shardOpener, nodes, ids, recovery)
        {
            NewCopy = newCopy,
        };
    }

    /// <summary>
    /// Registers this node with its listeners and its lake, which is the first write. A store that can be read but not
    /// written (full, read-only) is found here.
    /// </summary>
    private static async Task<Node> RegisterFirstAsync(CatalogReplica catalog, NodeRegistry registry, ClusterOptions options, string store)
    {
        var limit = options.StartTimeout;
        try
        {
            Task<CatalogReply> SubmitAsync(CatalogCommand command, TimeSpan timeout) => catalog.SubmitAsync(command, Payload.None, timeout);
            var self = ((CatalogReply.NodeIs)await SubmitAsync(registry.Registration, limit)).node;
            if (NodeListeners.Change(catalog.Current.State, self.Id, options.FurtherListeners) is { } change)
            {
                await SubmitAsync(change, limit);
            }

            var lake = TableKeeper.Announcement(self.Id, options.Lake);
            if (LakeRules.decide(catalog.Current.State, lake).Length > 0)
            {
                await SubmitAsync(CatalogCommand.NewAlterLake(lake), limit);
            }

            return self;
        }
        catch (TimeoutException late)
        {
            throw new StoreUnavailableException(
                $"{store} is readable, but no write has succeeded for {limit.TotalSeconds:F0} s. Fix the cause shown "
                + "in the preceding log messages, and restart.",
                late);
        }
    }

    /// <summary>Whether the cluster has had producers with ids, and all its nodes have left.</summary>
    private static bool WasShutDown(CatalogReplica catalog) =>
        catalog.Current.State is { NextProducerId: > 0, Nodes: { IsEmpty: false } nodes }
        && nodes.Values.All(static node => node.LeaseUntilMs == Lease.Ended);

    /// <summary>Marks a new catalog. In a store that was empty, also waits for the marks of the shards.</summary>
    private static Task MarkAsync(LogGuard? catalog, ShardSet shards, bool wasEmpty)
    {
        if (catalog is null || !wasEmpty)
        {
            return catalog?.MarkIfNewAsync() ?? Task.CompletedTask;
        }

        var ofShards = shards.All.Select(static shard => shard.Guard?.MarkIfNewAsync() ?? Task.CompletedTask);
        return Task.WhenAll(ofShards.Append(catalog.MarkFirstEntryAsync()));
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

    /// <summary>Reports the restore, fork or promotion that the tool has recorded while no broker ran.</summary>
    private static void ReportOrigin(Published<CatalogState> catalog, bool isNewCopy, ClusterOptions options)
    {
        // A promotion is the log's last entry until the first broker registers.
        if (catalog.State.Trail.TryFind(AuditArea.Security)?.Value is [.., var last]
            && (isNewCopy || (last.Change.Action == Promotion.AuditAction && last.ChangedAtMs >= catalog.TimeMs)))
        {
            options.OnAudited?.Invoke(last.Actor, last.Change);
        }
    }
}
