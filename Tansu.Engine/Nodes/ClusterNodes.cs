using Microsoft.FSharp.Collections;
using Tansu.Domain;

namespace Tansu.Engine.Nodes;

/// <summary>The own node, and the live nodes by the newest known catalog. Safe to use from any thread.</summary>
internal sealed class ClusterNodes(Node self, NodeRegistry registry, CatalogLog catalog)
{
    private readonly Lock _lock = new();
    private volatile FSharpMap<int, Node>? _learned;

    public Node Self => self;

    public NodeRegistry Registry => registry;

    public LiveNodes Live
    {
        get
        {
            Learn();
            return registry.Live();
        }
    }

    /// <summary>Whether another broker behind this node's address is in a region nearer to the store.</summary>
    public bool HasNearerBroker { get; set; }

    /// <summary>Whether this broker runs a shard's passes and timeouts.</summary>
    public bool Keeps(int shard) => !HasNearerBroker && Live.HousekeeperOf(shard).Id == self.Id;

    /// <summary>Chooses the shards that this node maintains.</summary>
    public ClusterShard[] KeptOf(ClusterShard[] shards)
    {
        var live = Live;
        return Array.FindAll(shards, shard => live.HousekeeperOf(shard.Index).Id == self.Id);
    }

    /// <summary>Takes over the nodes of the newest known catalog. The leases of changed nodes count from now.</summary>
    public void Learn()
    {
        if (ReferenceEquals(catalog.Replica.Current.State.Nodes, _learned))
        {
            return;
        }

        // Read under the lock: after a revocation, an older state would look like a renewal.
        lock (_lock)
        {
            var known = catalog.Replica.Current;
            registry.Learn(known.State.Nodes, known.TimeMs);
            _learned = known.State.Nodes;
        }
    }
}
