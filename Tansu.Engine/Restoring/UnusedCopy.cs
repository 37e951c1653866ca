using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>
/// A backup or a fork on which no broker has started. Its moment is the time of its catalog. A shard may have later
/// entries of a repair, which belong to that moment, or the state of a restore that has not finished.
/// </summary>
internal static class UnusedCopy
{
    /// <summary>Whether a cluster is such a copy.</summary>
    public static bool Is(ClusterObject identity, CatalogState catalog) =>
        identity.CopyOf.Length > 0 && identity.StoreId == Guid.Empty && catalog.Nodes.IsEmpty;

    /// <summary>Whether a restore has begun to replace the states. It begins with shard 0.</summary>
    public static async Task<bool> IsUnfinishedAsync(
        IStore store, ClusterObject identity, Published<CatalogState> catalog, CancellationToken cancellationToken)
    {
        if (!Is(identity, catalog.State))
        {
            return false;
        }

        var log = await PastCluster.Of(store, identity).ShardAsync(0, cancellationToken);
        try
        {
            return (await log.ReadCopiedAsync(catalog.TimeMs, cancellationToken)).IsReplaced;
        }
        catch (EntryMissingException)
        {
            // Only a later restore, or a broker that has started meanwhile, trims the entries of the moment.
            return true;
        }
    }

    /// <summary>Makes the refusal of a copy that is not whole.</summary>
    public static StoreRefusedException Unfinished(IStore store) => new(
        $"the restore or fork into {store.Description} has not finished. Run `tansu restore` again, or delete the "
        + "store of a fork and fork again. If the source of a backup is gone, `tansu restore` can copy the backup's "
        + "last complete recovery point into another store.");
}
