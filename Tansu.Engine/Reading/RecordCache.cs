using Tansu.Adapters.Memory;
using Tansu.Adapters.Threads;
using Tansu.Codec.Platform;

namespace Tansu.Engine.Reading;

/// <summary>
/// Keeps record batches in memory that this broker has recently written or read. Blocks of batches lie one after the
/// other in a few large regions, which are reused in a ring, the oldest first. This suits readers, who read in the
/// order of writing, and allocates nothing. Published blocks never change; their base offsets are set. Safe to use from
/// any thread.
/// </summary>
/// <param name="capacityBytes">The most bytes of all regions (<c>--cache-bytes</c>); 0 keeps nothing.</param>
/// <param name="regions">The number of regions, unless they would exceed 8 MiB. A larger block is allocated.</param>
public sealed partial class RecordCache(long capacityBytes, int regions = RecordCache.Regions)
{
    /// <summary>The usual number of regions, so that evicting one removes only a small part.</summary>
    public const int Regions = 8;

    /// <summary>The largest region, with room for the largest usual commit.</summary>
    private const int MaxRegionBytes = 8 * 1024 * 1024;

    /// <summary>A block's key takes some 150 bytes beside the regions, so smaller blocks count as this size.</summary>
    private const int LeastBlockBytes = 512;

    /// <summary>The number of blocks that even the smallest region may have.</summary>
    private const int LeastBlocksPerRegion = 256;

    /// <summary>Copying this many bytes under the lock takes less time than a lease.</summary>
    private const int MaxLockedCopyBytes = 2048;

    private readonly Lock _lock = new();
    private readonly Dictionary<CacheKey, Block> _blocks = [];

    /// <summary>All regions, the oldest first. New blocks go into the newest.</summary>
    private readonly Queue<Region> _regions = new();

    private readonly int _regionBytes = (int)Math.Clamp(capacityBytes / regions, 0, MaxRegionBytes);

    /// <summary>Evicted regions that nobody reads any more, the oldest first. New regions take their memory.</summary>
    private readonly List<Region> _spares = [];

    /// <summary>Bytes of evicted regions that are still being read. The ring adds up to half of the capacity.</summary>
    private long _leasedBytes;
    private Region? _newest;
    private long _bytes;
    private long _hits;
    private long _misses;

    /// <summary>Number of requests for blocks that the cache had.</summary>
    public long Hits => Interlocked.Read(ref _hits);

    /// <summary>Number of requests for blocks that the cache did not have.</summary>
    public long Misses => Interlocked.Read(ref _misses);

    /// <summary>Bytes of the ring's regions; never more than the capacity.</summary>
    public long Bytes
    {
        get
        {
            lock (_lock)
            {
                return _bytes;
            }
        }
    }

    /// <summary>The most bytes of all regions.</summary>
    public long CapacityBytes => capacityBytes;

    /// <summary>Holds the records of consumers that are behind, which would push newer ones out of here.</summary>
    public ReadAheadBuffer Ahead { get; init; } = new(0, TimeProvider.System);

    /// <summary>The positions of lagging consumers in chunks that are not cached.</summary>
    internal ChunkCursors Cursors { get; } = new();

    private long MaxBlocks => Math.Max(Regions * LeastBlocksPerRegion, capacityBytes / LeastBlockBytes);

    private int BlocksPerRegion => Math.Max(LeastBlocksPerRegion, _regionBytes / LeastBlockBytes);

    /// <summary>Finds a block.</summary>
    /// <param name="key">The block's key.</param>
    /// <param name="lease">Protects the bytes until it is disposed. They must not be read after that.</param>
    /// <param name="bytes">The block's bytes.</param>
    public bool TryGet(CacheKey key, RecordLease lease, out ReadOnlyMemory<byte> bytes)
    {
        var block = Find(key, lease);
        bytes = block?.Memory ?? default;
        return block is not null;
    }

    /// <summary>Does the same as <see cref="TryGet"/>; null if there is no such block.</summary>
    internal Block? Find(CacheKey key, RecordLease lease)
    {
        lock (_lock)
        {
            if (!_blocks.TryGetValue(key, out var block))
            {
                _misses++;
                return null;
            }

            _hits++;
            lease.Take(this, block.Region);
            return block;
        }
    }

    /// <summary>Copies a part of a block; false if there is none. Counts neither a hit nor a miss.</summary>
    /// <param name="key">The block's key.</param>
    /// <param name="position">The first byte within the block.</param>
    /// <param name="destination">The memory to fill.</param>
    /// <param name="isInRing">Whether the block would be here even if it were merged.</param>
    internal bool TryCopy(CacheKey key, int position, Span<byte> destination, out bool isInRing)
    {
        RecordLease lease;
        Block block;
        lock (_lock)
        {
            if (!_blocks.TryGetValue(key, out block) || destination.Length > block.Length - position)
            {
                return isInRing = false;
            }

            isInRing = !block.Region.IsRetained;
            if (destination.Length <= MaxLockedCopyBytes)
            {
                block.Memory.Span.Slice(position, destination.Length).CopyTo(destination);
                return true;
            }

            lease = new RecordLease();
            lease.Take(this, block.Region);
        }

        using (lease)
        {
            block.Memory.Span.Slice(position, destination.Length).CopyTo(destination);
        }

        return true;
    }

    /// <summary>Whether the cache has a block now. Counts neither a hit nor a miss.</summary>
    internal bool Has(CacheKey key)
    {
        lock (_lock)
        {
            return _blocks.ContainsKey(key);
        }
    }

    /// <summary>
    /// Adds a block with memory of its own, which nobody may change any more. If the key exists, its block stays.
    /// </summary>
    public void Add(CacheKey key, byte[] bytes)
    {
        if (!Accepts(bytes.Length))
        {
            return;
        }

        lock (_lock)
        {
            if (!_blocks.ContainsKey(key) && TryMakeRoom(bytes.Length))
            {
                var region = new Region(bytes, isRing: false) { Used = bytes.Length };
                Include(region);
                Publish(key, new Block(region, 0, bytes.Length));
            }
        }
    }

    /// <summary>
    /// Reserves memory for a block in the newest region; null if there is none. The memory is not reused until the
    /// lease is disposed, even if the block is never published.
    /// </summary>
    internal Block? Reserve(int length, RecordLease lease) => Reserve(length, lease, isRetainable: false);

    /// <summary>Does the same for a whole entry or data object, which is retained until it is merged.</summary>
    internal Block? ReserveSource(int length, RecordLease lease) =>
        Reserve(length, lease, isRetainable: RetainedLimit is not null);

    /// <summary>
    /// Lets readers find a reserved block, which has been written. If the key exists, its block stays.
    /// </summary>
    internal void Publish(CacheKey key, Block block)
    {
        lock (_lock)
        {
            // The region may have been evicted while the block was written.
            if (!block.Region.IsEvicted && _blocks.TryAdd(key, block))
            {
                block.Region.Keys.Add(key);
                _retainedBlocks += block.Region.IsRetained ? 1 : 0;
                block.Region.NoteUse(_sweeps);
            }
        }
    }

    /// <summary>Ends a lease of these regions.</summary>
    internal void Release(List<Region> regions)
    {
        lock (_lock)
        {
            foreach (var region in regions)
            {
                Invariant.Require(region.Leases > 0, "a lease ends once");
                region.Leases--;
                if (region.Leases == 0 && region.IsEvicted)
                {
                    _leasedBytes -= region.Bytes.Length;
                    Spare(region);
                    Shrink(MeasureLimit(), unused: null);
                }
            }
        }
    }

    private Block? Reserve(int length, RecordLease lease, bool isRetainable)
    {
        if (!Accepts(length))
        {
            return null;
        }

        Block block;
        lock (_lock)
        {
            ref var newest = ref isRetainable ? ref _newestOfSources : ref _newest;
            if (newest is null
                || newest.Bytes.Length - newest.Used < length
                || newest.Keys.Count >= BlocksPerRegion)
            {
                var size = Math.Max(_regionBytes, length);
                if (!TryMakeRoom(size) || TryTakeMemory(size) is not { } bytes)
                {
                    return null;
                }

                newest = new Region(bytes, isRing: true) { IsRetainable = isRetainable };
                Include(newest);
            }

            block = new Block(newest, newest.Used, length);
            newest.Used += length;
            newest.NoteUse(_sweeps);
            lease.Take(this, newest);
        }

        if (block.Start == 0)
        {
            OnGrown?.Invoke();
        }

        return block;
    }

    /// <summary>Whether the cache is large enough for a block of this length.</summary>
    private bool Accepts(int length) => length <= capacityBytes;

    /// <summary>
    /// Allocates memory; null if the process has none left. The cache is optional: the commit has succeeded and must be
    /// acknowledged.
    /// </summary>
    private byte[]? TryTakeMemory(int length)
    {
        if (length == _regionBytes && _spares is [.., var spare])
        {
            _spares.RemoveAt(_spares.Count - 1);
            return spare.Bytes;
        }

        try
        {
            Shrink(MeasureLimit(length), unused: null);
            var memory = Heap.AllocateWithRetry(length);
            SystemPages.PreferLargePages(memory);
            return memory;
        }
        catch (OutOfMemoryException)
        {
            return null;
        }
    }

    private void Include(Region region)
    {
        _regions.Enqueue(region);
        _bytes += region.Bytes.Length;
        Invariant.Require(_bytes <= capacityBytes, "the cache keeps within its capacity");

        // Only now, when the new region has taken the spare memory that it needs.
        Shrink(MeasureLimit(), unused: null);
    }

    /// <summary>
    /// Evicts the oldest regions until these bytes fit; false if too much evicted memory is still being read.
    /// </summary>
    private bool TryMakeRoom(int length)
    {
        while (_bytes + length > capacityBytes || _blocks.Count - _retainedBlocks >= MaxBlocks)
        {
            var oldest = _regions.Peek();
            if (TryRetain(oldest))
            {
                continue;
            }

            if (oldest.Leases > 0 && _leasedBytes + oldest.Bytes.Length > capacityBytes / 2)
            {
                return false;
            }

            _regions.Dequeue();
            _bytes -= oldest.Bytes.Length;
            Evict(oldest);
        }

        return true;
    }

    /// <summary>Keeps the memory of an evicted region that nobody reads, for a new region.</summary>
    private void Spare(Region region)
    {
        Invariant.Require(region is { IsEvicted: true, Leases: 0 }, "memory is reused only when nobody can read it");
        if (region.IsRing && region.Bytes.Length == _regionBytes)
        {
            _spares.Add(new Region(region.Bytes, isRing: true) { UsedInSweep = _sweeps });
        }
        else if (region.IsRing)
        {
            _garbageBytes += region.Bytes.Length;
        }
    }

    private void Evict(Region region)
    {
        region.IsEvicted = true;
        foreach (var key in region.Keys)
        {
            _blocks.Remove(key);
        }

        if (region == _newest)
        {
            _newest = null;
        }

        if (region == _newestOfSources)
        {
            _newestOfSources = null;
        }

        if (region.Leases > 0)
        {
            _leasedBytes += region.Bytes.Length;
        }
        else
        {
            Spare(region);
        }
    }

    /// <summary>The place of a block.</summary>
    internal readonly record struct Block(Region Region, int Start, int Length)
    {
        /// <summary>The memory to write before the block is published.</summary>
        public Memory<byte> Memory => Region.Bytes.AsMemory(Start, Length);

        /// <summary>Whether all batches are known to be dense (<see cref="BatchOffsets.Place"/>).</summary>
        public bool IsDense { get; init; }
    }

    /// <summary>Memory whose blocks are evicted together.</summary>
    /// <param name="bytes">The memory.</param>
    /// <param name="isRing">Whether all readers have leases, so that the memory may be reused.</param>
    internal sealed class Region(byte[] bytes, bool isRing)
    {
        public byte[] Bytes => bytes;

        public bool IsRing => isRing;

        /// <summary>Keys of the published blocks.</summary>
        public List<CacheKey> Keys { get; } = [];

        /// <summary>Bytes at the beginning that belong to blocks.</summary>
        public int Used { get; set; }

        /// <summary>Number of leases.</summary>
        public int Leases { get; set; }

        /// <summary>Whether the region no longer belongs to the cache.</summary>
        public bool IsEvicted { get; set; }

        /// <summary>Whether the blocks are whole sources, which are retained until they are merged.</summary>
        public bool IsRetainable { get; init; }

        /// <summary>Whether some records may still wait for merging.</summary>
        public bool IsUnmerged { get; set; }

        /// <summary>Whether the region has left the ring, and stays for merging.</summary>
        public bool IsRetained { get; set; }

        /// <summary>The number of sweeps before the last write, or before the region became spare.</summary>
        public long UsedInSweep { get; set; }

        /// <summary>Notes that a block was reserved or published.</summary>
        public void NoteUse(long sweeps)
        {
            IsUnmerged = IsRetainable;
            UsedInSweep = sweeps;
        }
    }
}
