using Tansu.Domain.Clients;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Aliases;

/// <summary>The topics of one producer, from which its connections follow. Safe for any thread.</summary>
internal sealed class ProducerTopics(TimeProvider clock)
{
    public const int MaxTopics = 1024;

    /// <summary>The time in which a producer moves its partitions, and its connections show the result.</summary>
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();

    /// <summary>Sorted, so that brokers which know the same topics come to the same groups.</summary>
    private readonly SortedDictionary<string, int> _partitionCounts = new(StringComparer.Ordinal);
    private (Dictionary<string, TopicGroups> ByTopic, int Count)? _groups;

    /// <summary>The limit on connections of a producer that has spun, because few of its partitions are busy.</summary>
    private int _most = int.MaxValue;
    private int _lowerings;
    private int _liftings;
    private long _changedAt;
    private bool _wasCrowded;

    /// <summary>The number of partitions in all topics.</summary>
    public long Partitions
    {
        get
        {
            lock (_lock)
            {
                return _partitionCounts.Values.Sum(static count => (long)count);
            }
        }
    }

    /// <summary>The number of topics.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _partitionCounts.Count;
            }
        }
    }

    private bool IsSettling => _most < int.MaxValue && clock.GetElapsedTime(_changedAt) < Settling;

    private bool IsOnProbation => clock.GetElapsedTime(_changedAt) < Pace.probation(_liftings);

    /// <summary>Notes a topic that the producer writes to or asks for.</summary>
    public void Note(string name, int partitionCount)
    {
        lock (_lock)
        {
            var known = _partitionCounts.GetValueOrDefault(name);
            if (known != partitionCount && (known > 0 || _partitionCounts.Count < MaxTopics))
            {
                _partitionCounts[name] = partitionCount;
                _groups = null;
            }
        }
    }

    /// <summary>Lays the partitions out over the nodes, and over as many of their aliases as are needed.</summary>
    public ProducerLayout LayOut(NodeAliases usable, LiveNodes nodes, long producerId)
    {
        lock (_lock)
        {
            var (byTopic, groups) = _groups ??= Group();
            int[] leaders = nodes.IsSpread ? nodes.Candidates : [];
            var nodeCount = Math.Max(1, leaders.Length);
            var wanted = Math.Clamp(groups, 1, nodeCount * (usable.Count + 1));
            var connections = Math.Min(wanted, _most);

            // librdkafka fails the requests in flight to a node that Metadata drops, so the spare aliases go later.
            var aliases = usable with { Count = ((IsSettling ? wanted : connections) - 1) / nodeCount };
            return new(aliases, connections, leaders, (int)(producerId % nodeCount), byTopic);
        }
    }

    /// <summary>Halves the connections, unless the producer is still moving or has only one.</summary>
    /// <returns>The number of lowerings so far; null if the producer has recently needed its connections.</returns>
    public int? Lower(int connections)
    {
        lock (_lock)
        {
            if (_wasCrowded && _most == int.MaxValue && IsOnProbation)
            {
                return null;
            }

            if (!IsSettling && connections > 1)
            {
                _most = connections / 2;
                _changedAt = clock.GetTimestamp();
                _lowerings++;
            }

            return _lowerings;
        }
    }

    /// <summary>Lifts a limit whose time is over. False if a limit remains.</summary>
    /// <param name="isCrowded">Whether records wait so long that the limit ends at once.</param>
    public bool TryLift(bool isCrowded)
    {
        lock (_lock)
        {
            if (_most < int.MaxValue && (isCrowded || !IsOnProbation))
            {
                (_most, _changedAt, _wasCrowded) = (int.MaxValue, clock.GetTimestamp(), isCrowded);
                _liftings++;
            }

            return _most == int.MaxValue;
        }
    }

    private (Dictionary<string, TopicGroups>, int) Group()
    {
        var (topics, count) = Pace.groupsOf([.. _partitionCounts.Values]);
        return (_partitionCounts.Keys.Zip(topics).ToDictionary(StringComparer.Ordinal), count);
    }
}
