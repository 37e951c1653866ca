using Microsoft.FSharp.Collections;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Lake;
using Tansu.Engine.Restoring;
using Tansu.Engine.Rollbacks;
using Tansu.Engine.Standby;
using Tansu.Lake.Storage;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>Settings of this broker for the cluster that it opens.</summary>
public sealed record ClusterOptions : CommonOptions
{
    /// <summary>
    /// Id of a new cluster (<c>--cluster-id</c>); null for a random one. An existing cluster keeps its id.
    /// </summary>
    public string? ClusterId { get; init; }

    /// <summary>Number of shards of a new cluster (<c>--shards</c>). An existing cluster keeps its number.</summary>
    public int ShardCount { get; init; } = 1;

    /// <summary>The format level at which a new cluster's logs begin. Only tests lower it.</summary>
    public int NewClusterLevel { get; init; } = FormatLevel.Highest;

    /// <summary>Asks whether a node's address has a broker of this cluster id that cannot read level 4.</summary>
    public Func<Node, string, CancellationToken, Task<bool>>? IsTooOldAsync { get; init; }

    /// <summary>The timeline of the database on which the store was opened; 0 for a store without timelines.</summary>
    public long StoreTimeline { get; init; }

    /// <summary>The broker's earlier view, if it reloads after a rollback of the store; otherwise null.</summary>
    public ViewBeforeRollback? BeforeRollback { get; init; }

    /// <summary>The longest wait for each write of a start.</summary>
    internal TimeSpan StartTimeout => Patience.Limit > StoreTimeout ? Patience.Limit : StoreTimeout;

    /// <summary>The host that clients are told to connect to (<c>--advertised-listener-url</c>).</summary>
    public required string AdvertisedHost { get; init; }

    /// <summary>The port that clients are told to connect to.</summary>
    public required int AdvertisedPort { get; init; }

    /// <summary>
    /// The addresses that clients of this broker's further listeners are told, by the listener's name.
    /// </summary>
    public IReadOnlyDictionary<string, (string Host, int Port)> FurtherListeners { get; init; } =
        new Dictionary<string, (string Host, int Port)>();

    /// <summary>The zone of this broker (<c>--rack</c>); null if it has none.</summary>
    public string? Rack { get; init; }

    /// <summary>Checks the store between this rack and others; null for no check. Serves one opening.</summary>
    public Checking.RegionWatch? Regions { get; init; }

    /// <summary>
    /// Time for which a node counts as live after its last sign of life (<c>--node-lease-ms</c>); null for the store's
    /// default.
    /// </summary>
    public TimeSpan? NodeLease { get; init; }

    /// <summary>
    /// The least time between two commits of one log (<c>--commit-interval</c>); null for the store's default.
    /// </summary>
    public TimeSpan? CommitInterval { get; init; }

    /// <summary>The most bytes of record batches in the cache (<c>--cache-bytes</c>).</summary>
    public long CacheBytes { get; init; } = 64L * 1024 * 1024;

    /// <summary>The most bytes of the states and of unmerged records beyond the cache; 0 retains no records.</summary>
    public long UnmergedBytes { get; init; }

    /// <summary>The most bytes of record batches that are read ahead for consumers.</summary>
    public long ReadAheadBytes { get; init; } = 256L * 1024 * 1024;

    /// <summary>
    /// The most bytes of record batches in one entry or data object, if the store allows more. Smaller ones need less
    /// memory: each is written and cached as a whole, and a reply keeps all of it in memory. Only a single command may
    /// be larger.
    /// </summary>
    public int MaxEntryBytes { get; init; } = int.MaxValue;

    /// <summary>Replaces <see cref="MaxEntryBytes"/> on an object store, which charges per request.</summary>
    public int? MaxPutBytes { get; init; }

    /// <summary>The most memory for the states of all logs (<see cref="StateBudget"/>), in bytes.</summary>
    public long StateBytes { get; init; } = long.MaxValue;

    /// <inheritdoc cref="ReplicaOptions.MaxBatchesPerEntry"/>
    public int MaxBatchesPerEntry { get; init; } = int.MaxValue;

    /// <summary>
    /// Time after which an idle producer is forgotten (Kafka's <c>producer.id.expiration.ms</c>), in milliseconds.
    /// </summary>
    public long ProducerIdExpirationMs { get; init; } = 86_400_000;

    /// <summary>Limits of consumer groups.</summary>
    public GroupSettings Groups { get; init; } = GroupSettings.Default;

    /// <summary>The configurations of groups that have none of their own, in place of Kafka's defaults.</summary>
    public FSharpMap<string, string> GroupDefaults { get; init; } = MapModule.Empty<string, string>();

    /// <summary>Limits of transactions.</summary>
    public TransactionSettings Transactions { get; init; } = TransactionSettings.Default;

    /// <summary>
    /// The first rebalance of an empty group waits this long for more members after each one that joins
    /// (<c>--group-initial-rebalance-delay-ms</c>); zero for no wait.
    /// </summary>
    public TimeSpan GroupInitialRebalanceDelay { get; init; }

    /// <summary>The most partitions of one topic. Limits the work that one request can cause.</summary>
    public int MaxPartitionsPerTopic { get; init; } = 100_000;

    /// <summary>The most bytes of events in one entry of a log (<see cref="ReplicaOptions.MaxHeadBytes"/>).</summary>
    public int MaxHeadBytes { get; init; } = ReplicaOptions.DefaultMaxHeadBytes;

    /// <summary>Number of producer ids that one write to the catalog reserves for this broker.</summary>
    public int ProducerIdBlockSize { get; init; } = 1000;

    /// <summary>
    /// Time between two passes of retention and compaction (<c>--compaction-interval</c>). While producers write much,
    /// passes follow sooner.
    /// </summary>
    public TimeSpan CompactionInterval { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>The most memory that compaction may use (<c>--compaction-memory</c>), in bytes.</summary>
    public long CompactionMemoryBytes { get; init; } = 32 * 1024 * 1024;

    /// <summary>The most merge jobs at a time. Three share twice <see cref="CompactionMemoryBytes"/>.</summary>
    public int MergeJobs { get; init; } = Compaction.CompactorOptions.UsualMergeJobs;

    /// <summary>The most jobs of compaction by key at a time, within the same memory.</summary>
    public int CleaningJobs { get; init; } = Compaction.CompactorOptions.UsualMergeJobs;

    /// <summary>
    /// Time for which an object stays in the store after the last reference to it has gone (<c>--gc-grace</c>).
    /// </summary>
    public TimeSpan GarbageGrace { get; init; } = TimeSpan.FromHours(1);

    /// <summary>Time within which the bytes of deleted records leave the store (<c>--erase-within</c>).</summary>
    public TimeSpan EraseWithin { get; init; } = TimeSpan.FromDays(1);

    /// <summary>
    /// Whether <see cref="EraseWithin"/> limits the history, forks and active segments. Otherwise it counts from their
    /// end.
    /// </summary>
    public bool EraseLimitsHistory { get; init; }

    /// <summary>The length of the history unless one is set; null for <see cref="GarbageGrace"/>.</summary>
    public TimeSpan? DefaultHistory { get; init; }

    /// <summary>The open store and its standby (<c>--standby-store</c>); null for no standby.</summary>
    public StorePair? Stores { get; init; }

    /// <summary>The shared store that a read-only broker watches for a replacement; otherwise null.</summary>
    public StorePlace? ReadPlace { get; init; }

    /// <summary>The memory for the records on their way to the standby, in bytes.</summary>
    public long StandbyBytes { get; init; } = 32 * 1024 * 1024;

    /// <summary>Whether the store is a standby, which this broker only reads.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>
    /// Whether the caller calls <see cref="Cluster.FollowCalendar"/>, so that starts, suspensions and jumps of the
    /// clock hold expiry back. False where tests move the clock.
    /// </summary>
    public bool FollowsCalendar { get; init; }

    /// <summary>Opens the stores of a fork's parent.</summary>
    public StoreOpener OpenParent { get; init; } = StoreUrl.OpenAsync;

    /// <summary>
    /// Producers are refused while more bytes of records wait for the data store (<c>--data-store-backlog</c>).
    /// </summary>
    public long DataStoreBacklogBytes { get; init; } = long.MaxValue;

    /// <summary>Time between two erasures of a shard.</summary>
    internal TimeSpan ErasePeriod => ErasurePlan.period(EraseWithin, GarbageGrace);

    /// <summary>Time between two passes: <see cref="CompactionInterval"/>, or less if erasures need that.</summary>
    internal TimeSpan PassInterval => ErasurePlan.passInterval(ErasePeriod, CompactionInterval);

    /// <summary>The room on the disk of a directory; null for other stores.</summary>
    public DiskRoom? Disk { get; init; }

    /// <summary>Opens links to other brokers (<c>--link-url</c>); null for none. The open cluster owns it.</summary>
    public ILinkNetwork? Links { get; init; }

    /// <summary>The record by which stale requests are recognized; null to drop none.</summary>
    public Disruptions? Disruptions { get; init; }

    /// <summary>The broker's client connections; null to leave them alone in a failover or switchover.</summary>
    public IClientConnections? Clients { get; init; }

    /// <summary>The lake for the tables of topics (<c>--lake-url</c>); null for none. The caller closes it.</summary>
    public LakeConnection? Lake { get; init; }

    /// <summary>The memory for parsing, unpacking and answering (<see cref="Cluster.Work"/>), in bytes.</summary>
    public long WorkBytes { get; init; } = 1024L * 1024 * 1024;

    /// <summary>The most memory for writing tables, in bytes.</summary>
    public long LakeMemoryBytes { get; init; } = 64 * 1024 * 1024;

    /// <summary>Returns the broker's policy for ACLs, which decide the schemas that a table may use.</summary>
    public Func<SecurityState, AclPolicy> AclPolicyOf { get; init; } = TableAccess.DefaultPolicy;

    /// <summary>
    /// Called before a snapshot is decoded, so that the caller can free memory for it. The argument is the snapshot's
    /// length in bytes times the number of shards, since all shards may decode theirs at once. Must not throw.
    /// </summary>
    public Action<long>? OnSnapshot { get; init; }

    /// <inheritdoc cref="Engine.Tuning"/>
    internal Tuning Tuning { get; init; } = new();

    /// <summary>Time for which a node is live after a sign of life.</summary>
    internal TimeSpan LeaseIn(IStore store) => NodeLease ?? store.Limits.DefaultNodeLease;

    internal HistoryLimits HistoryIn(IStore store) => new(
        DefaultHistory ?? GarbageGrace,
        EraseLimitsHistory ? ErasurePlan.mostHistory(ErasePeriod) : TimeSpan.MaxValue,
        store.Limits.Forgets,
        Disk);
}
