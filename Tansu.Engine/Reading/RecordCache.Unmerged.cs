using Tansu.Adapters.Memory;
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

    /// <summary>The heap divided by this stays free, for the collector and for small objects.</summary>
    private const int FreeHeapDivisor = 4;

    /// <summary>A new array counts this many times, since a huge record has several copies at a time.</summary>
    private const int CopiesPerArray = 3;

    /// <summary>The regions that have left the ring because of their unmerged records, the oldest first.</summary>
    private readonly List<Region> _retained = [];

    /// <summary>The newest region for whole sources, which are kept apart from records that consumers reread.</summary>
    private Region? _newestOfSources;
    private long _retainedBytes;
    private int _retainedBlocks;
    private long _sweeps;

    /// <summary>The released arrays that the heap still counts, and the full collections before them.</summary>
    private long _garbageBytes;
    private int _fullCollections;

    /// <summary>Returns the most bytes of retained regions and spare memory; null retains nothing.</summary>
    public Func<long>? RetainedLimit { get; init; }

    /// <summary>Measures the heap, whose headroom lowers that limit; null for a heap without a limit.</summary>
    public Func<HeapUsage>? MeasureHeap { get; set; }

    /// <summary>The bytes of the regions that are retained beyond the capacity.</summary>
    public long RetainedBytes => Volatile.Read(ref _retainedBytes);

    /// <summary>Called when a region is added. Must not block or throw.</summary>
    internal Action? OnGrown { get; set; }

    private long SpareBytes => _spares.Count * (long)_regionBytes;

    /// <summary>Releases memory beyond the capacity, as far as a new array of this length needs it.</summary>
    public void GiveWay(long arrayBytes)
    {
        if (RetainedLimit is not null)
        {
            lock (_lock)
            {
                if (_retained.Count + _spares.Count > 0)
                {
                    Shrink(MeasureLimit(arrayBytes * CopiesPerArray), unused: null);
                }
            }
        }
    }

    /// <summary>Whether a block is in a retained region, which readers should lease only to copy from it.</summary>
    internal bool IsRetained(CacheKey key)
    {
        if (RetainedBytes == 0)
        {
            return false;
        }

        lock (_lock)
        {
            return _blocks.TryGetValue(key, out var block) && block.Region.IsRetained;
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
            foreach (var region in _retained.FindAll(static region => region is { IsUnmerged: false, Leases: 0 }))
            {
                ReleaseRetained(region, unused);
            }

            Shrink(MeasureLimit(), unused);
            while (_spares.Count > 0 && previous - _spares[0].UsedInSweep >= MaxSpareSweeps)
            {
                DropOldestSpare(unused);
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
        if (!oldest.IsUnmerged || _retainedBytes + oldest.Bytes.Length > MeasureLimit())
        {
            return false;
        }

        // A region cannot give way while a slow consumer's response refers to it.
        if (oldest.Leases > 0
            && _retained.Sum(static region => region.Leases > 0 ? region.Bytes.Length : 0L) >= capacityBytes / 2)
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

    /// <summary>The most bytes of retained regions and spare memory, if others are about to allocate some.</summary>
    private long MeasureLimit(long neededBytes = 0)
    {
        var limitBytes = RetainedLimit?.Invoke() ?? 0;
        if (limitBytes > 0 && MeasureHeap?.Invoke() is { } heap)
        {
            if (heap.FullCollections != _fullCollections)
            {
                _fullCollections = heap.FullCollections;
                _garbageBytes = 0;
            }

            var otherBytes = heap.UsedBytes - _retainedBytes - SpareBytes - _garbageBytes + neededBytes;
            limitBytes = Math.Min(limitBytes, heap.LimitBytes - (heap.LimitBytes / FreeHeapDivisor) - otherBytes);
        }

        return Math.Max(0, limitBytes);
    }

    /// <summary>Releases the newest retained regions and the spare memory above a limit.</summary>
    /// <param name="limitBytes">The result of <see cref="MeasureLimit"/>.</param>
    /// <param name="unused">Receives the regions whose memory has become garbage.</param>
    private void Shrink(long limitBytes, List<Region>? unused)
    {
        while (_retainedBytes > limitBytes)
        {
            ReleaseRetained(_retained[^1], unused);
        }

        while (_spares.Count > 0 && _leasedBytes + _retainedBytes + SpareBytes > (capacityBytes / 2) + limitBytes)
        {
            DropOldestSpare(unused);
        }
    }

    private void ReleaseRetained(Region region, List<Region>? unused)
    {
        _retained.Remove(region);
        _retainedBytes -= region.Bytes.Length;
        _retainedBlocks -= region.Keys.Count;
        Evict(region);
        if (region.Leases == 0 && region.Bytes.Length != _regionBytes)
        {
            unused?.Add(region);
        }
    }

    private void DropOldestSpare(List<Region>? unused)
    {
        unused?.Add(_spares[0]);
        _spares.RemoveAt(0);
        _garbageBytes += _regionBytes;
    }
}
