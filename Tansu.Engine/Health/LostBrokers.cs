using Tansu.Adapters.Links;

namespace Tansu.Engine.Health;

/// <summary>A broker that disconnected without a graceful shutdown.</summary>
/// <param name="Card">The broker.</param>
/// <param name="Since">The time at which its connection was lost.</param>
/// <param name="HasCrashed">Whether its port is closed. Otherwise it hangs, is suspended, or is cut off.</param>
/// <param name="IsPooled">
/// Whether other brokers serve its advertised address. A platform such as Fly suspends such brokers at will.
/// </param>
public sealed record LostBroker(PeerCard Card, DateTimeOffset Since, bool HasCrashed, bool IsPooled);

/// <summary>Remembers lost brokers until they return or are replaced, for at most five minutes. Thread-safe.</summary>
/// <param name="present">Returns this broker and the connected ones.</param>
/// <param name="clock">The clock.</param>
public sealed class LostBrokers(Func<IEnumerable<PeerCard>> present, TimeProvider clock)
{
    private static readonly TimeSpan Retention = TimeSpan.FromMinutes(5);

    private readonly Lock _lock = new();
    private readonly List<(LostBroker Broker, long LostAt)> _lost = [];

    /// <summary>The brokers that have been lost for at least this time.</summary>
    public IReadOnlyList<LostBroker> For(TimeSpan minimum)
    {
        lock (_lock)
        {
            // The event of a new connection may overtake that of the lost one.
            _lost.RemoveAll(one => clock.GetElapsedTime(one.LostAt) > Retention
                || present().Any(card => card.Id == one.Broker.Card.Id));
            return [.. from one in _lost where clock.GetElapsedTime(one.LostAt) >= minimum select one.Broker];
        }
    }

    /// <summary>Handles <see cref="Peers.Changed"/>.</summary>
    public void OnChanged(PeerCard card, PeerChange change)
    {
        lock (_lock)
        {
            var index = _lost.FindIndex(one => one.Broker.Card.Id == card.Id);
            switch (change)
            {
                case PeerChange.Silent when index < 0:
                    var isPooled = present().Concat(_lost.Select(static one => one.Broker.Card))
                        .Any(other => other.NodeId == card.NodeId && other.Id != card.Id);
                    _lost.Add((new(card, clock.GetUtcNow(), HasCrashed: false, isPooled), clock.GetTimestamp()));
                    break;
                case PeerChange.Gone when index >= 0:
                    _lost[index] = (_lost[index].Broker with { HasCrashed = true }, _lost[index].LostAt);
                    break;
                case PeerChange.Linked:
                    _lost.RemoveAll(one => one.Broker.Card.Address == card.Address
                        || (one.Broker.Card.NodeId == card.NodeId && !one.Broker.IsPooled));
                    break;
            }
        }
    }
}
