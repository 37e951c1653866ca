using Tansu.Domain;

namespace Tansu.Adapters.Nodes;

/// <summary>The live nodes, as this broker sees them at one moment.</summary>
/// <param name="All">Nodes that clients are told of, by id. This broker's node is always among them.</param>
/// <param name="Candidates">Ids of the nodes that may be named as leader or coordinator; never empty.</param>
/// <param name="ShardCount">Number of shards of the cluster.</param>
public sealed record LiveNodes(IReadOnlyList<Node> All, int[] Candidates, int ShardCount)
{
    private readonly Lazy<int[]> _leaders = new(() => Placement.leaders(ShardCount, Candidates));

    /// <summary>
    /// The node named to clients as leader of the shard's partitions and coordinator of its groups. Every broker
    /// accepts every request; one leader for each shard only avoids conflicts between brokers.
    /// </summary>
    /// <remarks>The shard may have been added since this moment.</remarks>
    public Node LeaderOf(int shard) => Find((shard < ShardCount ? _leaders.Value : Placement.leaders(shard + 1, Candidates))[shard]);

    /// <summary>The node named to clients as controller.</summary>
    public Node Controller => Find(Placement.controller(Candidates));

    /// <summary>Whether clients are told of this node.</summary>
    public bool Contains(int nodeId) => All.Any(node => node.Id == nodeId);

    private Node Find(int nodeId) => All.First(node => node.Id == nodeId);
}
