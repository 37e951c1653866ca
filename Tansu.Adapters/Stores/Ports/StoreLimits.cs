namespace Tansu.Adapters.Stores;

/// <summary>Limits and defaults for brokers on one kind of store.</summary>
/// <param name="InlinePayloadBytes">The most bytes of record batches that an entry may carry.</param>
/// <param name="DefaultCommitInterval">
/// The default of <c>--commit-interval</c>: the shortest time between two commits of a log.
/// </param>
public sealed record StoreLimits(int InlinePayloadBytes, TimeSpan DefaultCommitInterval)
{
    /// <summary>Default of <see cref="SnapshotEveryEntries"/>.</summary>
    public const int DefaultSnapshotEveryEntries = 256;

    /// <summary>
    /// Whether several brokers may use the store at the same time, so that each must look for the entries of the
    /// others. False where a lock admits only one broker.
    /// </summary>
    public bool IsShared { get; init; } = true;

    /// <summary>
    /// The size of data objects in bytes, for stores where a request costs a round trip and a fee. Batches that do not
    /// fit into an entry are gathered into objects of about this size.
    /// </summary>
    /// <remarks>
    /// With 0, batches wait for the next entry. Only a single payload that is too large for any entry then becomes an
    /// object.
    /// </remarks>
    public int DataObjectBytes { get; init; }

    /// <summary>
    /// The time in which a store without <see cref="DataObjectBytes"/> should commit all admitted produce requests.
    /// Other commands queue after those. Null for a local store, which admits all requests.
    /// </summary>
    public TimeSpan? EntryBacklog { get; init; }

    /// <summary>Payloads from this length on go to a data store at once: their bytes outlast any round trip.</summary>
    public int LargePayloadBytes { get; init; } = 4 * 1024 * 1024;

    /// <summary>
    /// The preferred size of a read that costs a round trip. 0 for a local store, which needs no reading ahead.
    /// </summary>
    public int ReadAheadBytes { get; init; }

    /// <summary>
    /// The number of entries after which a snapshot is worthwhile
    /// (<c>Log.ReplicaOptions.SnapshotEveryEntries</c>).
    /// </summary>
    /// <remarks>
    /// A start reads up to about this many entries, at worst one by one. The number is large where such reads are cheap
    /// and writing a snapshot delays the commits beside it.
    /// </remarks>
    public int SnapshotEveryEntries { get; init; } = DefaultSnapshotEveryEntries;

    /// <summary>
    /// The minimum weight of an entry when the entries after a snapshot are compared with its size. Above 0 if a start
    /// needs a request for each entry. A graceful shutdown then saves snapshots too.
    /// </summary>
    public int SnapshotMinEntryBytes { get; init; }

    /// <summary>
    /// The default of <c>--node-lease-ms</c>: how long clients are told of a broker after its last sign of life. Each
    /// sign is a write to the store.
    /// </summary>
    public TimeSpan DefaultNodeLease { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// The largest age of the settings by which a broker judges records. Newer settings cost a read of the catalog.
    /// </summary>
    public TimeSpan MaxCatalogAge { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>Whether reads are free, so that even an idle broker may look at the catalog.</summary>
    public bool IsReadingFree { get; init; }

    /// <summary>
    /// Whether records are lost once they leave the cache. Such a store has nothing to compact and nothing worth
    /// keeping.
    /// </summary>
    public bool Forgets { get; init; }

    /// <summary>
    /// Whether servers exist that look like this store but break its promises. A broker then checks the store at its
    /// start.
    /// </summary>
    public bool NeedsVerification { get; init; }
}
