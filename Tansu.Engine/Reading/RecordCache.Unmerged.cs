using Tansu.Codec.Platform;

namespace Tansu.Engine.Reading;

// Retains regions with unmerged records beyond the capacity, so that merging need not read them from the store. At the
// limit, the retained regions stay and newer ones are evicted. Otherwise each would go just before its turn.
public sealed partial class RecordCache
{
    /// <summary>Records that are unmerged after this many sweeps are stuck, or merging is far behind.</summary>
    private const int MaxUnmergedSweeps = 90;

    /// <summary>Spare memory stays for this many sweeps, which span a busy maintenance run.</summary>
    private const int MaxSpareSweeps = 30;

    /// <summary>A suspension lasts for this many sweeps, so that it also covers the merging of huge records.</summary>
    private const int SuspendedSweeps = 120;

    /// <summary>The regions that have left the ring because of their unmerged records, the oldest first.</summary>
    private readonly List<Region> _retained = [];

    /// <summary>The newest region for whole sources, which are kept apart from records that consumers reread.</summary>
    private Region? _newestOfSources;
    private long _retainedBytes;
    private int _retainedBlocks;
    private long _sweeps;
    private long _suspendedUntilSweep;

    /// <summary>Returns the most bytes of retained regions and spare memory; null retains nothing.</summary>
    public Func<long>? RetainedLimit { get; init; }

    /// <summary>The bytes of the regions that are retained beyond the capacity.</summary>
    public long RetainedBytes => Volatile.Read(ref _retainedBytes);

    /// <summary>Called when a region is added. Must not block or throw.</summary>
    internal Action? OnGrown { get; set; }

    private long RetainedLimitBytes => _sweeps < _suspendedUntilSweep ? 0 : Math.Max(0, RetainedLimit?.Invoke() ?? 0);

    /// <summary>Gives the memory beyond the capacity back to the heap at once, and retains none for a while.</summary>
    public void SuspendRetaining()
    {
        lock (_lock)
        {
            _suspendedUntilSweep = _sweeps + SuspendedSweeps;
            ReleaseRetained([]);
            DropSpares();
        }
    }

    /// <summary>
    /// Releases the regions whose records are merged, and returns unused memory to the system. Call it at most once per
    /// second, and again after a second if it returns true.
    /// </summary>
    /// <param name="isUnmerged">Whether a source still waits for merging. Runs outside the cache's lock.</param>
    /// <returns>Whether the cache has memory beyond its capacity.</returns>
    internal bool Sweep(Predicate<CacheKey> isUnmerged)
    {
        var settled = new Dictionary<Region, CacheKey[]>();
        long previous;
        lock (_lock)
        {
            // The state may not show a commit since the previous sweep yet.
            previous = _sweeps++;
            foreach (var region in _retained.Concat(_regions))
            {
                if (region.IsUnmerged && region.UsedInSweep < previous)
                {
                    settled[region] = previous - region.UsedInSweep > MaxUnmergedSweeps ? [] : [.. region.Keys];
                }
            }
        }

        var merged = new List<Region>();
        foreach (var (region, keys) in settled)
        {
            if (!Array.Exists(keys, isUnmerged))
            {
                merged.Add(region);
            }
        }

        var unused = new List<Region>();
        bool hasMore;
        lock (_lock)
        {
            merged.ForEach(region => region.IsUnmerged &= region.UsedInSweep >= previous);
            ReleaseRetained(unused);
            while (_spares.Count > 0 && (previous - _spares[0].UsedInSweep >= MaxSpareSweeps || HasTooManySpares()))
            {
                unused.Add(_spares[0]);
                _spares.RemoveAt(0);
            }

            hasMore = _retained.Count + _spares.Count > 0;
        }

        // An idle broker has no garbage collection that would free these arrays.
        unused.ForEach(static region => SystemPages.Discard(region.Bytes));
        return hasMore;
    }

    /// <summary>Retains the region that leaves the ring, if it has unmerged records and fits.</summary>
    private bool TryRetain(Region oldest)
    {
        if (!oldest.IsUnmerged || _retainedBytes + oldest.Bytes.Length > RetainedLimitBytes)
        {
            return false;
        }

        _regions.Dequeue();
        _bytes -= oldest.Bytes.Length;
        oldest.IsRetained = true;
        _retained.Add(oldest);
        _retainedBytes += oldest.Bytes.Length;
        _retainedBlocks += oldest.Keys.Count;
        return true;
    }

    /// <summary>Evicts the merged regions, and the newest others above the limit, unless they are being read.</summary>
    /// <param name="unused">Receives those whose size is of no use for a new region.</param>
    private void ReleaseRetained(List<Region> unused)
    {
        foreach (var region in _retained.FindAll(static region => !region.IsUnmerged))
        {
            ReleaseUnlessRead(region);
        }

        for (var index = _retained.Count - 1; index >= 0 && _retainedBytes > RetainedLimitBytes; index--)
        {
            ReleaseUnlessRead(_retained[index]);
        }

        void ReleaseUnlessRead(Region region)
        {
            if (region.Leases == 0)
            {
                _retained.Remove(region);
                _retainedBytes -= region.Bytes.Length;
                _retainedBlocks -= region.Keys.Count;
                Evict(region);
                Spare(region);
                if (region.Bytes.Length != _regionBytes)
                {
                    unused.Add(region);
                }
            }
        }
    }
}
