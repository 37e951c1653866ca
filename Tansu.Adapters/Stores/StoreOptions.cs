namespace Tansu.Adapters.Stores;

/// <summary>Options for opening a store. The defaults suit a broker.</summary>
public sealed record StoreOptions
{
    /// <summary>The defaults.</summary>
    public static StoreOptions Default { get; } = new();

    /// <summary>The options for reading a store while its brokers may be running. Reports nothing.</summary>
    public static StoreOptions Reading { get; } = new() { IsReadOnly = true, IsBesideBroker = true };

    /// <summary>
    /// Receives notices, each a line, that an operator should know but need not act on at once. Examples are an
    /// incomplete last entry that was cut off, a rebuilt index, and a damaged snapshot that was skipped.
    /// </summary>
    /// <remarks>The store calls it on any thread. The callback must not throw.</remarks>
    public Action<string>? OnNotice { get; init; }

    /// <summary>
    /// Receives the notices about a damaged snapshot, index or hint, which the store can do without. By default they go
    /// to <see cref="OnNotice"/>.
    /// </summary>
    public Action<string>? OnDamage { get => field ?? OnNotice; init; }

    /// <summary>
    /// Whether the store must not create, repair or remove anything. It then refuses a missing directory, table or log,
    /// and the caller must write nothing but the holds of forks and restores.
    /// </summary>
    /// <remarks>A File store is locked nevertheless, so that no broker changes it meanwhile.</remarks>
    public bool IsReadOnly { get; init; }

    /// <summary>
    /// Whether a read-only File store does without the lock. A broker may then change the directory, so a read may fail
    /// although nothing is damaged. The store shows each log as it was when it was opened.
    /// </summary>
    public bool IsBesideBroker { get; init; }

    /// <summary>Whether a read-only File store opens a directory without a cluster object.</summary>
    public bool MayBeEmpty { get; init; }

    /// <summary>Whether a File store keeps room for deleting (<see cref="DiskRoom"/>), as a broker's does.</summary>
    public bool KeepsRoom { get; init; }

    /// <summary>Memory store: the size at which it acts like a full disk; null for no limit.</summary>
    public long? MemoryCapacityBytes { get; init; }

    /// <summary>
    /// Whether the caller is a broker, which reloads after <see cref="StoreRolledBackException"/>. S3 and Azure then
    /// look for rollbacks. PostgreSQL then reports every failover, since a broker relies on its peers' commits too.
    /// </summary>
    public bool EndsAtFailover { get; init; }

    /// <summary>PostgreSQL: of several servers, those with an older timeline are former primaries.</summary>
    public long MinTimeline { get; init; }

    /// <summary>The clock for the store's own timers, and for the ages of objects on the Memory store.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>Receives the time in each response of a store behind a network. Stores must not share it.</summary>
    public StoreClock? Clock { get; init; }

    /// <summary>File store: the size in bytes beyond which a log continues in a new file; 64 MiB by default.</summary>
    public long FileRollBytes { get; init; } = 64L * 1024 * 1024;

    /// <summary>
    /// File store: how many sealed log files stay open for reading, all logs together; 32 by default.
    /// </summary>
    public int MaxOpenFiles { get; init; } = 32;

    /// <summary>
    /// Stores behind a network: the time limit of a request, to which the time for its bytes is added; 10 s by default.
    /// A request that has made progress within this time never times out.
    /// </summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Stores behind a network: the most attempts of a request (<see cref="StoreRetries"/>).</summary>
    public int MaxAttempts { get; init; } = 5;

    /// <summary>Counts the retries; null if nobody needs to know.</summary>
    public RetryCounts? Retries { get; init; }

    /// <summary>S3 and Azure: whether a late request is sent a second time, as a broker's are.</summary>
    public bool Hedges { get; init; }

    /// <summary>
    /// S3: the time between the announcement of a trim and the deletion of the entries, by the store's clock; 1 h by
    /// default.
    /// </summary>
    /// <remarks>
    /// A writer that has not looked for 10 s checks before an append whether the log was trimmed beyond its next entry.
    /// So this time must be much longer.
    /// Values below a minute are for tests only.
    /// </remarks>
    public TimeSpan S3TrimGrace { get; init; } = TimeSpan.FromHours(1);

    /// <summary>
    /// S3 and Azure: the time after which a trim returns, and continues in the background; no limit by default.
    /// </summary>
    public TimeSpan S3TrimWait { get; init; } = Timeout.InfiniteTimeSpan;
}
