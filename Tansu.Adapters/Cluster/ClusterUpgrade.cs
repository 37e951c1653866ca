using Tansu.Adapters.Log;
using Tansu.Domain;

namespace Tansu.Adapters;

/// <summary>
/// Brings the shards to the catalog's format level. The catalog's event is the decision, so any broker can do the rest
/// after a crash. The event in each shard keeps older brokers from appending there.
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
}
