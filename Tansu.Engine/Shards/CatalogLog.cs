using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>
/// Brings the shards to the catalog's format level and retention epoch. The catalog's event is the decision, so any
/// broker can do the rest after a crash. The event in each shard keeps older brokers, or older plans, out of its log.
/// </summary>
public static class ClusterUpgrade
{
    /// <summary>Raises the level of each shard that is below the catalog's. Writes nothing if none is.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public static Task FinishUpgradeAsync(this Cluster cluster, TimeSpan timeout)
    {
        ArgumentNullException.ThrowIfNull(cluster);
        var level = cluster.Catalog.Level;
        return Task.WhenAll(cluster.Shards
            .Where(shard => shard.Replica.Current.State.Level < level)
            .Select(async shard => await shard.Replica.SubmitAsync(ShardCommand.NewRaiseShardLevel(level), Payload.None, timeout)));
    }

    /// <summary>Raises the retention epoch of those of the shards that are below the catalog's.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time, or has no room.</exception>
    internal static async Task SpreadEpochAsync(
        this Cluster cluster, IEnumerable<ClusterShard> shards, TimeSpan timeout)
    {
        var epoch = cluster.Catalog.RetentionEpoch;
        var command = ShardCommand.NewRaiseShardEpoch(epoch);
        try
        {
            await Task.WhenAll(shards
                .Where(shard => shard.Replica.Current.State.RetentionEpoch < epoch)
                .Select(async shard => await shard.Replica.SubmitAsync(command, Payload.None, timeout)));
        }
        catch (StoreUnavailableException full)
        {
            // Callers take a refusal to mean that nothing has changed, and the catalog has.
            throw new TimeoutException($"Not all shards know of a changed setting yet: {full.Message}", full);
        }
    }
}
