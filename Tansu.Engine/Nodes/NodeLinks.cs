using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Nodes;

/// <summary>
/// Tells the registry which nodes are linked, and ends the lease of a node whose last broker is gone. Brokers without
/// links, and those that start later, then find that in the catalog.
/// </summary>
/// <remarks>
/// A mistake heals itself: a broker that still runs behind the node's address reads the cut, and registers again.
/// </remarks>
internal sealed class NodeLinks(
    Peers peers, CatalogLog catalog, ClusterNodes nodes, NodeLease lease, TimeSpan storeTimeout)
{
    private readonly Lock _lock = new();

    /// <summary>Follows the links. Call this before the first one opens.</summary>
    public void Start() => peers.Changed += OnChanged;

    private void OnChanged(PeerCard broker, PeerChange change)
    {
        Learn();
        if (change == PeerChange.Linked)
        {
            // The broker has registered before it was linked, and an idle broker has not read that yet.
            lease.Job.Wake();
        }
        else if (change == PeerChange.Gone
            && broker.NodeId != nodes.Self.Id
            && peers.Linked.All(other => other.Card.NodeId != broker.NodeId))
        {
            _ = DeregisterAsync(broker.NodeId);
        }
    }

    private void Learn()
    {
        // Changes come on several threads, and an older list must not replace a newer one.
        lock (_lock)
        {
            nodes.Registry.LearnLinks(peers.Linked.Select(static peer => (peer.Card.NodeId, peer.Card.Rack)));
        }
    }

    /// <summary>Ends a node's lease. After a failure the lease ends by itself.</summary>
    private async Task DeregisterAsync(int nodeId)
    {
        await Task.Yield();
        await catalog.SubmitAsync(CatalogCommand.NewDeregisterNode(nodeId), storeTimeout).Settled();

        // A broker that starts dials the writer of the last entry, which may be the broker that has just left.
        await lease.RenewAsync().Settled();
    }
}
