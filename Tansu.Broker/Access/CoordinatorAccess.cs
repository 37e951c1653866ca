using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Engine;

namespace Tansu.Broker.Access;

/// <summary>Reads the ends of the shards that hold groups and transactional ids.</summary>
internal abstract class CoordinatorAccess(BrokerAccess common) : BrokerAccess(common)
{
    /// <summary>The error while the store does not answer: clients look for the coordinator and ask again.</summary>
    public const ErrorCode NotNow = ErrorCode.CoordinatorNotAvailable;

    /// <summary>The shards of the groups and transactional ids for which this broker is named as coordinator.</summary>
    public ClusterShard[] CoordinatedShards(RequestContext context)
    {
        var nodes = Cluster.Nodes;
        var listed = context.Connection.ListedNodeId ?? Cluster.Self.Id;
        var shards = Cluster.Shards.Append(Cluster.LocalShard).OfType<ClusterShard>();
        return [.. shards.Where(shard => nodes.CoordinatorOf(shard.Index).Id == listed)];
    }

    /// <summary>Learns what other brokers have done to these groups or transactional ids.</summary>
    /// <returns>NONE, or the error to answer if the store does not.</returns>
    public ValueTask<ErrorCode> CatchUpCoordinatorsAsync(IEnumerable<string> keys) =>
        CatchUpCoordinatorsAsync(keys.Select(key => Cluster.ShardOf(key)).Distinct());

    /// <summary>Learns what other brokers have done to the groups and transactional ids of these shards.</summary>
    /// <returns>NONE, or the error to answer if the store does not.</returns>
    public async ValueTask<ErrorCode> CatchUpCoordinatorsAsync(IEnumerable<ClusterShard> shards)
    {
        try
        {
            await Task.WhenAll(shards.Select(shard => shard.Replica.CatchUpForRequestAsync(Settings.CatchUpTimeout)));
            return ErrorCode.None;
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure))
        {
            return NotNow;
        }
    }
}
