using Tansu.Broker.Access;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Leaders;

/// <summary>
/// Observes the nodes for <see cref="Balancing"/> while clients produce or fetch, and gives their connections the
/// settled leaders. Thread-safe.
/// </summary>
internal sealed class LeaderWatch(ClusterAccess cluster, TopicAccess topics)
{
    /// <summary>The time for which connections share one observation.</summary>
    private static readonly TimeSpan ObserveEvery = TimeSpan.FromMilliseconds(250);

    /// <summary>Cached leaders are dropped this often, since they include those of deleted topics.</summary>
    private static readonly TimeSpan CacheTime = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, LiveNodes> _nodesByListener = [];
    private readonly Dictionary<(string Listener, string? Zone), Leaders> _leaders = [];
    private Stability _stability = Balancing.unobserved();
    private TimeSpan? _observedAt;
    private TimeSpan _cachedAt;

    private TimeSpan Now => topics.TimeProvider.GetElapsedTime(0);

    private bool IsDistant => cluster.IsDistant;

    /// <summary>The moves of a request's connection; null if its client must not be moved.</summary>
    public LeaderMoves? MovesOf(RequestContext context)
    {
        if (context.Connection.Has(Quirk.FailsWhenMoved))
        {
            return null;
        }

        var moves = context.Connection.Moves;
        if (moves.IsLookDue)
        {
            var (change, leaders) = Look(context);
            moves.Learn(change, leaders);
        }

        return moves;
    }

    /// <summary>
    /// Whether to send a client to its coordinator near the store. Clients keep a coordinator until it rejects them.
    /// </summary>
    public bool MovesCoordinator(RequestContext context) =>
        IsDistant && MovesOf(context)?.TryRedirect(static leaders => leaders.HasNoRoleHere) is not null;

    /// <summary>
    /// Whether a request must be rejected whole, so that its client forgets a node that has left since its previous
    /// request. Other clients notice that by themselves.
    /// </summary>
    public bool MustAnnounceDeparture(RequestContext context)
    {
        if (!context.Connection.Has(Quirk.KeepsDepartedBrokers))
        {
            return false;
        }

        lock (_lock)
        {
            ObserveIfDue();
            var moves = context.Connection.Moves;
            var known = moves.Departures;
            moves.Departures = Balancing.departures(_stability);

            // Behind a shared address, the client has only ever seen one broker.
            return known < moves.Departures && !cluster.IsOnlyAddress(context.Connection.Listener);
        }
    }

    /// <summary>Whether Metadata names another leader now, even if the leaders have not settled.</summary>
    public bool LeadsElsewhere(RequestContext context, Func<ISettledLeaders, bool> hasMoved)
    {
        lock (_lock)
        {
            return LeadersOf(context, Observe()) is { } current && hasMoved(current);
        }
    }

    private int ObserveIfDue() => _observedAt > Now - ObserveEvery ? Balancing.changes(_stability) : Observe();

    private (int Change, Leaders? Leaders) Look(RequestContext context)
    {
        lock (_lock)
        {
            var change = ObserveIfDue();
            return (change, Balancing.isSettled(Now, _stability) ? LeadersOf(context, change) : null);
        }
    }

    /// <summary>The leaders of the latest observation; null if the client sees only one. Needs the lock.</summary>
    private Leaders? LeadersOf(RequestContext context, int change)
    {
        var listener = context.Connection.Listener;
        if (!_nodesByListener.TryGetValue(listener, out var all))
        {
            _nodesByListener[listener] = all = cluster.NodesBehind(listener);
        }

        if (!all.IsSpread || all.Serving.Length == 1)
        {
            return null;
        }

        var nodes = ClientZone.Narrow(all, context, topics.Settings);
        if (!_leaders.TryGetValue((listener, nodes.Zone), out var leaders))
        {
            leaders = new(this, change, nodes, new(topics, nodes), cluster.OwnIdBehind(listener));
            _leaders[(listener, nodes.Zone)] = leaders;
        }

        return leaders;
    }

    /// <summary>Looks at the nodes, and returns the number of their latest change.</summary>
    private int Observe()
    {
        lock (_lock)
        {
            var nodes = cluster.Nodes;
            var before = _stability;
            _observedAt = Now;
            _stability = Balancing.observe(Now, nodes.IsSpread ? nodes.Serving : [cluster.Self.Id], before);
            _stability = Balancing.observeDistant(Now, nodes.Serving.Except(nodes.Candidates), _stability);
            if (_stability != before || Now - _cachedAt > CacheTime)
            {
                _cachedAt = Now;
                _nodesByListener.Clear();
                _leaders.Clear();
            }

            return Balancing.changes(_stability);
        }
    }

    private sealed class Leaders(LeaderWatch watch, int change, LiveNodes nodes, PartitionLeaders leaders, int ownId)
        : ISettledLeaders
    {
        private readonly Lock _lock = new();

        public bool HasNoRoleHere => watch.IsDistant && !nodes.Candidates.Contains(ownId);

        public bool IsCurrent() => watch.Observe() == change;

        public bool IsElsewhere(Topic topic, int partition, string rack)
        {
            lock (_lock)
            {
                var readsReplicas = rack.Length > 0 && nodes.Zone is null;
                return topic.Has(partition)
                    && leaders.Of(topic, partition) != ownId
                    && !(readsReplicas && leaders.ReplicaIn(rack, topic, partition) == ownId);
            }
        }

        public LeaderHint HintOf(Topic topic, int partition)
        {
            lock (_lock)
            {
                return leaders.HintOf(topic, partition);
            }
        }
    }
}
