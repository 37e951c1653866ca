using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>The read of one partition, which collects its batches from a <see cref="ReadExecutor"/>.</summary>
/// <param name="reader">The reader of the partition's shard.</param>
/// <param name="state">The partition's state.</param>
/// <param name="offset">The first offset. The batch that contains it may begin earlier, as in Kafka.</param>
/// <param name="endOffset">Batches that begin at this offset or later are left out.</param>
/// <param name="maxBytes">The partition's limit.</param>
public sealed class PartitionRead(RecordsReader reader, Partition state, long offset, long endOffset, int maxBytes)
{
    /// <summary>Reading ahead opens the next index page while it knows fewer chunks.</summary>
    private const int MaxChunksAhead = 64;

    private ReadOnlyMemory<byte>[] _slices = [];
    private int _count;

    /// <summary>The partition's state.</summary>
    public Partition State => state;

    /// <summary>Whole batches, end to end, with their offsets set.</summary>
    public RecordBytes Records => new(_slices, _count);

    /// <summary>The reason why the first batch could not be read; null if nothing failed before it.</summary>
    public StoreException? Failure { get; private set; }

    /// <summary>The number of records, if the batches are known to have no gaps or fillers; otherwise null.</summary>
    public long? DenseRecordCount { get; private set; } = 0;

    /// <summary>The next offset to read.</summary>
    public long Offset { get; private set; } = offset;

    internal RecordsReader Reader => reader;

    /// <summary>The chunks after the partition's index pages.</summary>
    internal ChunkList Chunks { get; init; } = state.Chunks;

    internal long EndOffset => endOffset;

    internal int LeftBytes { get; private set; } = maxBytes;

    /// <summary>Whether the read has stopped, so that later chunks would leave a gap.</summary>
    internal bool IsDone { get; private set; }

    /// <summary>The index page with the next records; null if the state lists their chunks.</summary>
    internal IndexPage? Page =>
        PartitionModule.pagesBefore(Offset, state) is var page && page < state.Pages.Count ? state.Pages[page] : null;

    /// <summary>Ends the read. After some records, the next read begins at the failure and reports it.</summary>
    internal void Fail(StoreException failure)
    {
        Failure = _count == 0 ? failure : null;
        IsDone = true;
    }

    /// <summary>Lists the wanted chunks. Reads one index page, and further ones for reading ahead.</summary>
    internal async ValueTask<WantedChunks> ListAsync(long aheadBytes, CancellationToken cancellationToken)
    {
        IReadOnlyList<Chunk> chunks = Page is null ? Chunks : ChunkList.Empty;
        var first = Page is null ? Chunks.IndexOf(Offset) : 0;
        try
        {
            if (Page is not null)
            {
                var page = await reader.Index.ChunksAtAsync(state, Offset, cancellationToken);
                chunks = page;
                first = page.IndexOf(Offset);
                while (chunks.Count - first < MaxChunksAhead
                    && !ReferenceEquals(page, state.Chunks)
                    && chunks.Skip(first).Sum(static chunk => (long)chunk.Length) < aheadBytes)
                {
                    page = await reader.Index.ChunksAtAsync(state, page.Last.LastOffset + 1, cancellationToken);
                    chunks = [.. chunks, .. page.Take(MaxChunksAhead)];
                }
            }
        }
        catch (StoreException failure)
        {
            if (chunks.Count == 0)
            {
                Fail(failure);
            }
        }

        var cursor = first < chunks.Count ? reader.CursorAt(chunks[first], Offset) : null;
        return new WantedChunks(reader.Shard, chunks, first, Offset, endOffset, LeftBytes, cursor);
    }

    /// <summary>Fails the read unless a chunk is intact.</summary>
    internal async Task VerifyAsync(Chunk chunk)
    {
        using var lease = new RecordLease { IsAdmitted = true };
        try
        {
            await reader.ReadChunkAsync(chunk, lease, CancellationToken.None);
        }
        catch (StoreException failure)
        {
            Fail(failure);
        }
    }

    /// <summary>Adds as many batches of the next chunk as fit, and returns their length.</summary>
    /// <param name="chunk">The chunk.</param>
    /// <param name="batches">The whole chunk, a slice from the next offset on, or none.</param>
    /// <param name="responseBytes">The space that is left in the response.</param>
    /// <param name="atLeastOneBatch">Whether the first batch may exceed the limits.</param>
    /// <param name="copies">Provides the memory for a copy of the batches; null refers to the given bytes.</param>
    internal int Append(
        in Chunk chunk, VerifiedBatches batches, int responseBytes, bool atLeastOneBatch, RecordLease? copies)
    {
        var bytes = batches.Bytes;
        var (start, end, baseOffset, nextOffset) =
            Cut(chunk, bytes, Math.Min(LeftBytes, responseBytes), atLeastOneBatch);
        if (start == end)
        {
            IsDone = true;
            return 0;
        }

        if (_count == _slices.Length)
        {
            Array.Resize(ref _slices, Math.Max(4, _count * 2));
        }

        var slice = bytes[start..end];
        if (copies is not null)
        {
            var copy = copies.Allocate(slice.Length);
            slice.CopyTo(copy);
            slice = copy;
        }

        _slices[_count++] = slice;
        LeftBytes = Math.Max(0, LeftBytes - (end - start));
        Offset = nextOffset;
        DenseRecordCount = batches.IsDense ? DenseRecordCount + (nextOffset - baseOffset) : null;
        IsDone = Offset <= chunk.LastOffset || LeftBytes == 0;
        if (bytes.Length == chunk.Length && end < chunk.Length)
        {
            reader.NoteCursor(chunk, Offset, new(end, BatchBytes: 0));
        }

        return end - start;
    }

    /// <summary>Finds the batches that fit, from the one that contains the next offset on.</summary>
    private (int Start, int End, long BaseOffset, long NextOffset) Cut(
        in Chunk chunk, ReadOnlyMemory<byte> bytes, int limitBytes, bool atLeastOneBatch)
    {
        if (bytes.Length == chunk.Length
            && Offset <= chunk.BaseOffset && chunk.LastOffset < endOffset && bytes.Length <= limitBytes)
        {
            return (0, bytes.Length, chunk.BaseOffset, chunk.LastOffset + 1);
        }

        var (start, end, baseOffset, nextOffset) = (0, 0, 0L, 0L);
        foreach (var (position, header) in new RecordBatches(bytes))
        {
            var batchEnd = position + header.TotalLength;
            if (header.LastOffset < Offset)
            {
                start = batchEnd;
            }
            else if (header.BaseOffset >= endOffset
                || (batchEnd - start > limitBytes && !(atLeastOneBatch && start == end)))
            {
                break;
            }

            baseOffset = position == start ? header.BaseOffset : baseOffset;
            nextOffset = header.LastOffset + 1;
            end = batchEnd;
        }

        return (start, end, baseOffset, nextOffset);
    }
}
