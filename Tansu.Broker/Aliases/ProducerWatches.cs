using System.Runtime.CompilerServices;
using Tansu.Broker.Advice;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Domain;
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

    /// <summary>Finds the watch for a producer's request; null on a fast store.</summary>
    public ProducerWatch? Of(RequestContext context)
    {
        if (!_watches.TryGetValue(context.Connection, out var watch) && IsStoreSlow())
        {
            watch = new ProducerWatch(this, context.Connection);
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

    /// <summary>
    /// Delays Metadata once, on a new connection that may be to an alias. The batches behind the request then identify
    /// the producer. A response without its aliases would make it close all of them.
    /// </summary>
    public Task UntilProducerKnownAsync(ConnectionInfo connection)
    {
        if (connection.MetadataPause is null)
        {
            var mayBeAlias = !_watches.TryGetValue(connection, out _)
                && grants.Expects(connection)
                && ClientLibraries.Of(connection.Software) != ClientLibrary.Other;
            connection.MetadataPause = Task.Delay(mayBeAlias ? FirstBatchWithin : default, connection.TimeProvider);
        }

        return connection.MetadataPause ?? Task.CompletedTask;
    }

    /// <summary>Notes the topics that a producer asks for, since their first batches may queue for seconds.</summary>
    public void NoteTopics(RequestContext context, IEnumerable<Topic> topics)
    {
        if (!_isStoreFast && ClientLibraries.Of(context.Connection.Software) != ClientLibrary.Other)
        {
            Of(context)?.NoteTopics(topics);
        }
    }

    /// <summary>The layout for a Metadata response; null for the usual leaders.</summary>
    public ProducerLayout? LayoutFor(RequestContext context, LiveNodes nodes) =>
        _watches.TryGetValue(context.Connection, out var watch) ? watch.Tell(context, nodes) : null;

    /// <summary>The nodes that the client of a request is told.</summary>
    public LiveNodes NodesFor(RequestContext context) => nodesFor(context);

    /// <summary>The aliases that the client of a request could use.</summary>
    public NodeAliases Usable(RequestContext context, ClientLibrary library, LiveNodes nodes)
    {
        var encrypts = settings.Listeners.Any(one => one.Name == context.Connection.Listener && one.Encrypts);
        return NodeAliases.For(library, nodes, encrypts, MostAliases);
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
