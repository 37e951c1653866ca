using System.Buffers;
using System.Runtime.InteropServices;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Gathers record batches, one partition after the other, and uploads them as one segment. Not safe for several
/// threads.
/// </summary>
/// <param name="blobs">The store's objects.</param>
/// <param name="names">Names for segments; none is used twice.</param>
/// <param name="limits">Size limits of chunks.</param>
internal sealed class SegmentWriter(IBlobStore blobs, SegmentNames names, CompactionLimits limits)
{
    private readonly List<ReadOnlyMemory<byte>> _slices = [];
    private readonly List<Chunk> _chunks = [];
    private int _length;

    /// <summary>Index of the first slice since the last <see cref="Begin"/>.</summary>
    private int _runSlice;
    private int _runStart;
    private string _name = "";
    private int _chunkStart;
    private int _chunkTarget;
    private long _baseOffset;
    private long _lastOffset;
    private long _maxTimestampMs;

    /// <summary>The earliest time in a segment's name, in milliseconds since 1970.</summary>
    public long NotBeforeMs { get; init; }

    /// <summary>Bytes gathered so far.</summary>
    public int Length => _length;

    /// <summary>
    /// The time in the segment's name, in milliseconds since 1970. Set by the first <see cref="Begin"/> of a segment.
    /// </summary>
    public long NamedAtMs { get; private set; } = long.MaxValue;

    /// <summary>Begins the batches of a partition, or of another part of it.</summary>
    /// <param name="expectedBytes">The approximate number of bytes, which are split evenly into chunks.</param>
    public void Begin(long expectedBytes)
    {
        if (_length == 0)
        {
            (_name, NamedAtMs) = names.Next(NotBeforeMs);
        }

        var parts = Math.Max(1, (expectedBytes + limits.MaxChunkBytes - 1) / limits.MaxChunkBytes);
        _chunkTarget = (int)Math.Min(limits.MaxChunkBytes, expectedBytes / parts);
        _chunks.Clear();
        _chunkStart = _length;
        _runSlice = _slices.Count;
        _runStart = _length;
    }

    /// <summary>Adds a batch. The caller's memory must not change until <see cref="PutAsync"/> has completed.</summary>
    /// <param name="batch">A whole batch with its base offset set.</param>
    /// <param name="header">The batch's header.</param>
    public void Add(ReadOnlyMemory<byte> batch, in RecordBatchHeader header)
    {
        Place(batch.Length, header);
        AddSlice(batch);
    }

    /// <summary>Adds whole batches as one slice, since a slice takes more memory than a small batch.</summary>
    /// <param name="batches">Whole batches with their base offsets set.</param>
    /// <param name="logStartOffset">Records before this offset are deleted, and are left out.</param>
    public void AddAll(ReadOnlyMemory<byte> batches, long logStartOffset)
    {
        var skipped = 0;
        foreach (var batch in new RecordBatches(batches))
        {
            if (batch.Header.BaseOffset >= logStartOffset)
            {
                Place(batch.TotalLength, batch.Header);
                continue;
            }

            skipped += batch.TotalLength;
            if (batch.Header.LastOffset >= logStartOffset)
            {
                AddAll(Cut(batches.Slice(batch.Position, batch.TotalLength), logStartOffset), logStartOffset: 0);
            }
        }

        if (skipped < batches.Length)
        {
            AddSlice(batches[skipped..]);
        }
    }

    /// <summary>Extends the last slice if the bytes follow it in memory, as small chunks of one load do.</summary>
    private void AddSlice(ReadOnlyMemory<byte> bytes)
    {
        if (_slices.Count > _runSlice
            && MemoryMarshal.TryGetMemoryManager(_slices[^1], out NativeBlock? block, out var start, out var length)
            && MemoryMarshal.TryGetMemoryManager(bytes, out NativeBlock? nextBlock, out var nextStart, out _)
            && block == nextBlock
            && nextStart == start + length)
        {
            _slices[^1] = block.Memory.Slice(start, length + bytes.Length);
        }
        else
        {
            _slices.Add(bytes);
        }
    }

    private static ReadOnlyMemory<byte> Cut(ReadOnlyMemory<byte> batch, long firstOffset)
    {
        try
        {
            return RecordBatchFilter.From(batch, firstOffset, BatchCleaner.MaxCleanedBytes(batch.Length));
        }
        catch (RecordFormatException)
        {
            // Keep the batch whole, so that merging goes on. An erasure reports that deleted records remain.
            return batch;
        }
    }

    private void Place(int length, in RecordBatchHeader header)
    {
        var inChunk = _length - _chunkStart;
        if (inChunk > 0 && (inChunk >= _chunkTarget || inChunk + length > limits.MaxChunkBytes))
        {
            CloseChunk();
            inChunk = 0;
        }

        if (inChunk == 0)
        {
            _baseOffset = header.BaseOffset;
            _maxTimestampMs = long.MinValue;
        }

        _lastOffset = header.LastOffset;
        _maxTimestampMs = Math.Max(_maxTimestampMs, header.MaxTimestamp);
        _length = checked(_length + length);
    }

    /// <summary>Ends the part that <see cref="Begin"/> began, and returns its chunks in order.</summary>
    public Chunk[] End()
    {
        if (_length > _chunkStart)
        {
            CloseChunk();
        }

        return [.. _chunks];
    }

    /// <summary>The bytes of a chunk that the last <see cref="End"/> returned.</summary>
    public ReadOnlySequence<byte> BytesOf(Chunk chunk) =>
        Sequences.Of(CollectionsMarshal.AsSpan(_slices)[_runSlice..]).Slice(chunk.Position - _runStart, chunk.Length);

    /// <summary>Uploads the gathered batches, of which there must be some, and begins a new segment.</summary>
    public async ValueTask PutAsync(CancellationToken cancellationToken)
    {
        Invariant.Require(_length > 0 && _chunkStart == _length, "a segment is uploaded with all batches in chunks");
        await blobs.PutAsync(_name, Sequences.Of(CollectionsMarshal.AsSpan(_slices)), cancellationToken);
        Forget();
    }

    /// <summary>
    /// Drops the gathered batches. Call it if they will not be uploaded, since their memory may be reused.
    /// </summary>
    public void Forget()
    {
        _slices.Clear();
        _length = 0;
    }

    private void CloseChunk()
    {
        _chunks.Add(new Chunk(_baseOffset, _lastOffset, ChunkSource.NewSegment(_name), _chunkStart, _length - _chunkStart, _maxTimestampMs));
        _chunkStart = _length;
    }
}
