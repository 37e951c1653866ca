using System.Net;
using System.Runtime.CompilerServices;
using Tansu.Broker.Advice;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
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
    /// <summary>Longer than the pause of 100 ms after which librdkafka sends a failed batch again.</summary>
    private static readonly TimeSpan FirstBatchWithin = TimeSpan.FromMilliseconds(250);

    private readonly ConditionalWeakTable<ConnectionInfo, ProducerWatch> _watches = [];
    private bool _isStoreFast;

    public AliasGrants Grants => grants;

    public ClientAdvice Advice => advice;

    /// <summary>The most aliases of a node; 0 if they are turned off.</summary>
    public int MostAliases => settings.Get(BrokerFlags.NodeAliases);

    /// <summary>Finds the watch for a Produce request; null on a fast store.</summary>
    public ProducerWatch? Of(RequestContext context)
    {
        if (!_watches.TryGetValue(context.Connection, out var watch) && IsStoreSlow())
        {
            watch = new ProducerWatch(this, context.Connection);
            _watches.AddOrUpdate(context.Connection, watch);
            context.ClientGone.UnsafeRegister(static ended => ((ProducerWatch)ended!).Close(), watch);
        }

        return watch;
    }

    /// <summary>
    /// Delays Metadata once, on a connection that may replace the broken one of an alias. The batches behind the
    /// request then name the producer, which would otherwise lose its aliases whenever a broker fails.
    /// </summary>
    public Task UntilProducerKnownAsync(ConnectionInfo connection)
    {
        if (connection is { IsReconnected: true, MetadataPause: null })
        {
            var mayBeAlias = !_watches.TryGetValue(connection, out _)
                && grants.AreUsedBy(connection.Principal)
                && ClientLibraries.Of(connection.Software) != ClientLibrary.Other;
            connection.MetadataPause = Task.Delay(mayBeAlias ? FirstBatchWithin : default, connection.TimeProvider);
        }

        return connection.MetadataPause ?? Task.CompletedTask;
    }

    /// <summary>The layout for a Metadata response; null for the usual leaders.</summary>
    public ProducerLayout? LayoutFor(RequestContext context, LiveNodes nodes) =>
        _watches.TryGetValue(context.Connection, out var watch) ? watch.Tell(context, nodes) : null;

    /// <summary>The nodes that the client of a request is told.</summary>
    public LiveNodes NodesFor(RequestContext context) => nodesFor(context);

    /// <summary>The aliases that the client of a request could use.</summary>
    public NodeAliases Usable(RequestContext context, ClientLibrary library, LiveNodes nodes)
    {
        var connection = context.Connection;

        // A balancer may end TLS unseen. Only a socket at an advertised address shows that there is no balancer.
        var isDirect = nodes.All.Any(node => node.Port == connection.LocalEndpoint?.Port
            && IPAddress.TryParse(node.Host, out var address) && address.Equals(connection.LocalEndpoint.Address));
        var encrypts = settings.Listeners.Any(listener => listener.Name == connection.Listener && listener.Encrypts);
        return NodeAliases.For(library, nodes, mayHaveTls: encrypts || !isDirect, MostAliases);
    }

    /// <summary>Whether commits are slow enough for windows to matter.</summary>
    public bool IsStoreSlow()
    {
        if (!_isStoreFast && !isStoreSlow())
        {
            _isStoreFast = true;
        }

        return !_isStoreFast;
    }
}
