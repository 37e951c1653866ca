using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Finds the promotions that neither a replica nor a round of the follower meets.</summary>
internal sealed class PromotionWatch(FollowedCluster cluster, StorePair stores, StoreRoom? room)
{
    private readonly StoreFacts _atStart = TrackedStore.FactsOf(cluster.Identity, cluster.Catalog.Replica.Current);

    /// <summary>Returns the new role of the own store; null if there was no promotion.</summary>
    public async Task<StoreRole?> LookAsync(CancellationToken stopping)
    {
        if (!PairMachine.failovers(cluster.Catalog.State.EpochStarts).Equals(_atStart.Failovers))
        {
            // The broker has slept through a promotion of its store, and a snapshot has taken it past the notes.
            return StoreRole.Open;
        }

        // No round reaches the standby while the own store takes no entries.
        var isLost = cluster.Store.Measures?.Outage is { IsAway: true } || room?.Failure is not null;
        return isLost && await stores.HasOtherTakenOverAsync(_atStart, stopping) ? StoreRole.Fenced : null;
    }
}
