namespace Tansu.Broker.Fetching;

/// <summary>
/// The partitions that one consumer fetches, so that requests and responses contain only changes (KIP-227). Only one
/// request at a time may use a session: see <see cref="TryEnter"/>.
/// </summary>
internal sealed class FetchSession(int id, bool usesTopicIds)
{
    private readonly LinkedList<FetchPartition> _order = new();
    private readonly Dictionary<FetchKey, LinkedListNode<FetchPartition>> _partitions = [];
    private int _isInUse;

    /// <summary>The session's id; 0 for a fetch without a session.</summary>
    public int Id => id;

    /// <summary>Whether requests name partitions by topic id. A session cannot change from names to ids.</summary>
    public bool UsesTopicIds => usesTopicIds;

    /// <summary>The epoch of the next request.</summary>
    public int NextEpoch { get; set; } = 1;

    /// <summary>The time of the last use, as a timestamp of the monotonic clock.</summary>
    public long LastUsedTimestamp { get; set; }

    /// <summary>The number of partitions.</summary>
    public int Count => _partitions.Count;

    /// <summary>The partitions, the next one to read first.</summary>
    public IEnumerable<FetchPartition> Partitions => _order;

    /// <summary>The epoch after this one. It wraps to 1, because 0 asks for a new session.</summary>
    public static int EpochAfter(int epoch) => epoch == int.MaxValue ? 1 : epoch + 1;

    /// <summary>Takes the session for one request. False if another request uses it.</summary>
    public bool TryEnter() => Interlocked.CompareExchange(ref _isInUse, 1, 0) == 0;

    /// <summary>Lets other requests use the session.</summary>
    public void Leave() => Volatile.Write(ref _isInUse, 0);

    /// <summary>Finds a partition, or adds it.</summary>
    public FetchPartition Set(FetchKey key)
    {
        if (!_partitions.TryGetValue(key, out var node))
        {
            node = _order.AddLast(new FetchPartition(key));
            _partitions.Add(key, node);
        }

        return node.Value;
    }

    /// <summary>Removes a partition.</summary>
    public void Remove(FetchKey key)
    {
        if (_partitions.Remove(key, out var node))
        {
            _order.Remove(node);
        }
    }

    /// <summary>Moves a partition that has been read to the end, so that the others get their turn.</summary>
    public void MoveToEnd(FetchPartition partition)
    {
        if (_partitions.TryGetValue(partition.Key, out var node))
        {
            _order.Remove(node);
            _order.AddLast(node);
        }
    }
}
