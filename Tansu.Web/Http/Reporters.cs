using Tansu.Engine;

namespace Tansu.Web.Http;

/// <summary>Brokers at one address are one node, and only one of them reports that node's shards and tables.</summary>
internal static class Reporters
{
    /// <summary>Whether this broker comes first among its node's linked brokers: by health, then by id.</summary>
    public static bool ReportsForNode(this Cluster cluster) => cluster.Peers is not { } peers
        || !peers.Linked.Any(peer => peer.Card.NodeId == cluster.Self.Id
            && (peer.IsUnwell == peers.IsUnwell ? peer.Card.Id < peers.Self.Id : peers.IsUnwell));

    /// <summary>The shards whose content this broker reports.</summary>
    public static ClusterShard[] ReportedShards(this Cluster cluster) =>
        cluster.ReportsForNode() ? [.. cluster.LedShards] : [];

    /// <summary>The number of live nodes, and of the further linked brokers that share them.</summary>
    public static int CountBrokers(this Cluster cluster)
    {
        int[] nodeIds = [cluster.Self.Id, .. cluster.Peers?.Well.Select(static peer => peer.Card.NodeId) ?? []];
        return cluster.Nodes.All.Count + nodeIds.Length - nodeIds.Distinct().Count();
    }
}
