using Tansu.Adapters.Stores;
using Tansu.Log;

namespace Tansu.Engine.Guards;

/// <summary>
/// Keeps a store that has lost its cluster object from being taken for a new one. A new cluster object could name
/// another number of shards.
/// </summary>
internal static class ClusterGuard
{
    /// <summary>Puts a lost cluster object back from its copy. Call this before the cluster object is read.</summary>
    /// <exception cref="StoreRefusedException">
    /// The store has been used, and both the object and its copy are lost.
    /// </exception>
    public static async Task RestoreAsync(IStore store, Action<string>? onNotice, CancellationToken cancellationToken)
    {
        if (store.Marks is null || await store.FindClusterAsync(cancellationToken) is not null)
        {
            return;
        }

        var (isUsed, copy) = await new StoreMarks(store.Marks, onNotice).FindClusterAsync(cancellationToken);
        isUsed = isUsed || await HasEntriesAsync(
            await store.OpenLogAsync(StoredLog.CatalogName, cancellationToken), cancellationToken);

        // Look again: another broker may have created the cluster meanwhile.
        if (!isUsed || await store.FindClusterAsync(cancellationToken) is not null)
        {
            return;
        }

        if (copy is null)
        {
            throw new StoreRefusedException(
                $"{store.Description} has logs, but its cluster object is missing. Restore the cluster object from a "
                    + "backup of any age.");
        }

        await store.GetOrCreateClusterAsync(copy, cancellationToken);
        onNotice?.Invoke("the cluster object was missing; it was restored from its copy");
    }

    /// <summary>
    /// Compares the cluster object with its copy, since PostgreSQL has no checksum for it. Writes a missing copy.
    /// </summary>
    /// <exception cref="StoreRefusedException">The two differ.</exception>
    public static async Task CompareAsync(
        IStore store, Action<string>? onDamage, bool isReadOnly, CancellationToken cancellationToken)
    {
        if (store.Marks is null || await store.FindClusterAsync(cancellationToken) is not { } cluster)
        {
            return;
        }

        var marks = new StoreMarks(store.Marks, onDamage);
        var copy = await marks.ReadClusterAsync(cluster.Length, cancellationToken);
        if (copy is not null && !copy.AsSpan().SequenceEqual(cluster))
        {
            throw new StoreRefusedException(
                $"the cluster object of {store.Description} differs from its copy {StoreMarks.Prefix}cluster: it is "
                + "corrupt or from another cluster. Move it aside, and a broker will restore it from the copy at "
                + "startup.")
            {
                IsDamage = true,
            };
        }

        if (copy is null && !isReadOnly)
        {
            try
            {
                await marks.WriteClusterAsync(cluster, cancellationToken);
            }
            catch (StoreUnavailableException)
            {
                // The next start tries again. The start's first entry reports a store that takes no writes.
            }
        }
    }

    /// <summary>Whether a store has held a cluster, even if its cluster object is lost.</summary>
    public static async Task<bool> HasMarksAsync(IStore store, CancellationToken cancellationToken) =>
        store.Marks is { } marks && await new StoreMarks(marks, null).FindClusterAsync(cancellationToken) is (true, _);

    private static async Task<bool> HasEntriesAsync(IEventLog log, CancellationToken cancellationToken)
    {
        try
        {
            return (await log.ReadHeadsAsync(0, StoredLog.EntriesAtOnce, cancellationToken)).Count > 0;
        }
        catch (EntryMissingException)
        {
            return true;
        }
    }
}
