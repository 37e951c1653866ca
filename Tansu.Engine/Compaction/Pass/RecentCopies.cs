namespace Tansu.Engine.Compaction;

/// <summary>Counts the bytes that all shards have rewritten, and whose originals still exist. Thread-safe.</summary>
internal sealed class RecentCopies
{
    /// <summary>Limits memory: the time for which originals are kept has about this many sums.</summary>
    private const int Periods = 32;

    private readonly List<(DateTimeOffset Since, long Bytes)> _sums = [];

    public void Add(long bytes, DateTimeOffset now, TimeSpan keptFor)
    {
        lock (_sums)
        {
            if (_sums is [.., var last] && (now - last.Since).Duration() < keptFor / Periods)
            {
                _sums[^1] = (last.Since, last.Bytes + bytes);
            }
            else
            {
                _sums.Add((now, bytes));
            }
        }
    }

    public long BytesAt(DateTimeOffset now, TimeSpan keptFor)
    {
        lock (_sums)
        {
            _sums.RemoveAll(sum => (now - sum.Since).Duration() > keptFor);
            return _sums.Sum(static sum => sum.Bytes);
        }
    }

    /// <summary>Notes that the originals were deleted early.</summary>
    public void Clear()
    {
        lock (_sums)
        {
            _sums.Clear();
        }
    }
}
