namespace Tansu.Engine.Archive;

/// <summary>
/// Keeps the most recently used indexes or blocks of runs. Simultaneous callers share one read. Safe to use from any
/// thread.
/// </summary>
internal sealed class ArchiveCache<T>(long capacityBytes)
{
    private const int EntryBytes = 512;

    private readonly Lock _lock = new();
    private readonly Dictionary<(string, int), LinkedListNode<Entry>> _entries = [];
    private readonly LinkedList<Entry> _byUse = [];
    private long _bytes;

    /// <summary>Returns the value at a position of an object. A failed read is repeated.</summary>
    public Task<T> GetAsync(string objectName, int position, long bytes, Func<Task<T>> read)
    {
        LinkedListNode<Entry>? node;
        lock (_lock)
        {
            if (_entries.TryGetValue((objectName, position), out node))
            {
                Remove(node);
            }

            if (node is null || node.Value.HasFailed)
            {
                node = new(new Entry((objectName, position), bytes + EntryBytes, new(read)));
            }

            while (_bytes + node.Value.Bytes > capacityBytes && _byUse.First is { } oldest)
            {
                Remove(oldest);
            }

            _entries.Add(node.Value.Key, node);
            _byUse.AddLast(node);
            _bytes += node.Value.Bytes;
        }

        return node.Value.Read.Value;
    }

    private void Remove(LinkedListNode<Entry> node)
    {
        _entries.Remove(node.Value.Key);
        _byUse.Remove(node);
        _bytes -= node.Value.Bytes;
    }

    private sealed record Entry((string, int) Key, long Bytes, Lazy<Task<T>> Read)
    {
        public bool HasFailed => Read.IsValueCreated && (Read.Value.IsFaulted || Read.Value.IsCanceled);
    }
}
