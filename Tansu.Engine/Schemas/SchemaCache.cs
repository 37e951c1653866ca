using System.Collections.Concurrent;

namespace Tansu.Engine.Schemas;

/// <summary>
/// Keeps values up to a number of bytes. The oldest value goes first, unless it was used since it last came up. Finding
/// takes no lock.
/// </summary>
internal sealed class SchemaCache<TKey, TValue>(long capacityBytes)
    where TKey : notnull
    where TValue : class
{
    private const int ItemBytes = 200;

    private readonly ConcurrentDictionary<TKey, Item> _items = new();
    private readonly Queue<TKey> _order = new();
    private readonly Lock _gate = new();
    private long _bytes;

    public TValue? Find(TKey key)
    {
        if (!_items.TryGetValue(key, out var item))
        {
            return null;
        }

        item.IsUsed = true;
        return item.Value;
    }

    /// <summary>Adds a value. The newest value stays, even if it is larger than the cache.</summary>
    public void Add(TKey key, TValue value, long bytes)
    {
        lock (_gate)
        {
            if (!_items.TryAdd(key, new Item(value, bytes + ItemBytes)))
            {
                return;
            }

            _bytes += bytes + ItemBytes;
            Trim();
            _order.Enqueue(key);
        }
    }

    /// <summary>Removes values until the others fit.</summary>
    public void Trim()
    {
        lock (_gate)
        {
            var chances = _order.Count;
            while (_bytes > capacityBytes && _order.TryDequeue(out var oldest))
            {
                var item = _items[oldest];
                if (item.IsUsed && chances-- > 0)
                {
                    item.IsUsed = false;
                    _order.Enqueue(oldest);
                }
                else
                {
                    _items.TryRemove(oldest, out _);
                    _bytes -= item.Bytes;
                }
            }
        }
    }

    private sealed record Item(TValue Value, long Bytes)
    {
        public bool IsUsed { get; set; }
    }
}
