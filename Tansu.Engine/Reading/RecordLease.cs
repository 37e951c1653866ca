using Tansu.Adapters.Memory;

namespace Tansu.Engine.Reading;

/// <summary>
/// Keeps the memory of cached records from being reused while they are read, for instance by a reply that is being
/// sent. A forgotten lease makes the cache smaller, but never makes a record wrong. Safe to use from any thread.
/// </summary>
public sealed class RecordLease : IDisposable
{
    private readonly Lock _lock = new();
    private List<RecordCache.Region>? _regions;
    private HashSet<AheadRange>? _ranges;
    private List<byte[]>? _arrays;
    private RecordCache? _cache;
    private bool _isDisposed;

    /// <summary>Chunks that were read for the owner of this lease alone; null if there are none.</summary>
    public SmallChunks? SmallChunks { get; set; }

    /// <summary>Ends the owner's waits for read-ahead. Its reads then return the records that have arrived.</summary>
    public CancellationToken Deadline { get; set; }

    /// <summary>The pool for records that only one lease reads. It keeps no memory from the collector.</summary>
    internal static RequestArrays Arrays { get; } = new(maxUnusedBytes: 0);

    /// <summary>Ends the lease. A second call does nothing.</summary>
    public void Dispose()
    {
        List<RecordCache.Region>? regions;
        HashSet<AheadRange>? ranges;
        lock (_lock)
        {
            _isDisposed = true;
            (regions, ranges) = (_regions, _ranges);
            (_regions, _ranges) = (null, null);
            _arrays?.ForEach(Arrays.Return);
            _arrays = null;
        }

        if (regions is not null)
        {
            _cache!.Release(regions);
        }

        if (ranges is not null)
        {
            foreach (var range in ranges)
            {
                range.Buffer.Release(range);
            }
        }
    }

    /// <summary>Adds an array of <see cref="Arrays"/>, which returns there at the end of the lease.</summary>
    internal void Take(byte[]? array)
    {
        lock (_lock)
        {
            if (array is not null && !_isDisposed)
            {
                (_arrays ??= []).Add(array);
            }
        }
    }

    /// <summary>Adds a range; false if the lease has it already or was disposed. Needs the buffer's lock.</summary>
    internal bool Take(AheadRange range)
    {
        lock (_lock)
        {
            return !_isDisposed && (_ranges ??= []).Add(range);
        }
    }

    /// <summary>Adds a region, once, unless the lease was disposed. Called by the cache, under its lock.</summary>
    internal void Take(RecordCache cache, RecordCache.Region region)
    {
        lock (_lock)
        {
            if (_isDisposed)
            {
                return;
            }

            _cache = cache;
            _regions ??= [];
            if (!_regions.Contains(region))
            {
                _regions.Add(region);
                region.Leases++;
            }
        }
    }
}
