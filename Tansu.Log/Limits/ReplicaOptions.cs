using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>The options of a replica. The defaults suit a broker on a local store.</summary>
public sealed record ReplicaOptions
{
    /// <summary>The default of <see cref="MaxHeadBytes"/>: half of what the stores accept. 64 MiB.</summary>
    public const int DefaultMaxHeadBytes = 64 * 1024 * 1024;

    /// <summary>
    /// The least time between the starts of two commits. With 0 a commit starts as soon as there is a command.
    /// </summary>
    public TimeSpan CommitInterval { get; init; } = TimeSpan.Zero;

    /// <summary>The most bytes of record batches in the payload of one entry.</summary>
    public int InlinePayloadBytes { get; init; } = 8 * 1024 * 1024;

    /// <summary>
    /// The approximate size of data objects, which take record batches that do not fit into an entry, and are uploaded
    /// side by side ahead of the commits. With 0 such batches wait for the next entry, and only a payload too large for
    /// any entry becomes a data object.
    /// </summary>
    public int DataObjectBytes { get; init; }

    /// <inheritdoc cref="StoreLimits.EntryBacklog"/>
    public TimeSpan? EntryBacklog { get; init; }

    /// <summary>The place of the data objects that bypass the log store; null without a data store.</summary>
    public IBlobStore? BypassBlobs { get; init; }

    /// <summary>A payload of this many bytes bypasses the log store, whatever its topic's setting.</summary>
    public int LargePayloadBytes { get; init; } = int.MaxValue;

    /// <summary>Returns the subjects of a command, which others do not pass. Simulations replace it.</summary>
    public Func<ShardCommand, Subject[]> SubjectsOf { get; init; } = Overtaking.subjectsOf;

    /// <summary>
    /// Whether other brokers may append to the log. If not, the replica reads nothing after its start and never polls.
    /// </summary>
    public bool IsShared { get; init; } = true;

    /// <summary>The links to other brokers; null without links. All replicas of one broker share the object.</summary>
    public Peers? Peers { get; init; }

    /// <summary>The record by which stale requests are recognized; null to drop none.</summary>
    public Disruptions? Disruptions { get; init; }

    /// <summary>Called for each entry of a broker that is not linked with this one. Must not block.</summary>
    public Action? OnUnlinkedEntry { get; init; }

    /// <summary>
    /// Spreads the writers of several logs: this log belongs to the linked broker at this place in the order of their
    /// ids, counted round. With 0 the log stays with its writer.
    /// </summary>
    public int WriterPlace { get; init; }

    /// <summary>The least time between two attempts to pass a log on to the broker at its place.</summary>
    public TimeSpan PassOnEvery { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Record batches go to the writer while at most this many bytes are under way. More go through the store. Between
    /// zones, at $0.02 a GB, these bytes cost as much as a PUT at $0.005 for 1,000.
    /// </summary>
    /// <remarks>Within a zone, <see cref="RecordShares"/> allows more.</remarks>
    public int ForwardedBytes { get; init; } = 250_000;

    /// <summary>
    /// The size of an entry, if sending records to a peer saves requests to an object store; otherwise 0. The shards
    /// share this size, which bounds the receiver's memory.
    /// </summary>
    internal int FreeBytes => DataObjectBytes > 0 ? EntryBytesNow / ShardCount() : 0;

    /// <summary>Returns the number of the cluster's shards.</summary>
    public Func<int> ShardCount { get; init; } = static () => 1;

    /// <summary>The payload limit of an entry while brokers race, in bytes.</summary>
    public int SmallEntryBytes { get; init; } = RecordShares.SmallEntryBytes;

    /// <inheritdoc cref="IStore.Speed"/>
    public Func<Speed> Speed { get; init; } = static () => SpeedModule.unknown;

    /// <summary>The slow writes to a database; null for other stores. All replicas of one broker share it.</summary>
    internal SlowWrites? SlowWrites { get; init; }

    /// <summary><see cref="InlinePayloadBytes"/>, or less while an object store is slow.</summary>
    internal int EntryBytesNow =>
        DataObjectBytes > 0 ? Math.Min(InlinePayloadBytes, SpeedModule.objectBytes(Speed())) : InlinePayloadBytes;

    /// <summary>
    /// A linked writer that reports nothing for this long is passed over. It may have lost its way to the store.
    /// </summary>
    public TimeSpan WriterPatience { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary><see cref="WriterPatience"/>, or more while the store is slow for this broker too.</summary>
    internal TimeSpan PatienceNow => FitnessModule.patience(
        FitnessModule.patience(WriterPatience, Peers?.OwnWriteTime() ?? TimeSpan.Zero),
        SpeedModule.recentLongWrite(TransferWindow.SecondsOf(TimeProvider), Speed()));

    /// <summary>
    /// The first polling interval while something waits for other brokers' entries. Without new entries it doubles up
    /// to <see cref="MaxPoll"/>.
    /// </summary>
    public TimeSpan FirstPoll { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>The longest polling interval.</summary>
    public TimeSpan MaxPoll { get; init; } = TimeSpan.FromMilliseconds(500);

    /// <summary>The most commands in one entry.</summary>
    public int MaxCommandsPerEntry { get; init; } = 4096;

    /// <summary>
    /// An entry takes no further command once it has this many record batches. Each batch needs memory until the entry
    /// is committed, however small it is. Each KiB of a group's subscriptions and assignments counts as a batch.
    /// </summary>
    public int MaxBatchesPerEntry { get; init; } = int.MaxValue;

    /// <summary>The memory for states. All replicas of one broker share the object.</summary>
    public StateBudget StateBudget { get; init; } = new(long.MaxValue, TimeProvider.System, onNotice: null);

    /// <summary>
    /// The most bytes of events in one entry, which the store takes in one piece. Commands with more events together
    /// are committed one after another. A single command with more is refused.
    /// </summary>
    public int MaxHeadBytes { get; init; } = DefaultMaxHeadBytes;

    /// <summary>A snapshot is due after this many entries, but see <see cref="SnapshotLeastShareOfState"/>.</summary>
    public int SnapshotEveryEntries { get; init; } = StoreLimits.DefaultSnapshotEveryEntries;

    /// <summary>
    /// A snapshot is also due after this many bytes of events, but see <see cref="SnapshotLeastShareOfState"/>.
    /// </summary>
    public int SnapshotEveryEventBytes { get; init; } = 4 * 1024 * 1024;

    /// <summary>
    /// No snapshot is due before the events since the last one come to this fraction of its size. Snapshots of a large
    /// state then cost no more than a constant multiple of the events.
    /// </summary>
    public double SnapshotLeastShareOfState { get; init; } = 0.25;

    /// <summary>
    /// The minimum bytes that an entry counts towards <see cref="SnapshotLeastShareOfState"/>, for a store in which
    /// each entry costs a starting broker a request.
    /// </summary>
    public int SnapshotMinEntryBytes { get; init; }

    /// <summary>The most entries that one read brings.</summary>
    internal int EntriesAtOnce => Math.Min(SnapshotEveryEntries, StoredLog.EntriesAtOnce);

    /// <summary>
    /// Whether to delete entries before the last snapshot but one, unless records are still read from their payloads.
    /// </summary>
    public bool Trims { get; init; } = true;

    /// <summary>
    /// The place of checkpoints, and a function for the length of the history, which returns null while that is not
    /// known. Null for a log without a history.
    /// </summary>
    public (IBlobStore Objects, Func<TimeSpan?> Length)? History { get; init; }

    /// <summary>Whether the replica reads a log that is not open. It then refuses commands.</summary>
    public bool ReadsStandby { get; init; }

    /// <summary>Whether the replica refuses commands also if its log is open.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>Reads the catalog to its end, so that the length of the history is current.</summary>
    public Func<Task> CatchUpSettingsAsync { get; init; } = static () => Task.CompletedTask;

    /// <summary>
    /// The replica pauses after this many commits in a row without one of another broker (<see cref="Turn"/>).
    /// </summary>
    public int CommitsInARow { get; init; } = 8;

    /// <summary>
    /// The least time between two such pauses if none of the last <see cref="CompanyEntries"/> entries is another
    /// broker's. A broker alone loses only time by pausing, and a broker that comes later can append in the next pause.
    /// Such a broker usually connects and forwards, so with links the pauses delay fewer than 1 % of the records.
    /// </summary>
    public TimeSpan GiveWayAloneEvery => TimeSpan.FromSeconds(Peers is null ? 5 : 20);

    /// <summary>
    /// After this many entries without one of another broker, the replica assumes that no other broker writes to the
    /// log.
    /// </summary>
    public int CompanyEntries { get; init; } = 8192;

    /// <summary>
    /// The first wait after a failure of the store or a conflict. Each further wait doubles, up to a limit, and is
    /// partly random.
    /// </summary>
    public TimeSpan FirstBackoff { get; init; } = TimeSpan.FromMilliseconds(5);

    /// <summary>
    /// The longest wait after a conflict. It is short since the winner does not wait: a loser with ever longer waits
    /// would never win.
    /// </summary>
    public TimeSpan MaxConflictBackoff { get; init; } = TimeSpan.FromMilliseconds(20);

    /// <summary>The longest wait after a failure of the store.</summary>
    public TimeSpan MaxBackoff { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>The time for which a full store is tried again before clients are told that there is no room.</summary>
    public TimeSpan RoomPatience { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The pause after clients were told that the store is full, so that many clients that try again do not keep the
    /// store busy.
    /// </summary>
    public TimeSpan RoomPause { get; init; } = TimeSpan.FromMilliseconds(250);

    /// <summary>Whether the store has room. All replicas of one store share the object.</summary>
    public StoreRoom Room { get; init; } = new();

    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>Reveals the time that <see cref="TimeProvider"/> has missed; null if the store reports none.</summary>
    public StoreClock? StoreClock { get; init; }

    /// <summary>The time since a timestamp, including time for which the machine's clocks were frozen.</summary>
    internal TimeSpan AgeOf(long timestamp) =>
        TimeProvider.GetElapsedTime(timestamp) + (StoreClock?.MissedSince(timestamp) ?? TimeSpan.Zero);

    /// <summary>The source of random waits and of the writer's nonce. Simulations replace it.</summary>
    public Random Random { get; init; } = Random.Shared;

    /// <summary>
    /// Called with one line for the operator, for example about an unusable snapshot. Must not throw.
    /// </summary>
    public Action<string>? OnNotice { get; init; }

    /// <summary>
    /// Called with one line for each failed request that is tried again. Without a value <see cref="OnNotice"/> is
    /// called. Must not throw.
    /// </summary>
    public Action<string>? OnTrouble
    {
        get => field ?? OnNotice;
        init;
    }

    /// <summary>
    /// The time for which opening the log is tried again while the store fails. Later the replica tries for ever.
    /// </summary>
    public StorePatience Patience { get; init; } = StorePatience.None;

    /// <summary>
    /// Called with the length of a snapshot, in bytes, before it is read into a state. Must not throw.
    /// </summary>
    public Action<long>? OnSnapshot { get; init; }

    /// <summary>Makes the waits between the attempts of one request.</summary>
    internal Backoff Backoff(TimeSpan longest) => new(FirstBackoff, longest, TimeProvider, Random);
}
