using System.Buffers.Binary;
using System.Collections.Concurrent;
using Tansu.Adapters.Links;
using Tansu.Broker.Network;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine;

namespace Tansu.Broker.Runtime;

/// <summary>
/// Closes some connections while this broker has far more than its share of a shared address. The load balancer then
/// sends their clients to the brokers that were added. Brokers tell each other their counts once per second.
/// </summary>
internal sealed class ConnectionBalancer(Cluster cluster, Peers peers, KafkaListeners listeners, TimeProvider clock)
{
    private const string Service = "connection-count";

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>A connection counts if it has produced or fetched within this time.</summary>
    private static readonly TimeSpan ActiveTime = TimeSpan.FromSeconds(10);

    private readonly ConcurrentDictionary<Guid, int> _counts = new();
    private Stability _stability = Balancing.unobserved();

    /// <summary>Balances until the returned timer is disposed.</summary>
    public ITimer Start()
    {
        peers.Listen(Service, (peer, body) =>
        {
            if (BinaryPrimitives.TryReadInt32BigEndian(body.Span, out var count))
            {
                _counts[peer.Card.Id] = count;
            }
        });
        peers.Changed += (card, change) =>
        {
            if (change is PeerChange.Gone or PeerChange.Silent)
            {
                _counts.TryRemove(card.Id, out _);
            }
        };
        return clock.CreateTimer(_ => Balance(), null, Interval, Interval);
    }

    private void Balance()
    {
        var now = clock.GetElapsedTime(0);
        var sharers = peers.Well.Where(peer => cluster.AnswersFor(peer.Card.NodeId)).ToList();
        var sharesFirst = sharers.Exists(peer => peer.Card.NodeId == cluster.Self.Id);
        var shared = listeners.All.Where(one => sharesFirst || cluster.SharesAddress(one.Listener.Name));
        var active = shared.SelectMany(static listener => listener.Connections).Where(IsActive).ToList();
        var message = new byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(message, active.Count);
        sharers.ForEach(peer => peer.Send(Service, message));
        sharers.RemoveAll(peer => !_counts.ContainsKey(peer.Card.Id));

        // A restarted broker has a new id, but usually the same address.
        var addresses = sharers.Select(static peer => peer.Card.Address).Append(peers.Self.Address);
        int[] brokers = [.. addresses.Select(static address => (int)Placement.hashOf(address))];
        _stability = Balancing.observe(now, brokers, _stability);
        int[] others = [.. sharers.Select(peer => _counts.GetValueOrDefault(peer.Card.Id))];
        var closable = active.Where(connection =>
            connection.Info.Moves.RetriesRequests && Balancing.mayClose(now, connection.Wire.Age, _stability));
        var count = Balancing.connectionsToClose(now, active.Count, others, _stability);
        foreach (var connection in closable.OrderByDescending(static one => one.Wire.Age).Take(count))
        {
            connection.CloseGently();
        }
    }

    private bool IsActive(Connection connection) => connection.CarriesRecords
        && !connection.Wire.IsStopping
        && clock.GetElapsedTime(connection.Info.LastRequestAt) < ActiveTime;
}
