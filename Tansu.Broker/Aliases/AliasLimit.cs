using Tansu.Domain.Clients;

namespace Tansu.Broker.Aliases;

/// <summary>Limits the aliases of one producer whose threads have spun on them. Safe for any thread.</summary>
internal sealed class AliasLimit(TimeProvider clock)
{
    private const int MaxTopics = 256;

    /// <summary>The time in which a producer moves its partitions, and its connections show the result.</summary>
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, int> _partitionCounts = [];
    private int _most = int.MaxValue;
    private int _lowerings;
    private int _liftings;
    private long _loweredAt;

    private bool IsSettling => _most < int.MaxValue && clock.GetElapsedTime(_loweredAt) < Settling;

    /// <summary>Notes a topic that the producer writes to.</summary>
    public void NoteTopic(string name, int partitionCount)
    {
        lock (_lock)
        {
            if (_partitionCounts.Count < MaxTopics)
            {
                _partitionCounts[name] = partitionCount;
            }
        }
    }

    /// <summary>Applies the limit to the aliases that the producer could use.</summary>
    public NodeAliases Apply(NodeAliases usable)
    {
        lock (_lock)
        {
            // librdkafka fails the requests in flight to a node that Metadata drops, so the spare aliases go later.
            var count = Math.Min(usable.Count, _most);
            return usable with { Count = count, Spare = IsSettling ? usable.Count - count : 0 };
        }
    }

    /// <summary>Lowers the limit, unless the producer is still moving or has no aliases left.</summary>
    /// <returns>The number of lowerings so far.</returns>
    public int Lower(NodeAliases usable, int nodes)
    {
        lock (_lock)
        {
            if (!IsSettling && Math.Min(usable.Count, _most) is > 0 and var count)
            {
                // The topics' sizes count, so that all brokers come to the same number.
                var partitions = _partitionCounts.Values.Sum(static one => (long)one) / Math.Max(1, nodes);
                _most = Pace.fewerAliases(count, (int)Math.Min(partitions, int.MaxValue));
                _loweredAt = clock.GetTimestamp();
                _lowerings++;
            }

            return _lowerings;
        }
    }

    /// <summary>Lifts a limit whose time is over. False if a limit remains.</summary>
    public bool TryLift()
    {
        lock (_lock)
        {
            if (_most < int.MaxValue && clock.GetElapsedTime(_loweredAt) >= Pace.probation(_liftings))
            {
                _most = int.MaxValue;
                _liftings++;
            }

            return _most == int.MaxValue;
        }
    }
}
