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

/// <summary>Opens the cluster of a store in four phases, each of which returns a record for the later ones.</summary>
/// <remarks>Requests overlap where they can, because each round trip delays the first client.</remarks>
internal sealed class ClusterOpener(ClusterOptions options, CancellationToken token)
{
    /// <summary>The metadata log; null until all logs are read.</summary>
    private CatalogReplica? _catalog;

    /// <summary>Opens the cluster. <see cref="Cluster.OpenAsync"/> documents the exceptions.</summary>
    public async Task<OpenedLogs> OpenAsync(IStore store)
    {
        var found = await IdentifyAsync(store);
        var logs = await LoadAsync(found);
        var node = await JoinAsync(found, logs);
        return await FinishAsync(found, logs, node);
    }

    /// <summary>Reads or creates the cluster object, and opens the parent of a fork.</summary>
    private async Task<FoundCluster> IdentifyAsync(IStore store)
    {
        var logNames = Enumerable.Range(0, options.ShardCount).Select(ClusterShard.LogName);
        var wasEmpty = await store.ProveEmptyAsync(logNames.Append(StoredLog.CatalogName), token);
        if (!wasEmpty)
        {
            await options.Patience.DoAsync(() => ClusterGuard.RestoreAsync(store, options.OnNotice, token), token);
        }

        var identity = await ClusterIdentity.GetOrCreateAsync(
            store, options.ClusterId, options.ShardCount, options.NewClusterLevel, options, token);
        var parent = await options.Patience.RunAsync(
            () => ForkParent.OpenAsync(store, identity, options.OpenParent, options.TimeProvider, token), token);
        return new(parent?.Join(store) ?? store, identity, parent, wasEmpty);
    }

    /// <summary>Reads the metadata log and the shards at once, and checks them against their marks.</summary>
    private async Task<LoadedLogs> LoadAsync(FoundCluster found)
    {
        var (store, identity, _, _) = found;
        var comparing = options.Patience.DoAsync(
            () => ClusterGuard.CompareAsync(store, options.OnNotice, options.IsReadOnly, token), token);

        // Only PostgreSQL has no checksum for the number of shards. Other stores save the round trip.
        await (store.Limits.IsReadingFree ? comparing : Task.CompletedTask);
        var guard = LogGuard.Begin(store, StoredLog.CatalogName, options, token);
        var settings = new CatalogSettings(identity.ShardCount, options.MaxPartitionsPerTopic);
        var replicaOptions = ReplicaOptionsOf(store, identity);
        var shardOpener = ShardOpenerOf(found, replicaOptions);
        var shards = new ShardSet(settings, options, shardOpener.OpenAsync) { HasDataStore = store.Data is not null };
        var cuts = new LeaseCuts(shards);
        var opening = CatalogReplica.OpenAsync(
            await options.Patience.RunAsync(() => store.OpenLogAsync(StoredLog.CatalogName, token).AsTask(), token),
            store.PayloadBlobs,
            options.Tuning.Catalog(new CatalogDecider(settings, identity.FormatLevel)),
            new CatalogCodec(settings),
            cuts,
            replicaOptions,
            token).AsTask();
        var catalog = await ReadAllAsync(store, identity, opening, shards);
        _catalog = catalog;
        var isNewCopy = UnusedCopy.Is(identity, catalog.Current.State);
        if (options.ShardCount != identity.ShardCount && options.ShardCount != shards.Count)
        {
            options.OnNotice?.Invoke(
                $"the cluster has {shards.Count} shard(s): --shards {options.ShardCount} is ignored");
        }

        await comparing;
        var signOfUse = LogGuard.FindEntries(shards.Any(static shard => shard.Current.EntryNumber > 0));
        await (guard?.ProveAtStartAsync(catalog, () => Task.FromResult(signOfUse), catchUpAsync: null, token)
            ?? Task.CompletedTask);
        return new(catalog, guard, shards, shardOpener, cuts, replicaOptions, isNewCopy);
    }

    /// <summary>Registers this broker's node, or gives a read-only broker a node that the store never sees.</summary>
    private async Task<JoinedNode> JoinAsync(FoundCluster found, LoadedLogs logs)
    {
        var (store, identity, _, _) = found;
        var (catalog, shards) = (logs.Catalog, logs.Shards);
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
            catalog, options.ProducerIdBlockSize, options.ProducerIdExpirationMs, options.TimeProvider);
        var backlogs = new BacklogClock(catalog, shards, options);
        NewCopy? newCopy = null;
        if (options.FollowsCalendar && identity.CopyOf.Length > 0)
        {
            var marks = new StoreMarks(store.FirstBlobs, null);
            newCopy = await options.Patience.RunAsync(
                () => NewCopy.OpenAsync(marks, logs.IsNewCopy, logs.ShardOpener.Clock, options, token), token);
        }

        if (options.IsReadOnly)
        {
            var alone = catalog.Current.Role == StoreRole.Open
                ? throw new ClusterMovedException(StoreRole.Open, "")
                : registry.StandAlone(options.AdvertisedHost, options.AdvertisedPort);
            shards.Local = await logs.ShardOpener.OpenLocalAsync(token);
            return new(alone, registry, ids, backlogs, newCopy);
        }

        await RejectOlderBrokersAsync(store, identity, catalog.Current);
        await (options.Regions?.Admission ?? Task.CompletedTask);
        options.Regions?.NotePredecessors(
            catalog.Current.State.Nodes.Values.Select(static node => node.LeaseUntilMs),
            shards.Select(static shard => (shard.WriterId, shard.Current.TimeMs))
                .Append((catalog.WriterId, catalog.Current.TimeMs)));
        registry.Learn(catalog.Current.State.Nodes, catalog.Current.TimeMs);
        var isWaking = store.Limits.NeedsVerification && options.BeforeRollback is null && WasShutDown(catalog);

        // The last entries of a copy may be those of the tool, so its tables get their whole wait again.
        var downSinceMs = logs.IsNewCopy ? 0 : backlogs.LastEntryMs;
        ReportOrigin(catalog.Current, logs.IsNewCopy);
        var registering = RegisterFirstAsync(catalog, registry, store.Description);

        // Share the registration's entry, whose time hides the downtime from later brokers.
        var skipping = backlogs.StartAsync(downSinceMs, options.StartTimeout);
        if (isWaking)
        {
            // Sharing the registration's entry saves the first idempotent producer a round trip.
            ids.ReserveAtStart(options.StoreTimeout);
        }

        var self = await registering.WaitAsync(token);
        await skipping.WaitAsync(token);
        registry.Learn(catalog.Current.State.Nodes, catalog.Current.TimeMs);
        await (store.Data is { } data
            ? DataStoreAttachment.AttachAsync(data, catalog, self, options)
            : Task.CompletedTask);
        return new(self, registry, ids, backlogs, newCopy);
    }

    /// <summary>Marks new logs, reports what a rollback of the store has lost, and fixes the leader epoch.</summary>
    private async Task<OpenedLogs> FinishAsync(FoundCluster found, LoadedLogs logs, JoinedNode node)
    {
        var (store, identity, parent, wasEmpty) = found;
        var (catalog, guard, shards, shardOpener, cuts, replicaOptions, _) = logs;
        var (self, registry, ids, backlogs, newCopy) = node;
        await MarkAsync(guard, shards, wasEmpty).WaitAsync(token);
        if (!registry.HasLiveOthers)
        {
            await ReadAddedAsync(shards, options.StoreTimeout).WaitAsync(token);
        }

        var catalogLog = new CatalogLog(catalog, guard, shards, options.StoreTimeline) { Backlogs = backlogs };
        shardOpener.CatalogLog = catalogLog;
        shardOpener.OnUnconnectedWrite = registry.LearnUnconnectedWrite;
        RollbackRecovery? recovery = null;
        if (!options.IsReadOnly)
        {
            await catalogLog.NoteTimelineAsync(options.StartTimeout).WaitAsync(token);
            if (options.BeforeRollback is { } before)
            {
                var past = PastCluster.Of(new RetryingStore(store, options.Patience), identity);
                recovery = new(before, catalogLog, shards, past, options);
                await recovery.ReportAsync(options.StartTimeout, token).WaitAsync(token);
            }

            await RaiseLevelsAsync(catalog, shards).WaitAsync(token);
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

    /// <summary>Keeps the first write, which raises an older cluster, from ending a running broker.</summary>
    private async Task RejectOlderBrokersAsync(IStore store, ClusterObject identity, Published<CatalogState> catalog)
    {
        if (catalog.State.Level == FormatLevel.Highest)
        {
            return;
        }

        Node[] leased = [.. catalog.State.Nodes.Values.Where(node => node.LeaseUntilMs > catalog.TimeMs)];
        var answers = store.Limits.IsShared && options.IsTooOldAsync is { } askAsync
            ? await Task.WhenAll(leased.Select(node => askAsync(node, identity.ClusterId, token)))
            : [];
        var change = $"from format level {catalog.State.Level} to {FormatLevel.Highest}";
        if (Array.IndexOf(answers, true) is >= 0 and var index)
        {
            throw new StoreRefusedException(
                $"{store.Description} must be raised {change}, which broker {leased[index].Id} at "
                + $"{leased[index].Host}:{leased[index].Port} cannot read. Stop all older brokers first.");
        }

        options.OnNotice?.Invoke(
            $"Raising the cluster {change}. Versions before {FormatLevel.firstVersion(FormatLevel.Highest)} will no "
            + "longer open it, and compacted topics keep overwritten values for up to segment.ms longer");
    }

    /// <summary>
    /// Raises the logs that the start has not written to. Each rises by itself, so the next start continues after a
    /// crash. No rise precedes the registration, whose entry must be the first to end the downtime.
    /// </summary>
    private async Task RaiseLevelsAsync(CatalogReplica catalog, ShardSet shards)
    {
        const int Level = FormatLevel.Highest;
        var timeout = options.StartTimeout;
        if (catalog.Current.State.Level < Level)
        {
            await catalog.SubmitAsync(CatalogCommand.NewRaiseClusterLevel(Level, false), Payload.None, timeout);
        }

        await Task.WhenAll(shards
            .Where(static shard => shard.Current.State.Level < Level)
            .Select(shard => shard.SubmitAsync(ShardCommand.NewRaiseShardLevel(Level), Payload.None, timeout)));
    }

    /// <summary>Returns the settings that all logs share.</summary>
    private ReplicaOptions ReplicaOptionsOf(IStore store, ClusterObject identity)
    {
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
            ShardCount = () => identity.ShardCount + (_catalog?.Current.State.AddedShards ?? 0),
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
                : (store.FirstBlobs, () => _catalog is null ? null : history.LengthOf(_catalog.Current.State)),
            CatchUpSettingsAsync = () => _catalog?.CatchUpAsync(options.StoreTimeout) ?? Task.CompletedTask,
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

        return replicaOptions;
    }

    private ShardOpener ShardOpenerOf(FoundCluster found, ReplicaOptions replicaOptions)
    {
        var (store, budget) = (found.Store, replicaOptions.StateBudget);

        // The entries of an object store are large, and should still fit into reused memory.
        var regions = store.Limits.DataObjectBytes > 0 ? RecordCache.Regions / 2 : RecordCache.Regions;
        long RetainedLimit() => options.UnmergedBytes - budget.Size.IndexBytes - budget.Size.LastingBytes;
        var cache = new RecordCache(options.CacheBytes, regions)
        {
            RetainedLimit = options is { UnmergedBytes: > 0, IsReadOnly: false } ? RetainedLimit : null,
            Ahead = new(options.ReadAheadBytes, options.TimeProvider),
        };
        var isReadingDear = store.Data is not null || !store.Limits.IsReadingFree;
        return new ShardOpener(store, found.Identity, options, replicaOptions, () => _catalog?.Current.State)
        {
            Cache = cache,
            WasStoreEmpty = found.WasEmpty,
            Zone = replicaOptions.Peers is { } peers && isReadingDear
                ? new ZoneReads(peers, cache, store.Blobs, options.TimeProvider)
                : null,
        };
    }

    /// <summary>Opens the shards while the metadata log is read. Rejects a copy that has not finished.</summary>
    private async Task<CatalogReplica> ReadAllAsync(
        IStore store, ClusterObject identity, Task<CatalogReplica> catalog, ShardSet shards)
    {
        if (store.Data is { } data)
        {
            await DataStoreAttachment.ConnectAsync(data, identity, (await catalog).Current.State, options, token);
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

        // The metadata log's role is that of the store, so its rejection comes first.
        var starting = shards.StartAsync(catalog, token);
        await starting.Settled();
        var opened = await catalog;
        await starting;
        var retrying = new RetryingStore(store, options.Patience);
        if (await UnusedCopy.IsUnfinishedAsync(retrying, identity, opened.Current, token))
        {
            // Look again: another broker may have registered and written meanwhile.
            await opened.CatchUpAsync(options.StoreTimeout);
            if (opened.Current.State.Nodes.IsEmpty)
            {
                throw UnusedCopy.Unfinished(store);
            }
        }

        return opened;
    }

    /// <summary>
    /// Registers this node with its listeners and its lake, which is the first write. A store that can be read but not
    /// written (full, read-only) is found here.
    /// </summary>
    private async Task<Node> RegisterFirstAsync(CatalogReplica catalog, NodeRegistry registry, string store)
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
    private void ReportOrigin(Published<CatalogState> catalog, bool isNewCopy)
    {
        // A promotion is the log's last entry until the first broker registers.
        if (catalog.State.Trail.TryFind(AuditArea.Security)?.Value is [.., var last]
            && (isNewCopy || (last.Change.Action == Promotion.AuditAction && last.ChangedAtMs >= catalog.TimeMs)))
        {
            options.OnAudited?.Invoke(last.Actor, last.Change);
        }
    }

    private sealed record FoundCluster(IStore Store, ClusterObject Identity, ForkParent? Parent, bool WasEmpty);

    private sealed record LoadedLogs(
        CatalogReplica Catalog,
        LogGuard? Guard,
        ShardSet Shards,
        ShardOpener ShardOpener,
        LeaseCuts Cuts,
        ReplicaOptions ReplicaOptions,
        bool IsNewCopy);

    private sealed record JoinedNode(
        Node Self, NodeRegistry Registry, ProducerIdSource ProducerIds, BacklogClock Backlogs, NewCopy? NewCopy);
}
