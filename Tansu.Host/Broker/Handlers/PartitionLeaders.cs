using Tansu.Adapters.Nodes;
using Tansu.Domain;
using Tansu.Host.Access;

namespace Tansu.Host.Handlers;

/// <summary>
/// The leader and replicas of each partition, for one response. Placement picks the leader for the partition's shard
/// among the nodes that were live when the request came.
/// </summary>
internal sealed class PartitionLeaders(TopicAccess broker, LiveNodes nodes)
{
    private readonly Dictionary<(int Shard, int ReplicationFactor), int[]> _replicas = [];

    /// <summary>The leader's id.</summary>
    public int Of(Topic topic, int partition) => ReplicasOf(topic, partition)[0];

    /// <summary>
    /// The replicas, all in sync and the leader first. Their number is the topic's replication factor, since tools
    /// compare it with what they asked for. The other replicas are the next nodes by id. If there are fewer nodes than
    /// replicas, nodes are repeated: tools would wait for nodes that do not exist. The array is shared and must not be
    /// changed.
    /// </summary>
    public int[] ReplicasOf(Topic topic, int partition)
    {
        var shard = broker.ShardOf(topic, partition).Index;
        if (!_replicas.TryGetValue((shard, topic.ReplicationFactor), out var replicas))
        {
            int[] ids = [.. nodes.All.Select(static node => node.Id)];
            var leader = Array.IndexOf(ids, nodes.LeaderOf(shard).Id);
            replicas = new int[topic.ReplicationFactor];
            for (var index = 0; index < replicas.Length; index++)
            {
                replicas[index] = ids[(leader + index) % ids.Length];
            }

            _replicas.Add((shard, topic.ReplicationFactor), replicas);
        }

        return replicas;
    }
}
