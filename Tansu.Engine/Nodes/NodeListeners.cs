using Microsoft.FSharp.Collections;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Nodes;

using Addresses = IReadOnlyDictionary<string, (string Host, int Port)>;

/// <summary>
/// Knows the addresses of all nodes' further listeners. The address of a node's first listener is in its
/// <see cref="Node"/>. Safe to use from any thread.
/// </summary>
/// <param name="selfId">The id of this broker's node.</param>
/// <param name="own">
/// The further listeners of this broker. Another broker behind the same address may have stored different ones.
/// </param>
/// <param name="leftBeside">Returns the nodes that have left while a node was live.</param>
internal sealed class NodeListeners(int selfId, Addresses own, Func<int, IEnumerable<Node>> leftBeside)
{
    private readonly FSharpMap<string, (string Host, int Port)> _own = MapOf(own);

    /// <summary>
    /// Returns the command that stores a node's further listeners; null if the catalog already has them.
    /// </summary>
    public static CatalogCommand? Change(CatalogState catalog, int nodeId, Addresses listeners) =>
        MapOf(listeners) is var wanted && wanted.Equals(Catalog.listenersOf(catalog, nodeId))
            ? null
            : CatalogCommand.NewSetListeners(nodeId, wanted);

    /// <summary>
    /// Returns the nodes with the addresses of their listeners of this name. A node without such a listener keeps its
    /// address. Nodes with the same address appear as one.
    /// </summary>
    public LiveNodes AddressesOf(string listener, LiveNodes nodes, CatalogState catalog) =>
        catalog.Listeners.IsEmpty && _own.IsEmpty
            ? nodes
            : (nodes with
            {
                All = [.. nodes.All.Select(node => AddressOf(listener, node, catalog))],
                JustLeft = [.. nodes.JustLeft.Select(node => AddressOf(listener, node, catalog))],
            }).OnePerAddress(sharers => StandIn(listener, sharers, catalog));

    /// <summary>Whether another of these nodes advertises this broker's address for a further listener.</summary>
    public bool IsShared(string listener, LiveNodes nodes, CatalogState catalog) =>
        nodes.All.Any(node => node.Id != selfId && HasOwnAddress(listener, node, catalog));

    /// <summary>Whether all nodes that ever were have this broker's address for a further listener.</summary>
    public bool IsOnlyAddress(string listener, CatalogState catalog) =>
        catalog.Nodes.Values.All(node => HasOwnAddress(listener, node, catalog));

    /// <summary>Whether a node's clients may arrive here, because it has the address of a further listener.</summary>
    public bool HasOwnAddress(Node node, CatalogState catalog) =>
        own.Keys.Any(listener => HasOwnAddress(listener, node, catalog));

    /// <summary>The id under which <see cref="AddressesOf"/> lists this broker.</summary>
    public int OwnIdBehind(string listener, LiveNodes nodes, CatalogState catalog) =>
        AddressesOf(listener, nodes, catalog).All.FirstOrDefault(node => HasOwnAddress(listener, node, catalog))?.Id
        ?? selfId;

    private static FSharpMap<string, (string Host, int Port)> MapOf(Addresses listeners) =>
        Maps.Of(listeners.Select(static listener => (listener.Key, listener.Value)));

    /// <summary>
    /// The node that is listed for an address. If nodes share the address, or did until one left, that is the first
    /// node that ever had it. So restarts do not change the id for clients.
    /// </summary>
    private Node StandIn(string listener, IEnumerable<Node> live, CatalogState catalog)
    {
        var one = live.First();
        IEnumerable<Node> AtAddress(IEnumerable<Node> nodes) => nodes
            .Select(node => AddressOf(listener, node, catalog))
            .Where(node => (node.Host, node.Port) == (one.Host, one.Port));
        var isShared = live.Skip(1).Any() || AtAddress(leftBeside(one.Id)).Any();
        return isShared ? AtAddress(catalog.Nodes.Values).FirstOrDefault(one) : one;
    }

    private bool HasOwnAddress(string listener, Node node, CatalogState catalog) =>
        own.TryGetValue(listener, out var address)
        && AddressOf(listener, node, catalog) is var other
        && (other.Host, other.Port) == address;

    private Node AddressOf(string listener, Node node, CatalogState catalog)
    {
        foreach (var (name, (host, port)) in node.Id == selfId ? _own : Catalog.listenersOf(catalog, node.Id))
        {
            if (name.Equals(listener, StringComparison.OrdinalIgnoreCase))
            {
                return new Node(node.Id, host, port, node.LeaseUntilMs);
            }
        }

        return node;
    }
}
