using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Domain.Writers;

namespace Tansu.Engine.Compaction;

/// <summary>Settings of a compactor.</summary>
public sealed record CompactorOptions
{
    /// <summary>The number of merge jobs that every broker has memory for.</summary>
    public const int UsualMergeJobs = 3;

    /// <summary>The most merge jobs that a pass runs on this broker at a time.</summary>
    public int MergeJobs { get; init; } = UsualMergeJobs;

    /// <summary>The same for jobs of compaction by key.</summary>
    public int CleaningJobs { get; init; } = UsualMergeJobs;

    /// <summary>Whether brokers keep their uploads in memory until they are merged.</summary>
    public bool RetainsUnmerged { get; init; }

    /// <summary>
    /// The most memory that a pass may use (<c>--compaction-memory</c>), in bytes. Half of it is for records to merge
    /// or for the keys of a partition, a quarter for records to write.
    /// </summary>
    public long MemoryBytes { get; init; } = 32 * 1024 * 1024;

    /// <summary>
    /// The memory for jobs that the compactors of a broker share; null for twice <see cref="MemoryBytes"/> of its own.
    /// </summary>
    public MergeMemory? MergeMemory { get; init; }

    /// <summary>Records that retention deletes within this time are not merged, unless memory is short.</summary>
    public TimeSpan NoGainWithin { get; init; }

    /// <summary>A pass whose jobs have taken this long together goes on with <c>CompactionLimits.Busy</c>.</summary>
    public TimeSpan BusyAfter { get; init; } = TimeSpan.MaxValue;

    /// <summary>The room on the disk of a directory; null for other stores.</summary>
    public DiskRoom? Disk { get; init; }

    /// <summary>Whether segments go to a data store, and so take no space on <see cref="Disk"/>.</summary>
    public bool HasDataStore { get; init; }

    /// <summary>Whether a directory's sealed log files may become data objects.</summary>
    public bool LinksFiles { get; init; }

    /// <summary>Size limits of chunks and index pages.</summary>
    public CompactionLimits Limits { get; init; } = CompactionLimits.Default;

    /// <summary>Sizes that say when index pages and counts of objects leave the state.</summary>
    public ShelvingLimits Shelving { get; init; } = ShelvingLimits.Default;

    /// <summary>Time for which an object stays after the last reference to it has gone (<c>--gc-grace</c>).</summary>
    public TimeSpan Grace { get; init; } = TimeSpan.FromHours(1);

    /// <summary>Returns the length of the history. Objects stay for that long if it is more than the grace.</summary>
    public Func<TimeSpan> History { get; init; } = static () => TimeSpan.Zero;

    /// <summary>Whether an operator has set a recovery window, which low disk space does not discard.</summary>
    public Func<bool> IsHistorySet { get; init; } = static () => false;

    /// <summary>Reads the catalog to its end, so that the settings of topics and the history are current.</summary>
    public Func<Task> CatchUpSettingsAsync { get; init; } = static () => Task.CompletedTask;

    /// <summary>
    /// Lists the holds of forks and restores. With true it need not ask the store if it found none the last time.
    /// </summary>
    public Func<bool, CancellationToken, Task<Hold[]>> ListHoldsAsync { get; init; } =
        static (_, _) => Task.FromResult<Hold[]>([]);

    /// <summary>The time between two erasures of deleted records; null for none.</summary>
    public TimeSpan? ErasePeriod { get; init; }

    /// <summary>
    /// The cluster's creation, from which all brokers count those periods, in milliseconds since 1970. With null, a
    /// compactor counts from its own last erasure.
    /// </summary>
    public long? CreatedAtMs { get; init; }

    /// <summary>Whether those erasures also remove replaced values from active segments.</summary>
    public bool ErasesActiveSegments { get; init; }

    /// <summary>The time between the trim of an entry and its deletion in the store.</summary>
    public TimeSpan TrimGrace { get; init; } = TimeSpan.FromHours(1);

    /// <summary>Time for which another broker's claim to compact the shard counts after its last renewal.</summary>
    public TimeSpan ClaimLease { get; init; } = TimeSpan.FromMinutes(2);

    /// <summary>Whether the index takes so much memory that compaction goes before producers.</summary>
    public Func<bool> IsUrgent { get; init; } = static () => false;

    /// <summary>Returns a count that grows while producers saturate the database that takes the segments.</summary>
    public Func<long> SlowWrites { get; init; } = static () => 0;

    /// <inheritdoc cref="Adapters.Stores.IStore.Speed"/>
    public Func<Speed> Speed { get; init; } = static () => SpeedModule.unknown;

    /// <summary>
    /// Replaces <see cref="ClaimLease"/> while compaction is urgent: the other broker may be dead, or have more memory.
    /// </summary>
    public TimeSpan UrgentClaimLease { get; init; }

    /// <summary>The next pass begins early after this many bytes of new records.</summary>
    public long BacklogBytes { get; init; } = 64 * 1024 * 1024;

    /// <summary>The next pass begins early after this many new entries.</summary>
    public long BacklogEntries { get; init; } = 4096;

    /// <summary>
    /// The longest time that one pass rests between its jobs, in total. Without rests, producers would notice
    /// compaction.
    /// </summary>
    public TimeSpan MostRest { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>The most reads at a time.</summary>
    public int ParallelReads { get; init; } = 8;

    /// <summary>
    /// After this many bytes of records have moved out of entries, a snapshot is saved, so that the entries can be
    /// deleted.
    /// </summary>
    public long SnapshotAfterBytes { get; init; } = 64 * 1024 * 1024;

    /// <summary>Fails if the log has lost entries, which may refer to objects that look like garbage.</summary>
    public Func<CancellationToken, Task>? ProveLogAsync { get; init; }

    /// <summary>The longest time to wait for a command.</summary>
    public TimeSpan StoreTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <inheritdoc cref="CommonOptions.StoreClock"/>
    public StoreClock? StoreClock { get; init; }

    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>Source of the random number that identifies this broker's claims; replaced in simulations.</summary>
    public Random Random { get; init; } = Random.Shared;

    /// <summary>
    /// Receives one line about each thing that an operator should look at, such as damaged records. Must not throw.
    /// </summary>
    public Action<string>? OnNotice { get; init; }

    /// <summary>Receives one line about the progress of long work. Must not throw.</summary>
    public Action<string>? OnProgress { get; init; }

    /// <summary>Returns the guard of all work that destroys.</summary>
    internal Func<DutyGuard> Guard { get; init; } = static () => default;

    /// <summary>The copies of all shards on <see cref="Disk"/>.</summary>
    internal RecentCopies Copies { get; init; } = new();

    /// <summary>The time for which garbage is kept, in milliseconds.</summary>
    internal long KeptMs => (long)Math.Max(Grace.TotalMilliseconds, History().TotalMilliseconds);

    /// <summary>The time for which a run deletes objects. Merging keeps most of a busy run's time.</summary>
    internal TimeSpan DeletingTime => TimeSpan.FromSeconds(Math.Max(1, MostRest.TotalSeconds / 4));

    /// <summary>The most bytes of records in one job of merging.</summary>
    internal long JobBytes => MemoryBytes / 2;
}
