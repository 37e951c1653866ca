using Microsoft.FSharp.Core;
using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Archive;
using Tansu.Engine.Background;
using Tansu.Engine.Compaction;
using Tansu.Engine.Groups;
using Tansu.Engine.Guards;
using Tansu.Engine.Housekeeping;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine;

using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>Opens the log of a shard, and puts its reader, its group coordinator and its compactor together.</summary>
/// <param name="store">The store.</param>
/// <param name="identity">The cluster object.</param>
/// <param name="options">The settings of the broker.</param>
/// <param name="replicaOptions">The settings that all logs share.</param>
/// <param name="catalog">Returns the catalog's newest state; null while the broker starts.</param>
internal sealed class ShardOpener(
    IStore store,
    ClusterObject identity,
    ClusterOptions options,
    ReplicaOptions replicaOptions,
    Func<CatalogState?> catalog)
{
    /// <summary>
    /// Settings for a store that forgets its records: keep nothing, or the state would grow with records that nobody
    /// can read.
    /// </summary>
    private static readonly Cleanup KeepsNothing = new(
        deletes: true,
        compacts: false,
        retentionMs: -1,
        retentionBytes: 0,
        segmentMs: 0,
        segmentBytes: 0,
        segmentsSinceMs: default,
        deleteRetentionMs: 0,
        minCompactionLagMs: 0,
        maxCompactionLagMs: long.MaxValue,
        minCleanableDirtyRatio: 1,
        keptFrom: default);

    private readonly RecentCopies _copies = new();
    private readonly RecentBatches _batches = new(RecentBatches.BytesBeside(options.StateBytes));
    private readonly ArchiveCache<ArchiveIndexContent> _runIndexes = new(Math.Min(64 << 20, options.StateBytes / 8));
    private readonly ArchiveCache<ArchiveBlockContent.Row[]> _runBlocks =
        new(Math.Min(16 << 20, options.StateBytes / 16));

    public ShardSettings Settings { get; } = new(options.ProducerIdExpirationMs, options.Groups, options.Transactions);

    /// <summary>Guards all work that destroys.</summary>
    public WakeClock Clock { get; } = new(options, options.FollowsCalendar);

    public PartitionWaiters Waiters { get; } = new();

    public MergeMemory MergeMemory { get; } =
        new(options.CompactionMemoryBytes * 2 * options.MergeJobs / CompactorOptions.UsualMergeJobs);

    public required RecordCache Cache { get; init; }

    /// <summary>Shares reads with the brokers of this zone; null if there is nothing to save.</summary>
    public required ZoneReads? Zone { get; init; }

    /// <summary>Whether the store held nothing when this broker began to open it.</summary>
    public bool WasStoreEmpty { get; init; }

    /// <summary>The leader epoch of all partitions. Set it before any record is read.</summary>
    public int LeaderEpoch { get; set; }

    /// <summary>Whether the cluster has gone back: as a copy, by a promotion or by a rollback.</summary>
    public bool IsCopy => identity.CopyOf.Length > 0 || LeaderEpoch > 0;

    /// <summary>Knows the objects that forks and restores need. Set it before the first pass.</summary>
    public HoldKeeper? Holds { get; set; }

    /// <summary>The catalog, whose restores pause groups. Set it before the first request.</summary>
    public CatalogLog? CatalogLog { get; set; }

    /// <summary>Is called when a broker without a connection to this one has appended records.</summary>
    public Action? OnUnconnectedWrite { get; set; }

    /// <summary>Opens a shard in memory, for the groups of a broker that cannot write to its store.</summary>
    public Task<ClusterShard> OpenLocalAsync(CancellationToken cancellationToken)
    {
        var memory = new MemoryStore { Limits = store.Limits with { IsShared = false } };
        var ofMemory = ClusterIdentity.Propose(identity.ClusterId, 1, FormatLevel.Highest, options.TimeProvider);
        var writing = replicaOptions with { IsReadOnly = false, IsShared = false, History = null, CommitInterval = default };

        // A restart forgets these groups, so their members have to join again as in a copy.
        ofMemory.CopyOf = ClusterIdentity.NameOf(identity);
        return new ShardOpener(memory, ofMemory, options, writing, catalog) { Cache = new(0), Zone = null }
            .OpenAsync(0, 1, cancellationToken);
    }

    /// <summary>Opens the shard of a number, in a cluster with the given number of shards.</summary>
    public async Task<ClusterShard> OpenAsync(int index, int shardCount, CancellationToken cancellationToken)
    {
        var log = await options.Patience.RunAsync(
            () => store.OpenLogAsync(ClusterShard.LogName(index), cancellationToken).AsTask(), cancellationToken);
        var rangeBytes = (int)Math.Min(store.Limits.ReadAheadBytes, options.ReadAheadBytes / 4);
        var reader = new RecordsReader(index, log, store.Blobs, Cache, rangeBytes)
        {
            Zone = Zone,
            HasDataStore = store.Data is not null,
            LeaderEpoch = LeaderEpoch,
            MinSlicedChunkBytes = options.Tuning.MinSlicedChunkBytes,
        };
        Zone?.AddLog(index, log);
        var observer = new ShardObserver(reader, Waiters) { RecentBatches = store.Limits.IsShared ? _batches : null };
        var replica = await OpenReplicaAsync(log, index, observer, cancellationToken);
        var runs = new RunReader(reader.Index, _runIndexes, _runBlocks);
        var archive = new ShardArchive(replica, runs, Settings, Clock, options);
        replica.LoadWith(archive);
        observer.OnEntryOfOther = events =>
        {
            if (replicaOptions.Peers?.Find(replica.WriterId) is null && events.Any(static one => one.IsBatchAppended))
            {
                OnUnconnectedWrite?.Invoke();
            }
        };
        observer.Groups = new GroupCoordinator(replica, new GroupCoordinatorOptions
        {
            InitialRebalanceDelay = options.GroupInitialRebalanceDelay,
            IsCopy = () => IsCopy,
            IsPausedAsync = (group, timeout) => CatalogLog?.IsPausedAsync(group, replica.NowMs, timeout) ?? new(false),
            IsShared = store.Limits.IsShared,
            StateBytes = replicaOptions.StateBudget.CapacityBytes,
            StoreTimeout = options.StoreTimeout,
            TimeProvider = options.TimeProvider,
            OnNotice = options.OnNotice,
        });
        var compacting = options.Tuning.Compactor(new CompactorOptions
        {
            MemoryBytes = options.CompactionMemoryBytes,
            MergeMemory = MergeMemory,
            MergeJobs = options.MergeJobs,
            CleaningJobs = options.CleaningJobs,
            RetainsUnmerged = Cache.RetainedLimit is not null,
            Disk = options.Disk,
            Copies = _copies,
            HasDataStore = store.Data is not null,

            // A data store or a standby needs a copy anyway, and copying holds a whole object in memory.
            LinksFiles = store.Data is null && options.Stores is null,

            // Records that stayed in the first of two stores would count against its backlog.
            NoGainWithin = store.Data is null ? options.PassInterval : TimeSpan.Zero,
            BusyAfter = PassTurn.BusyAfter / shardCount,
            Grace = options.GarbageGrace,
            History = () => replicaOptions.History?.Length() ?? TimeSpan.Zero,
            IsHistorySet = () => catalog() is { } known && known.History.KeptMs.TryGet(out var keptMs) && keptMs > 0,
            CatchUpSettingsAsync = replicaOptions.CatchUpSettingsAsync,
            ListHoldsAsync = (mayBeKnown, token) => Holds!.ListAsync(mayBeKnown, token),
            ProveLogAsync = token => observer.Guard?.ProveAsync(token) ?? Task.CompletedTask,
            ErasePeriod = options.ErasePeriod,
            CreatedAtMs = identity.CreatedAtMs,
            ErasesActiveSegments = options.EraseLimitsHistory,
            ClaimLease = ClaimLease(options.PassInterval),
            UrgentClaimLease = store.Limits.IsShared ? ClaimLease(TimeSpan.Zero) : TimeSpan.Zero,
            IsUrgent = () => replicaOptions.StateBudget.IsIndexLarge,
            SlowWrites = () => store.Data is null ? replicaOptions.SlowWrites?.Count ?? 0 : 0,
            Speed = replicaOptions.Speed,
            Guard = () => Clock.Guard,
            OnProgress = options.OnCompacted,
            StoreClock = options.StoreClock,
            MostRest = PassTurn.LeastPauseOf(options.PassInterval) / shardCount,
            StoreTimeout = options.StoreTimeout,
            TimeProvider = options.TimeProvider,
            OnNotice = options.OnNotice,
        });
        IReadOnlyList<IMergeHelper> Helpers() =>
            replicaOptions.Peers is { } peers ? MergeLinks.HelpersOf(peers, index, options.StoreTimeout) : [];
        observer.Compactor = new Compactor(replica, reader, log, store.Blobs, CleanupOf, compacting, Helpers);
        var deletionBytes = Math.Min(16 * 1024 * 1024, options.StateBytes / 16) / identity.ShardCount;
        observer.Deletions = new GroupDeletions(() => replica.Current, NameOf, deletionBytes);
        return new ClusterShard(index, replica, reader, observer.Groups, observer.Compactor)
        {
            GroupRecords = new GroupRecords(observer.Deletions, index, identity.ShardCount),
            Archive = archive,
            Archiver = new Archiver(replica, reader, runs, store.FirstBlobs, Settings, ArchiveLimitsOf, options)
            {
                FindGrace = () => Duties.allows(Clock.Guard, Destroys.LiveData) ? archive.Grace : null,
            },
            Observer = observer,
        };
    }

    /// <summary>
    /// Opens a shard's replica, and compares the log with its mark. An added shard has no groups or transactional ids,
    /// so a broker of a shared store reads it only at its first use.
    /// </summary>
    private async Task<ShardReplica> OpenReplicaAsync(
        IEventLog log, int index, ShardObserver observer, CancellationToken cancellationToken)
    {
        var decider = options.Tuning.Rules(new ShardDecider(Settings, ClusterIdentity.FirstLevel(identity, index)));
        var watcher = options.Tuning.Observer(index, observer);
        var isNew = WasStoreEmpty && index < identity.ShardCount;
        ShardReplica replica = null!;
        IBlobStore Marked(IBlobStore blobs) =>
            store is { Limits.IsShared: true, Marks: not null } ? new MarkedBlobs(blobs, IsMarked, MarkAsync) : blobs;
        var payloads = Marked(store.PayloadBlobs);
        var ofShard = replicaOptions with
        {
            WriterPlace = index,
            BypassBlobs = store.BypassBlobs is { } bypass ? Marked(bypass) : null,
            LargePayloadBytes = store.Limits.LargePayloadBytes,
        };
        if (store.Limits.IsShared && index >= identity.ShardCount)
        {
            return replica = ShardReplica.OpenUnread(
                log, payloads, decider, new ShardCodec(), watcher, ofShard, CheckLateAsync);
        }

        var guard = LogGuard.Begin(store, log.Name, options, cancellationToken);
        replica = await ShardReplica.OpenAsync(
            log, payloads, decider, new ShardCodec(), watcher, ofShard, cancellationToken);
        try
        {
            await ProveAsync(guard, catchUpAsync: null, cancellationToken);
            var marking = guard?.MarkIfNewAsync() ?? Task.CompletedTask;
            if (!isNew)
            {
                // A new cluster registers its first node meanwhile, and then waits for all marks.
                await marking.WaitAsync(cancellationToken);
            }

            return replica;
        }
        catch
        {
            // A running broker tries again to open an added shard.
            await replica.DisposeAsync();
            throw;
        }

        bool IsMarked() => replica.Current.EntryNumber > 0 || observer.Guard is { IsMarked: true };

        async Task MarkAsync()
        {
            await (replica.IsRead ? Task.CompletedTask : replica.CatchUpAsync(options.StoreTimeout));
            await observer.Guard!.MarkIfNewAsync();
        }

        async Task CheckLateAsync(Func<Task> catchUpAsync, CancellationToken token)
        {
            await LateLog.RequireSameStoreAsync(replica.Current.Note, replicaOptions);
            await ProveAsync(LogGuard.Begin(store, log.Name, options, token), catchUpAsync, token);
            observer.Compactor!.OnLogRead();

            // Marking may need the replica's loop, in which this check runs.
            _ = observer.Guard?.MarkIfNewAsync();
        }

        async Task ProveAsync(LogGuard? begun, Func<Task>? catchUpAsync, CancellationToken token)
        {
            Task<string?> FindUseAsync() =>
                isNew ? Task.FromResult<string?>(null) : LogGuard.FindObjectAsync(store.Blobs, log.Name, token);
            await (begun?.ProveAtStartAsync(replica, FindUseAsync, catchUpAsync, token) ?? Task.CompletedTask);
            observer.Guard = begun;
        }
    }

    /// <summary>
    /// Time for which another broker's claim to compact a shard counts. Frequent passes need a short one, or they would
    /// wait long after that broker has died.
    /// </summary>
    public static TimeSpan ClaimLease(TimeSpan compactionInterval)
    {
        var (least, most) = (TimeSpan.FromSeconds(5), TimeSpan.FromMinutes(2));
        return compactionInterval < least ? least : compactionInterval > most ? most : compactionInterval;
    }

    /// <summary>The limits of a shard's archive; null for a store that could not return the rows.</summary>
    private ArchiveLimits? ArchiveLimitsOf(bool isMemoryShort) => store.Limits.Forgets ? null : options.Tuning.Archive(
        ArchivePlan.limitsOf(options.StateBytes, identity.ShardCount + (catalog()?.AddedShards ?? 0), isMemoryShort));

    private string? NameOf(TopicId topicId) => catalog() is { } known
        ? (known.TopicsById.GetValueOrDefault(topicId) ?? known.TopicsBeingRemoved.GetValueOrDefault(topicId))?.Name
        : null;

    /// <summary>Retention and compaction settings of a topic; none for one that the catalog does not have.</summary>
    private FSharpValueOption<Cleanup> CleanupOf(TopicId topicId) =>
        store.Limits.Forgets ? KeepsNothing
        : catalog() is { } known && known.TopicsById.TryGetValue(topicId, out var topic) ? LakeRules.cleanupOf(
            known,
            options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds(),
            CatalogLog?.Backlogs.AwakeMs ?? 0,
            topic,
            Catalog.configsOf(known, topic))
        : FSharpValueOption<Cleanup>.ValueNone;
}
