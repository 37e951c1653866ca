using Tansu.Broker.Access;
using Tansu.Broker.Network;
using Tansu.Domain;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Leaders;

/// <summary>
/// The leader and replicas of each partition, for one response. A manual assignment, or else placement, picks them
/// among the nodes that were live when the request came.
/// </summary>
internal sealed class PartitionLeaders(TopicAccess broker, LiveNodes nodes)
{
    private readonly int[] _ids = [.. nodes.All.Select(static node => node.Id)];
    private readonly LiveNodes[] _zones = [.. nodes.Zones.Select(nodes.InZone)];
    private readonly Dictionary<(TopicId Topic, int PartitionCount, string? Zone), int[]> _leaders = [];
    private readonly Dictionary<(int Leader, int ReplicationFactor), int[]> _replicas = [];

    /// <inheritdoc cref="TopicAccess.LeaderEpoch"/>
    public int Epoch { get; } = broker.LeaderEpoch;

    /// <summary>The leader's id.</summary>
    public int Of(Topic topic, int partition) => nodes.Serving is [var only] ? only
        : PreferredOf(topic, partition) is [var preferred, ..] ? preferred
        : LeadersIn(nodes, topic)[partition];

    /// <summary>
    /// The replicas, all in sync and the leader first. Their number is the topic's replication factor, since tools
    /// compare it with what they asked for. But each zone has a replica, because Java's consumer fetches only from
    /// listed replicas (KIP-392). A manual assignment gets no such replicas.
    /// The array is shared and must not be changed.
    /// </summary>
    public int[] ReplicasOf(Topic topic, int partition)
    {
        if (PreferredOf(topic, partition) is [_, ..] preferred)
        {
            return Fill(preferred, topic.ReplicationFactor);
        }

        var leader = Of(topic, partition);
        if (_zones.Length > 0 && nodes.Zone is null)
        {
            var elsewhere = _zones.Where(zone => zone.Zone != nodes.RackOf(leader));
            int[] ofZones = [leader, .. elsewhere.Select(zone => LeadersIn(zone, topic)[partition])];
            return Fill(ofZones, topic.ReplicationFactor);
        }

        if (!_replicas.TryGetValue((leader, topic.ReplicationFactor), out var replicas))
        {
            replicas = Fill([leader], topic.ReplicationFactor);
            _replicas.Add((leader, topic.ReplicationFactor), replicas);
        }

        return replicas;
    }

    /// <summary>The leader with its address.</summary>
    public LeaderHint HintOf(Topic topic, int partition)
    {
        var id = Of(topic, partition);
        return new(nodes.All[Array.IndexOf(_ids, id)], nodes.RackOf(id), Epoch);
    }

    /// <summary>The replica from which a consumer in a rack reads; null if the rack has none.</summary>
    public int? ReplicaIn(string rack, Topic topic, int partition) =>
        ReplicasOf(topic, partition).Where(id => nodes.RackOf(id) == rack).Cast<int?>().FirstOrDefault();

    /// <summary>The most replicas that a partition has for the sake of zones.</summary>
    public static int MostForZones(LiveNodes nodes) => nodes.Zone is null ? nodes.Zones.Count() + 1 : 1;

    /// <summary>
    /// Adds the next nodes by id up to the replication factor. If there are too few, nodes are repeated: tools would
    /// wait for nodes that do not exist.
    /// </summary>
    private int[] Fill(int[] first, int replicationFactor)
    {
        if (first.Length >= replicationFactor)
        {
            return first;
        }

        var leader = Array.IndexOf(_ids, first[0]);
        int[] distinct = [.. first.Union(_ids[leader..]).Union(_ids)];
        return [.. Enumerable.Range(0, replicationFactor).Select(index => distinct[index % distinct.Length])];
    }

    private int[] PreferredOf(Topic topic, int partition) =>
        PreferredReplicas.among(_ids, nodes.Serving, topic, partition);

    private int[] LeadersIn(LiveNodes among, Topic topic)
    {
        var key = (topic.Id, topic.PartitionCount, among.Zone);
        if (!_leaders.TryGetValue(key, out var leaders))
        {
            leaders = Place(among, topic);
            _leaders.Add(key, leaders);
        }

        return leaders;
    }

    private int[] Place(LiveNodes among, Topic topic) =>
        among.LeadersOf(topic, partition => broker.ShardOf(topic, partition).Index);
}
