using Tansu.Broker.Network;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Knows which producers are told aliases. A producer is known by its producer id, while it has a connection to this
/// broker. Safe to use from any thread.
/// </summary>
internal sealed class AliasGrants(TimeProvider clock)
{
    /// <summary>librdkafka asks for Metadata every second while it cannot reach a leader.</summary>
    private const int MostVainAnswers = 3;

    private static readonly TimeSpan ConnectsWithin = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan LeastRepeat = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan MostRepeat = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly Dictionary<(string Principal, long Id), Producer> _producers = [];
    private readonly HashSet<Producer> _granted = [];

    /// <summary>The number of producers that are told aliases.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _granted.Count;
            }
        }
    }

    /// <summary>Whether a producer of the same user may be opening or replacing a connection to an alias.</summary>
    public bool Expects(ConnectionInfo connection)
    {
        lock (_lock)
        {
            return _producers.Values.Any(producer => producer.Key.Principal == connection.Principal
                && ((connection.IsReconnected && producer.UsesAliases)
                    || (producer.GrewAt is { } at && clock.GetElapsedTime(at) < ConnectsWithin)));
        }
    }

    /// <summary>Notes a producer's first batch on a connection.</summary>
    public Producer Join(ConnectionInfo connection, long producerId)
    {
        lock (_lock)
        {
            var key = (connection.Principal, producerId);
            if (_producers.TryGetValue(key, out var producer))
            {
                (producer.HasConnectedAgain, producer.IsUnable, producer.GrewAt) = (true, false, clock.GetTimestamp());
            }
            else
            {
                _producers[key] = producer = new Producer(key, new ProducerTopics(clock));
            }

            producer.Connections++;
            producer.NewestConnectionId = connection.Id;
            return producer;
        }
    }

    /// <summary>Notes that a connection no longer serves a producer.</summary>
    public void Leave(Producer producer)
    {
        lock (_lock)
        {
            if (--producer.Connections == 0)
            {
                _producers.Remove(producer.Key);
                _granted.Remove(producer);
            }
        }
    }

    /// <summary>The aliases that a producer may have, so that all producers can have as many.</summary>
    public int ShareOf(Producer producer, ConnectionInfo connection)
    {
        lock (_lock)
        {
            var connections = connection.SpareConnections() + _producers.Values.Sum(static one => one.Connections);
            var share = (connections / Math.Max(1, _producers.Count)) - 1;
            return Math.Max(share, _granted.Contains(producer) ? producer.Aliases : 1);
        }
    }

    /// <summary>Grants aliases, if the broker has room for their connections and for those that it expects.</summary>
    public bool TryGrant(Producer producer, ConnectionInfo connection, int count)
    {
        lock (_lock)
        {
            if (!producer.IsUnable && (count > producer.Aliases || !_granted.Contains(producer)))
            {
                producer.Aliases = count;
                producer.VainAnswers = 0;
                _granted.Add(producer);
                if (count > 0 && _granted.Sum(static one => one.ExpectedConnections) > connection.SpareConnections())
                {
                    _granted.Remove(producer);
                }
                else
                {
                    producer.GrewAt = clock.GetTimestamp();
                }
            }

            return _granted.Contains(producer);
        }
    }

    /// <summary>Whether a producer has aliases from this broker or from another one.</summary>
    public bool HasAliases(Producer producer)
    {
        lock (_lock)
        {
            return producer.UsesAliases || _granted.Contains(producer);
        }
    }

    /// <summary>
    /// Decides whether a Metadata response has aliases. A producer that asks again and again without a new connection
    /// cannot reach them, and gets the real nodes back.
    /// </summary>
    public bool TryTell(Producer producer)
    {
        lock (_lock)
        {
            var pause = producer.VainAnswers == 0 ? TimeSpan.MaxValue : clock.GetElapsedTime(producer.ToldAt);
            var mustConnect = producer is { Aliases: > 0, HasConnectedAgain: false };
            if (_granted.Contains(producer) && mustConnect && pause >= LeastRepeat)
            {
                producer.VainAnswers = pause > MostRepeat ? 1 : producer.VainAnswers + 1;
                producer.ToldAt = clock.GetTimestamp();
                producer.IsUnable = producer.VainAnswers > MostVainAnswers && _granted.Remove(producer);
            }

            return _granted.Contains(producer);
        }
    }

    /// <summary>An idempotent producer with librdkafka.</summary>
    internal sealed class Producer((string Principal, long Id) key, ProducerTopics topics)
    {
        public (string Principal, long Id) Key => key;

        public ProducerTopics Topics => topics;

        /// <summary>The number of open connections that have carried the producer's batches.</summary>
        public int Connections { get; set; }

        public long NewestConnectionId { get; set; }

        /// <summary>Whether the producer uses several connections side by side, and so knows aliases.</summary>
        public bool UsesAliases { get; set; }

        public bool HasConnectedAgain { get; set; }

        /// <summary>The timestamp at which the producer last got more aliases, or added a connection.</summary>
        public long? GrewAt { get; set; }

        /// <summary>Whether the producer was told aliases, and did not reach them.</summary>
        public bool IsUnable { get; set; }

        public int Aliases { get; set; }

        /// <summary>The connections that are still to come. The node itself has one too.</summary>
        public int ExpectedConnections => Math.Max(0, Aliases + 1 - Connections);

        /// <summary>The number of responses with aliases in a row after which no connection came.</summary>
        public int VainAnswers { get; set; }

        public long ToldAt { get; set; }
    }
}
