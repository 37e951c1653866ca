using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Reading;

/// <summary>
/// Reads record batches of a shard's partitions from the cache or the store. Works on a committed state, which refers
/// only to stored data, so it needs no lock. Checks all bytes from the store before it returns or caches them.
/// </summary>
/// <param name="shard">The shard's number.</param>
/// <param name="log">The shard's log.</param>
/// <param name="blobs">The store's objects.</param>
/// <param name="cache">Record batches that this broker has recently written or read.</param>
/// <param name="rangeBytes">The preferred size of a request to a remote store; 0 for a local one.</param>
public sealed class RecordsReader(int shard, IEventLog log, IBlobStore blobs, RecordCache cache, int rangeBytes)
{
    private readonly ReadPrice _price = rangeBytes > 0 ? ReadPrice.Remote(rangeBytes) : ReadPrice.Local;
    private long _damagedReads;

    /// <summary>The number of reads that found records or an index page damaged or missing.</summary>
    public long DamagedReads => Interlocked.Read(ref _damagedReads) + Index.DamagedReads;

    /// <summary>Reads the shard's index pages and its ledger.</summary>
    public IndexReader Index { get; } = new(shard, blobs, cache);

    /// <summary>Shares reads with the other brokers of the zone; null if this broker reads by itself.</summary>
    public ZoneReads? Zone { get; init; }

    /// <summary>Whether segments go to a data store, while other chunks may be in the log store.</summary>
    public bool HasDataStore { get; init; }

    /// <summary>The cluster's leader epoch, which all batches get.</summary>
    public int LeaderEpoch { get; set; }

    /// <summary>Smaller chunks are read as a whole.</summary>
    internal int MinSlicedChunkBytes
    {
        get => _price.MinSlicedChunkBytes;
        init => _price = _price with { MinSlicedChunkBytes = value };
    }

    /// <summary>The shard's log.</summary>
    internal IEventLog Log => log;

    /// <summary>The store's objects.</summary>
    internal IBlobStore Blobs => blobs;

    /// <summary>The name of the shard's log.</summary>
    internal string LogName => log.Name;

    /// <summary>The shard's number.</summary>
    internal int Shard => shard;

    /// <summary>Whether each request takes a round trip.</summary>
    internal bool IsRemote => rangeBytes > 0;

    /// <summary>The buffer for the records of consumers that are behind.</summary>
    internal ReadAheadBuffer Ahead => cache.Ahead;

    /// <summary>Whether the record cache has a partition's next records from an offset on.</summary>
    public bool IsCached(Partition partition, long offset) =>
        PartitionModule.pagesBefore(offset, partition) == partition.Pages.Count
        && partition.Chunks.IndexOf(offset) is var index
        && index < partition.Chunks.Count
        && IsCached(partition.Chunks[index], Key(partition.Chunks[index], CacheKey.Whole));

    /// <summary>The cost of requests. New records come from the zone's brokers, where bytes cost more.</summary>
    internal ReadPrice PriceFor(bool isBehind) => !isBehind && Zone is { HasPeers: true }
        ? _price with { RequestBytes = Math.Min(_price.RequestBytes, ReadPrice.Local.RequestBytes) }
        : _price;

    /// <summary>Implements <see cref="LocateBytes"/> for all shards that share this reader's cache.</summary>
    internal long? Locate(Chunk chunk, ByteRange bytes) =>
        IsCached(chunk, bytes.Source) ? 0 : IsRemote ? Ahead.Locate(bytes) : null;

    /// <summary>The batch from which a read at an offset begins; null if it needs the whole chunk.</summary>
    internal ChunkCursor? CursorAt(Chunk chunk, long offset) => chunk.Length < MinSlicedChunkBytes
        ? null
        : cache.Cursors.Find(Key(chunk, chunk.Position), Math.Max(offset, chunk.BaseOffset))
            ?? (offset <= chunk.BaseOffset ? ChunkCursor.Start : null);

    /// <summary>Notes where a chunk continues with an offset.</summary>
    internal void NoteCursor(Chunk chunk, long offset, ChunkCursor cursor)
    {
        if (chunk.Length >= MinSlicedChunkBytes)
        {
            cache.Cursors.Add(Key(chunk, chunk.Position), offset, cursor);
        }
    }

    /// <summary>Tells the zone's reads of a committed entry.</summary>
    internal void Note(long entryNumber, IReadOnlyList<ShardEvent> events) => Zone?.Note(shard, entryNumber, events);

    /// <summary>Reads one chunk as <see cref="ReadChunkAsync"/> does, but adds nothing to the cache.</summary>
    public async ValueTask<ReadOnlyMemory<byte>> PeekChunkAsync(Chunk chunk, RecordLease lease)
    {
        if (Cached(chunk, lease).Bytes is { IsEmpty: false } cached)
        {
            return cached;
        }

        var bytes = lease.Allocate(chunk.Length);
        await ReadFromStoreAsync(chunk, bytes);
        return bytes;
    }

    /// <summary>Counts a read that found damage, or that missed something which the newest state needs.</summary>
    public void CountDamage() => Interlocked.Increment(ref _damagedReads);

    /// <summary>Reads batches up to the high watermark, into memory that the caller may keep.</summary>
    public async ValueTask<RecordBytes> ReadAsync(
        Partition partition,
        long offset,
        int maxBytes,
        bool atLeastOneBatch,
        CancellationToken cancellationToken)
    {
        using var lease = new RecordLease();
        var records = await ReadAsync(partition, offset, partition.HighWatermark, new ReadLimits(maxBytes, atLeastOneBatch), lease, cancellationToken);
        return new RecordBytes(records.Joined().ToArray());
    }

    /// <summary>
    /// Reads whole batches, end to end, with their offsets set. The first is the one that contains
    /// <paramref name="offset"/>, so it may begin before that, as in Kafka.
    /// </summary>
    /// <param name="partition">The partition's state.</param>
    /// <param name="offset">The first offset to read, not below the log start offset.</param>
    /// <param name="endOffset">Batches that begin at this offset or later are left out.</param>
    /// <param name="limits">Limits for the number of bytes.</param>
    /// <param name="lease">Protects the returned bytes until it is disposed.</param>
    /// <param name="cancellationToken">Abandons the read, after running requests to the store have ended.</param>
    /// <returns>Empty at the end of the log.</returns>
    /// <exception cref="StoreUnavailableException">The store cannot be read now.</exception>
    /// <exception cref="StoreRefusedException">The stored data is damaged.</exception>
    /// <exception cref="EntryMissingException">
    /// The state is old, and an entry that it refers to has been deleted.
    /// </exception>
    /// <exception cref="BlobMissingException">
    /// The state is old, and an object that it refers to has been deleted.
    /// </exception>
    public async ValueTask<RecordBytes> ReadAsync(
        Partition partition,
        long offset,
        long endOffset,
        ReadLimits limits,
        RecordLease lease,
        CancellationToken cancellationToken)
    {
        var read = new PartitionRead(this, partition, offset, endOffset, limits.MaxBytes);
        await new ReadExecutor([read], limits, lease).RunAsync(cancellationToken);
        return read.Failure is null ? read.Records : throw read.Failure;
    }

    /// <summary>Copies a chunk's bytes from the cache, unchecked; false if the cache does not have them.</summary>
    /// <param name="chunk">The chunk.</param>
    /// <param name="destination">Memory of the chunk's length.</param>
    /// <param name="isRecent">Whether consumers would find the chunk in the cache even without merging.</param>
    internal bool TryCopy(Chunk chunk, Span<byte> destination, out bool isRecent)
    {
        if (cache.CapacityBytes == 0)
        {
            return isRecent = false;
        }

        if (cache.TryCopy(Key(chunk, CacheKey.Whole), chunk.Position, destination, out isRecent)
            || cache.TryCopy(Key(chunk, chunk.Position), 0, destination, out isRecent))
        {
            return true;
        }

        return cache.TryCopy(Key(chunk, CacheKey.Unchecked), chunk.Position, destination, out _);
    }

    /// <summary>Caches a copy of a chunk's bytes, which have their offsets set, if there is room.</summary>
    internal void Keep(Chunk chunk, ReadOnlySequence<byte> bytes)
    {
        using var lease = new RecordLease();
        if (cache.Reserve(chunk.Length, lease) is { } block)
        {
            bytes.CopyTo(block.Memory.Span);
            var isDense = BatchOffsets.Place(
                block.Memory.Span, chunk.BaseOffset, chunk.MaxTimestampMs, LeaderEpoch, keepsOffsets: true);
            cache.Publish(Key(chunk, chunk.Position), block with { IsDense = isDense });
        }
    }

    /// <summary>Reads one chunk, with offsets set. The lease protects the bytes until it is disposed.</summary>
    public async ValueTask<ReadOnlyMemory<byte>> ReadChunkAsync(Chunk chunk, RecordLease lease, CancellationToken cancellationToken)
    {
        var read = new PartitionRead(this, PartitionModule.empty, chunk.BaseOffset, long.MaxValue, chunk.Length)
        {
            Chunks = ChunkList.CreateRange([chunk]),
        };
        var executor = new ReadExecutor([read], new ReadLimits(chunk.Length, AtLeastOneBatch: true), lease);
        try
        {
            await executor.RunAsync(cancellationToken).AsTask().WaitAsync(cancellationToken);
        }
        catch (OperationCanceledException)
        {
            lease.Abandon();
            throw;
        }

        return read.Failure is null ? read.Records[0] : throw read.Failure;
    }

    /// <summary>
    /// Copies the batches of an entry that is being written into the cache, since consumers are probably near. Returns
    /// null if there is no room.
    /// </summary>
    /// <param name="entryNumber">The entry's number.</param>
    /// <param name="events">The entry's events, which give the batches their offsets.</param>
    /// <param name="written">The batches.</param>
    internal KeptRecords? Copy(long entryNumber, IReadOnlyList<ShardEvent> events, WrittenPayload written)
    {
        var lease = new RecordLease();
        if (written.Length == 0 || cache.ReserveSource(written.Length, lease) is not { } block)
        {
            return null;
        }

        var bytes = block.Memory.Span;
        var position = 0;
        for (var index = 0; index < written.Slices.Length; index++)
        {
            written.Slices[index].Span.CopyTo(bytes[position..]);
            position += written.Slices[index].Length;
        }

        var isDense = true;
        var placedBytes = 0;
        for (var index = 0; index < events.Count; index++)
        {
            if (events[index] is ShardEvent.BatchAppended { batch: var batch } && batch.DataObject == written.DataObject)
            {
                isDense &= BatchOffsets.Place(
                    bytes.Slice(batch.Position, batch.Length), batch.BaseOffset, batch.MaxTimestampMs, LeaderEpoch);
                placedBytes += batch.Length;
            }
        }

        // The rest of an entry is markers and gaps, but that of a data object may be the batches of other entries.
        isDense &= written.DataObject is null || placedBytes == written.Length;
        var key = new CacheKey(shard, written.DataObject is null ? entryNumber : 0, written.DataObject, CacheKey.Whole);
        return new KeptRecords(cache, key, block with { IsDense = isDense }, lease);
    }

    /// <summary>
    /// Reads bytes of a chunk's entry or object. Readers share a load, so none of them may cancel it. The store has
    /// time limits of its own.
    /// </summary>
    internal ValueTask ReadSourceAsync(Chunk chunk, int position, Memory<byte> bytes) => chunk.Source.IsInlineEntry
        ? ReadPayloadAsync(chunk, position, bytes, CancellationToken.None)
        : blobs.ReadAsync(chunk.Source.ObjectName!, position, bytes, CancellationToken.None);

    /// <summary>Does the same by way of the zone's brokers, and lets live consumers go first.</summary>
    internal async ValueTask ReadRangeAsync(Chunk chunk, int position, Memory<byte> bytes, ReadPriority priority)
    {
        if (Zone is not null && await Zone.TryReadAsync(Key(chunk, CacheKey.Whole), position, bytes))
        {
            return;
        }

        // Reads of the log store must not queue behind those of a data store, which may be unavailable.
        if (IsRemote && priority != ReadPriority.Live && (!HasDataStore || chunk.Source.IsSegment))
        {
            await Ahead.Gate.RunAsync(bytes.Length, priority, () => ReadSourceAsync(chunk, position, bytes));
        }
        else
        {
            await ReadSourceAsync(chunk, position, bytes);
        }
    }

    /// <summary>Reads bytes of a chunk's entry, unchecked.</summary>
    /// <exception cref="StoreRefusedException">The entry is damaged.</exception>
    internal async ValueTask ReadPayloadAsync(
        Chunk chunk, int position, Memory<byte> bytes, CancellationToken cancellationToken)
    {
        try
        {
            await log.ReadPayloadAsync(chunk.Source.entryNumber, position, bytes, cancellationToken);
        }
        catch (ArgumentOutOfRangeException)
        {
            throw Damaged(ChunkCheck.Describe(chunk, log.Name, "the entry is truncated"));
        }
        catch (StoreRefusedException refused) when (refused.IsDamage)
        {
            CountDamage();
            throw;
        }
    }

    /// <summary>The key of a position in a chunk's entry or object.</summary>
    internal CacheKey Key(Chunk chunk, int position) => CacheKey.Of(shard, chunk, position);

    /// <inheritdoc cref="RecordCache.IsRetained"/>
    internal bool IsRetained(Chunk chunk) => cache.IsRetained(Key(chunk, CacheKey.Whole));

    /// <summary>A chunk's bytes from the record cache, with offsets set; empty if they are not there.</summary>
    internal VerifiedBatches Cached(in Chunk chunk, RecordLease lease)
    {
        if (cache.Find(Key(chunk, CacheKey.Whole), lease) is { } whole)
        {
            return Placed(new(whole.Memory.Slice(chunk.Position, chunk.Length), whole.IsDense), chunk);
        }

        // A chunk can have grown since it was cached, because consecutive batches of one entry become one chunk.
        return cache.Find(Key(chunk, chunk.Position), lease) is { } part && part.Length == chunk.Length
            ? Placed(new(part.Memory, part.IsDense), chunk)
            : default;
    }

    /// <summary>
    /// Returns a chunk's bytes with the chunk's own offsets, in a copy if necessary. The markers of one transaction
    /// share their bytes, so cached bytes may have the offsets of another partition, or none.
    /// </summary>
    private VerifiedBatches Placed(VerifiedBatches batches, in Chunk chunk)
    {
        if (RecordBatchHeader.TryRead(batches.Bytes.Span, out var first)
            && first.BaseOffset == chunk.BaseOffset
            && first.PartitionLeaderEpoch == LeaderEpoch)
        {
            return batches;
        }

        var placed = batches.Bytes.ToArray();
        var isDense =
            BatchOffsets.Place(placed, chunk.BaseOffset, chunk.MaxTimestampMs, LeaderEpoch, chunk.Source.IsSegment);
        return new(placed, isDense);
    }

    /// <summary>Reads a chunk straight from the store, checks it, and sets its offsets.</summary>
    internal async ValueTask ReadFromStoreAsync(Chunk chunk, Memory<byte> bytes)
    {
        await ReadSourceAsync(chunk, chunk.Position, bytes);
        if (ChunkCheck.Prepare(chunk, bytes.Span, LeaderEpoch) is { } finding)
        {
            throw Damaged(ChunkCheck.Describe(chunk, log.Name, finding));
        }
    }

    private StoreRefusedException Damaged(string message)
    {
        CountDamage();
        return new StoreRefusedException(message) { IsDamage = true };
    }

    /// <summary>Whether the record cache has a chunk. Counts neither a hit nor a miss.</summary>
    private bool IsCached(Chunk chunk, CacheKey source) =>
        cache.Has(source) || cache.Has(source with { Position = chunk.Position });
}
