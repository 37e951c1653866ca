using Tansu.Domain;
using Tansu.Domain.Clients;

namespace Tansu.Broker.Aliases;

/// <summary>The leaders that give each connection of one producer about six partitions (decision 0042).</summary>
/// <param name="Aliases">The aliases of each node that Metadata lists.</param>
/// <param name="Connections">The number of nodes and aliases that lead partitions.</param>
/// <param name="Nodes">The nodes among which partitions may move. Empty if each must stay on its own node.</param>
/// <param name="FirstNode">The index of the first connection's node, which spreads producers over the nodes.</param>
/// <param name="Groups">The groups of the producer's topics.</param>
internal sealed record ProducerLayout(
    NodeAliases Aliases, int Connections, int[] Nodes, int FirstNode, IReadOnlyDictionary<string, TopicGroups> Groups)
{
    /// <summary>The id of the node or alias that leads a partition in place of its usual leader.</summary>
    public int LeaderOf(int usualLeader, string topic, int partition)
    {
        var connection = ConnectionOf(topic, partition);
        return Nodes.Length == 0
            ? NodeAliases.IdOf(usualLeader, connection)
            : NodeAliases.IdOf(Nodes[(FirstNode + connection) % Nodes.Length], connection / Nodes.Length);
    }

    /// <summary>The number of a partition's connection. A topic without batches so far gets one of them.</summary>
    public int ConnectionOf(string topic, int partition) => Groups.TryGetValue(topic, out var groups)
        ? (groups.First + (partition % groups.Count)) % Connections
        : (int)(Placement.hashOf(topic) % (ulong)Connections);
}
