using Tansu.Client;

namespace Tansu.Tool.Mirror;

/// <summary>
/// Learns how large a Produce request may be. Kafka does not tell its limit, and closes the connection of a larger
/// request. Safe for several lanes.
/// </summary>
internal sealed class RequestLimit
{
    /// <summary>A connection may also break by chance, so the size counts as the cause only after as many.</summary>
    private const int Losses = 3;

    /// <summary>More than the halvings of all lanes. A request that only moves ends does not get smaller.</summary>
    private const int MaxShrinks = 100;

    private readonly Lock _lock = new();
    private readonly Dictionary<string, int> _losses = [];
    private long _maxBytes = 8_000_000;
    private int _shrinks;

    /// <summary>The largest size that the broker has answered. Every broker takes the first value.</summary>
    private long _answeredBytes = 64 * 1024;

    /// <summary>Splits batches into requests, in their order. A batch above the limit is alone in its own.</summary>
    public IEnumerable<List<T>> Split<T>(List<T> batches, Func<T, int> bytesOf)
    {
        var maxBytes = Interlocked.Read(ref _maxBytes);
        for (var next = 0; next < batches.Count;)
        {
            var first = next;
            long bytes = bytesOf(batches[next++]);
            while (next < batches.Count && (bytes += bytesOf(batches[next])) <= maxBytes)
            {
                next++;
            }

            yield return batches.GetRange(first, next - first);
        }
    }

    /// <summary>Whether the broker has not yet answered a request as large as this.</summary>
    public bool IsUntried(long bytes) => bytes > Interlocked.Read(ref _answeredBytes);

    public void NoteAnswer(long bytes)
    {
        lock (_lock)
        {
            _answeredBytes = Math.Max(_answeredBytes, bytes);
        }
    }

    /// <summary>Notes a lost connection. Returns whether the size of the request counts as the cause.</summary>
    /// <param name="only">The partition of a request with a single batch; null for other requests.</param>
    public bool NoteLoss(TopicPartition? only)
    {
        lock (_lock)
        {
            var key = only is null ? "" : $"{only.Topic} {only.Partition}";
            return (_losses[key] = _losses.GetValueOrDefault(key) + 1) % Losses == 0;
        }
    }

    /// <summary>Makes later requests smaller than one that was too large. Returns whether that may help.</summary>
    public bool Shrink(long bytes)
    {
        lock (_lock)
        {
            _maxBytes = Math.Min(_maxBytes, bytes / 2);
            return ++_shrinks <= MaxShrinks;
        }
    }
}
