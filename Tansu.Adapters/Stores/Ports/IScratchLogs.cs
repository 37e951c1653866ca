namespace Tansu.Adapters.Stores;

/// <summary>Temporary logs with which <see cref="StoreVerifier"/> checks whether a store keeps its promises.</summary>
internal interface IScratchLogs
{
    /// <summary>Whether the store allows only one write a second to an object (<see cref="S3KeyWrites"/>).</summary>
    bool LimitsWritesOfAnObject { get; }

    /// <summary>Whether the store is known to hold a cluster, so that an earlier start has checked it.</summary>
    bool HasCluster { get; }

    /// <summary>Rejects a server whose conditional writes are known to fail too rarely for a race to show it.</summary>
    /// <exception cref="StoreRefusedException">The server is unsafe.</exception>
    void ThrowIfKnownToBeUnsafe();

    /// <summary>
    /// Asks for the bucket's location type if the rack is a region of Fly. Returns it if it is not consistent across
    /// regions; null if it is, or if the server does not say.
    /// </summary>
    /// <exception cref="StoreException">The type is required, and Tigris or an outage withholds it.</exception>
    Task<string?> FindUnsafeLocationAsync(string rack, bool mustKnow, CancellationToken token);

    /// <summary>Opens a log whose name was never used, without looking for existing entries.</summary>
    IEventLog OpenScratch(string name);

    /// <summary>Whether a listing that begins after an entry's predecessor has that entry.</summary>
    Task<bool> ListsEntryAsync(string name, long number, CancellationToken cancellationToken);

    /// <summary>Deletes a scratch log, and the objects that checks of <c>If-Match</c> have left.</summary>
    /// <param name="name">The name of the scratch log.</param>
    /// <param name="entries">The number of entries in the log.</param>
    /// <param name="snapshots">The number of first entries that have a snapshot.</param>
    /// <param name="attempts">The number of calls to <see cref="ReplacesOnlyWhatWasReadAsync"/>.</param>
    /// <param name="cancellationToken">Abandons the deletion.</param>
    Task DropAsync(string name, long entries, int snapshots, int attempts, CancellationToken cancellationToken);

    /// <summary>
    /// Checks that the store replaces an object only if it is still the version that was read (<c>If-Match</c>).
    /// </summary>
    /// <param name="name">The name of the scratch log.</param>
    /// <param name="attempt">
    /// Number of the attempt, from 1. Each attempt has objects of its own, because late requests of earlier attempts
    /// may still change the older objects.
    /// </param>
    /// <param name="cancellationToken">Abandons the check.</param>
    Task<bool> ReplacesOnlyWhatWasReadAsync(string name, int attempt, CancellationToken cancellationToken);
}
