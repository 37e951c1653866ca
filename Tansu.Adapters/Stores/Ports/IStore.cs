using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>Keeps a whole cluster durably: its logs, its objects and the cluster object.</summary>
/// <remarks>
/// All members may be called from any thread. Disposing the store waits for writes under way, disposes the logs, and
/// releases locks and connections.
/// </remarks>
public interface IStore : IAsyncDisposable
{
    /// <summary>
    /// Kind and place of the store for the start line, such as <c>file /var/lib/tansu</c>. Never contains secrets.
    /// </summary>
    string Description { get; }

    /// <summary>Limits and defaults that callers should follow on this store.</summary>
    StoreLimits Limits { get; }

    /// <summary>The estimate from this broker's writes to the logs' store. A local store has none.</summary>
    Speed Speed => SpeedModule.unknown;

    /// <summary>Objects outside the logs.</summary>
    IBlobStore Blobs { get; }

    /// <summary>
    /// The place for the data objects that producers wait for. <see cref="Blobs"/> reads, lists and deletes them too.
    /// </summary>
    IBlobStore PayloadBlobs => Blobs;

    /// <summary>Like <see cref="PayloadBlobs"/>, for objects that bypass the log store; null with one store.</summary>
    IBlobStore? BypassBlobs => null;

    /// <summary>The objects that lie beside the logs. Brokers can use them while a data store is away.</summary>
    IBlobStore FirstBlobs => Blobs;

    /// <summary>The settings of the buckets that hold this store.</summary>
    IEnumerable<BucketPolicies> Buckets => [];

    /// <summary>The standbys of the database that holds this store; null for other stores.</summary>
    PostgresStandbys? Standbys => null;

    /// <summary>The data store, with the objects that are not in <see cref="FirstBlobs"/>; null if none.</summary>
    DataStoreConnection? Data => null;

    /// <summary>The store of the logs alone.</summary>
    IStore First => this;

    /// <summary>The room on the disk or in memory; null if the store does not track it.</summary>
    DiskRoom? Room => null;

    /// <summary>The database's timeline; 0 if unknown, and for other stores.</summary>
    long Timeline => 0;

    /// <summary>Faults when another broker takes the directory, or the database rolls back; else null.</summary>
    Task? Lost => null;

    /// <summary>Counts the requests that an object store charges for; null for other stores.</summary>
    S3Requests? Requests => null;

    /// <summary>The measures of the requests to the store of the logs; null if they are not measured.</summary>
    StoreMeasures? Measures => null;

    /// <summary>
    /// Holds the objects named <c>marks/…</c>, by which brokers notice that a log is missing. Null for a store that
    /// ends with its process.
    /// </summary>
    /// <remarks>A backup copies marks before the logs, and other objects after them.</remarks>
    IBlobStore? Marks => null;

    /// <summary>
    /// Reads the cluster object; null if there is none. Every store with <see cref="Marks"/> has this.
    /// </summary>
    ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) => default;

    /// <summary>
    /// Checks with one request that the store holds nothing at all, so that a new cluster need not search it for the
    /// remains of an old one. False if the store has something, or cannot tell.
    /// </summary>
    /// <param name="logNames">The logs that the caller opens next. They need no search in an empty store.</param>
    /// <param name="cancellationToken">Abandons the check.</param>
    ValueTask<bool> ProveEmptyAsync(IEnumerable<string> logNames, CancellationToken cancellationToken) => new(false);

    /// <summary>Lists the numbers of a log's entries from one on; null if reading them is as cheap.</summary>
    IAsyncEnumerable<long>? ListEntriesAsync(string logName, long first, CancellationToken cancellationToken) => null;

    /// <summary>
    /// Opens a log, and creates it if necessary. Calls with the same name return the same instance until it is
    /// disposed.
    /// </summary>
    /// <remarks>
    /// Where the store can detect damage, it does so here. It cuts off an incomplete last entry, which was never
    /// acknowledged, and reports that as a notice. It refuses a log with any other damage.
    /// </remarks>
    /// <param name="name">
    /// Lower-case letters, digits and <c>-</c>, beginning with a letter, at most 64 characters.
    /// </param>
    /// <param name="cancellationToken">Abandons the opening.</param>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    /// <exception cref="StoreRefusedException">
    /// The log is damaged or cannot be reached. The message says where, and what to do.
    /// </exception>
    ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken);

    /// <summary>
    /// Returns the cluster object (number of shards, cluster id, format version). Stores <paramref name="proposed"/> as
    /// the cluster object first if there is none.
    /// </summary>
    /// <remarks>
    /// Of several concurrent callers, in any process, exactly one stores its proposal. The object is durable when the
    /// task completes.
    /// </remarks>
    /// <param name="proposed">The object to store if there is none. Must not be empty.</param>
    /// <param name="cancellationToken">Abandons the call. The object may then exist or not.</param>
    /// <returns>The stored object. Every caller gets the same one at any time.</returns>
    ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken);
}
