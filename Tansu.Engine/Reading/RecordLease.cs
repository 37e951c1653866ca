using Tansu.Adapters.Memory;

namespace Tansu.Engine.Reading;

/// <summary>
/// Keeps the memory of cached records from being reused while they are read, for instance by a reply that is being
/// sent. A forgotten lease makes the cache smaller, but never makes a record wrong. Safe to use from any thread.
/// </summary>
public sealed class RecordLease : IDisposable
{
    /// <summary>Smaller allocations share an array, and larger ones get their own unless they were reserved.</summary>
    private const int MaxPackedBytes = 64 * 1024;

    /// <summary>Chunks up to an entry's usual size fit into the budget of each kind of reader.</summary>
    private const int MaxOrdinaryChunkBytes = 8 * 1024 * 1024;

    /// <summary>
    /// Each kind of reader may exceed its own budget by one chunk, so together they could exhaust the process's heap.
    /// </summary>
    private static readonly Lazy<ByteBudget> LargeChunks =
        new(static () => new(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 5));

    private readonly Lock _lock = new();

    /// <summary>Guards the regions. It is taken inside the cache's lock, which an allocation takes too.</summary>
    private readonly Lock _regionsLock = new();
    private List<RecordCache.Region>? _regions;
    private List<byte[]>? _arrays;
    private RecordCache? _cache;
    private Memory<byte> _unused;
    private int _largeBytes;
    private volatile bool _isDisposed;
    private volatile bool _isAbandoned;

    /// <summary>The memory of the records that only this lease refers to.</summary>
    public long OwnBytes { get; private set; }

    /// <summary>Whether an enclosing lease has waited for this one's chunk. A second wait could deadlock.</summary>
    internal bool IsAdmitted { get; init; }

    /// <summary>The pool for records outside of the cache. The garbage collector may take its large arrays.</summary>
    internal static RequestArrays Arrays { get; } = new(maxUnusedBytes: 1024 * 1024);

    /// <summary>Ends the lease. A second call does nothing.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
        }

        Clear();
    }

    /// <summary>Releases the records that were read so far. No read may be running.</summary>
    public void Clear()
    {
        List<RecordCache.Region>? regions;
        lock (_regionsLock)
        {
            regions = _regions;
            _regions = null;
        }

        lock (_lock)
        {
            if (!_isAbandoned)
            {
                _arrays?.ForEach(Arrays.Return);
            }

            _arrays = null;
            _unused = default;
            OwnBytes = 0;
        }

        if (regions is not null)
        {
            _cache!.Release(regions);
        }

        ReleaseLarge();
    }

    /// <summary>Waits until there is memory for a chunk, if it is the lease's first very large one.</summary>
    internal async ValueTask AdmitAsync(int chunkBytes, CancellationToken cancellationToken)
    {
        if (chunkBytes <= MaxOrdinaryChunkBytes || _largeBytes > 0 || IsAdmitted)
        {
            return;
        }

        await LargeChunks.Value.HoldAsync(chunkBytes, cancellationToken);
        lock (_lock)
        {
            _largeBytes += chunkBytes;
            if (_isDisposed)
            {
                ReleaseLarge();
            }
        }
    }

    /// <summary>Keeps all arrays out of the pool, because an abandoned read may still write to them.</summary>
    internal void Abandon() => _isAbandoned = true;

    /// <summary>
    /// Takes one array for the next allocations. Many large arrays of varying lengths would often miss the pool, and
    /// cause a full garbage collection every few responses.
    /// </summary>
    internal void Reserve(int length)
    {
        lock (_lock)
        {
            if (length > _unused.Length)
            {
                _unused = Rent(length);
            }
        }
    }

    /// <summary>Takes pooled memory with any content, which is valid until the end of the lease.</summary>
    internal Memory<byte> Allocate(int length)
    {
        lock (_lock)
        {
            if (length > Math.Max(MaxPackedBytes, _unused.Length))
            {
                return Rent(length).AsMemory(0, length);
            }

            if (length > _unused.Length)
            {
                _unused = Rent((int)Math.Clamp(OwnBytes / 2, length, 4 * MaxPackedBytes));
            }

            var memory = _unused[..length];
            _unused = _unused[length..];
            return memory;
        }
    }

    /// <summary>Adds a region, once, unless the lease was disposed. Called by the cache, under its lock.</summary>
    internal void Take(RecordCache cache, RecordCache.Region region)
    {
        lock (_regionsLock)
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

    private void ReleaseLarge()
    {
        if (Interlocked.Exchange(ref _largeBytes, 0) is > 0 and var bytes)
        {
            LargeChunks.Value.Release(bytes);
        }
    }

    private byte[] Rent(int length)
    {
        var array = Arrays.Rent(length);
        (_arrays ??= []).Add(array);
        OwnBytes += array.Length;
        return array;
    }
}
