using System.Runtime.CompilerServices;
using Tansu.Broker.Advice;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Aliases;

/// <summary>Has a <see cref="ProducerWatch"/> for each connection that produces. Safe for any thread.</summary>
/// <param name="settings">The broker's settings.</param>
/// <param name="grants">The producers that are told aliases.</param>
/// <param name="advice">The warnings.</param>
/// <param name="nodesFor">Gets the nodes that the client of a request is told.</param>
/// <param name="isStoreSlow">Whether commits are slow enough for windows to matter. Once false, it stays so.</param>
internal sealed class ProducerWatches(
    BrokerSettings settings,
    AliasGrants grants,
    ClientAdvice advice,
    Func<RequestContext, LiveNodes> nodesFor,
    Func<bool> isStoreSlow)
{
    private readonly ConditionalWeakTable<ConnectionInfo, ProducerWatch> _watches = [];
    private bool _isStoreFast;

    public AliasGrants Grants => grants;

    /// <summary>Finds the watch for a producer's request; null on a fast store.</summary>
    public ProducerWatch? Of(RequestContext context, bool mayBeAlias = false)
    {
        if (context.Connection.IsOverHttp)
        {
            return null;
        }

        if (!_watches.TryGetValue(context.Connection, out var watch) && (mayBeAlias || IsSlowFor(context.Connection)))
        {
            watch = new ProducerWatch(this, context.Connection, new ProducerAdvice(advice, nodesFor));
            _watches.AddOrUpdate(context.Connection, watch);
            watch.Closing = context.ClientGone.UnsafeRegister(static ended => ((ProducerWatch)ended!).Close(), watch);
        }

        return watch;
    }

    /// <summary>Forgets all connections. Even the weak table lives as long as a key whose watch refers to it.</summary>
    public void DetachConnections()
    {
        foreach (var (_, watch) in _watches)
        {
            watch.Closing.Unregister();
        }

        _watches.Clear();
    }

    /// <summary>Finds the watch for a producer's Metadata request; null if the client cannot get aliases.</summary>
    public ProducerWatch? OfMetadata(RequestContext context) =>
        context.Connection.Has(Quirk.NeedsAliases) ? Of(context, grants.Expects(context.Connection)) : null;

    /// <summary>Counts a Metadata request, and returns its layout; null for the usual leaders.</summary>
    public ProducerLayout? LayoutFor(RequestContext context, LiveNodes nodes) =>
        _watches.TryGetValue(context.Connection, out var watch) ? watch.LayoutFor(context, nodes) : null;

    /// <summary>The nodes and connections that the client of a request could use.</summary>
    public AliasOffer OfferFor(RequestContext context, LiveNodes? nodes = null)
    {
        nodes ??= nodesFor(context);
        var hasTls = settings.Listeners.Any(one => one.Name == context.Connection.Listener && one.Encrypts);
        var spellings = context.Connection.Has(Quirk.MergesEqualAddresses)
            ? nodes.All.Min(node => HostSpellings.CountOf(node.Host, hasTls))
            : int.MaxValue;
        var most = settings.Get(BrokerFlags.NodeAliases);
        var spare = context.Connection.SpareConnectionsOf(context.Connection.Principal);
        return new(nodes.Candidates, nodes.IsSpread, most, spellings, spare);
    }

    /// <summary>Whether a connection's records take long enough for windows to matter.</summary>
    public bool IsSlowFor(ConnectionInfo connection) => connection.WaitsForDataStore || IsStoreSlow();

    private bool IsStoreSlow()
    {
        if (!_isStoreFast && !isStoreSlow())
        {
            _isStoreFast = true;
        }

        return !_isStoreFast;
    }
}
