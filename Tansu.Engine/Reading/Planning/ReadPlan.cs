using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>The result of <see cref="ReadPlanner"/>.</summary>
/// <param name="Pieces">The contents of the response. Each partition's pieces are in order, without a gap.</param>
/// <param name="Ranges">The requests for the pieces that are not in memory.</param>
/// <param name="AheadRanges">The requests for the consumer's following fetches.</param>
/// <param name="MemoryBytes">The peak memory of the pieces and their ranges.</param>
internal sealed record ReadPlan(
    List<ReadPiece> Pieces, List<PlannedRange> Ranges, List<PlannedRange> AheadRanges, long MemoryBytes);

/// <summary>The chunks that a consumer wants from one partition.</summary>
/// <param name="Shard">The partition's shard.</param>
/// <param name="Chunks">Consecutive chunks of the partition.</param>
/// <param name="First">The index of the first wanted chunk.</param>
/// <param name="Offset">The first wanted offset.</param>
/// <param name="EndOffset">Chunks that begin at this offset or later are not wanted.</param>
/// <param name="MaxBytes">The partition's limit in the response.</param>
/// <param name="Cursor">The position of the offset in the first chunk; null if it is unknown.</param>
internal sealed record WantedChunks(
    int Shard, IReadOnlyList<Chunk> Chunks, int First, long Offset, long EndOffset, int MaxBytes, ChunkCursor? Cursor);

/// <summary>The cost of a store's requests.</summary>
/// <param name="RequestBytes">A request costs as much as this many bytes, so it may span gaps of that size.</param>
/// <param name="MaxRangeBytes">The maximum length of a request for several chunks.</param>
/// <param name="MaxRequests">The maximum number of requests for a response, and again for reading ahead.</param>
internal sealed record ReadPrice(int RequestBytes, int MaxRangeBytes, int MaxRequests)
{
    /// <summary>The cost of system calls. A range is still in the CPU's cache when it is verified.</summary>
    public static ReadPrice Local { get; } = new(16 * 1024, 512 * 1024, 4096);

    /// <summary>Whether bytes stay in memory for the next fetch, so that a slice can bring its chunk's rest.</summary>
    public bool IsBuffered { get; init; }

    /// <summary>Smaller chunks are read as a whole.</summary>
    public int MinSlicedChunkBytes { get; init; } = ChunkSlice.MinChunkBytes;

    /// <summary>The cost of round trips to a store that prefers requests of this size.</summary>
    public static ReadPrice Remote(int rangeBytes) => new(rangeBytes / 16, rangeBytes, 256) { IsBuffered = true };
}

/// <summary>Consecutive bytes of an entry's payload or an object.</summary>
/// <param name="Source">The key of the whole entry or object.</param>
/// <param name="Position">The first byte.</param>
/// <param name="Length">The number of bytes.</param>
internal readonly record struct ByteRange(CacheKey Source, int Position, int Length)
{
    public int End => Position + Length;

    /// <summary>Orders by shard and then roughly by age: objects by the time in their names, then entries.</summary>
    public static int Compare(ByteRange one, ByteRange other)
    {
        var order = one.Source.Shard.CompareTo(other.Source.Shard);
        order = order != 0 ? order : one.Source.EntryNumber.CompareTo(other.Source.EntryNumber);
        order = order != 0 ? order : string.CompareOrdinal(one.Source.ObjectName, other.Source.ObjectName);
        return order != 0 ? order : one.Position.CompareTo(other.Position);
    }

    /// <summary>Whether a range of the same source lies within this one.</summary>
    public bool Covers(ByteRange other) => Position <= other.Position && other.End <= End;

    /// <summary>The shortest range that also covers another one of the same source.</summary>
    public ByteRange Union(ByteRange other)
    {
        var position = Math.Min(Position, other.Position);
        return new ByteRange(Source, position, Math.Max(End, other.End) - position);
    }
}

/// <summary>A request to the store, with the pieces that it brings.</summary>
internal sealed class PlannedRange(ByteRange bytes)
{
    public ByteRange Bytes { get; set; } = bytes;

    public List<ReadPiece> Pieces { get; } = [];
}

/// <summary>A chunk or a slice of it. The planner chooses it, and the executor adds the outcome.</summary>
/// <param name="partition">The index of the chunk's <see cref="WantedChunks"/>.</param>
/// <param name="chunk">The chunk.</param>
internal sealed class ReadPiece(int partition, Chunk chunk)
{
    /// <summary>The memory of a piece apart from its records, which matters for tiny chunks.</summary>
    public const int OverheadBytes = 128;

    public int Partition => partition;

    public Chunk Chunk => chunk;

    /// <summary>The first batch of a slice; null for a whole chunk.</summary>
    public ChunkCursor? Cursor { get; init; }

    /// <summary>The bytes to read. A slice ends with the header of the following batch.</summary>
    public required int Length { get; init; }

    /// <summary>Whether a slice grows to fit its first batch.</summary>
    public bool MayGrow { get; init; }

    /// <summary>Whether the piece needs no request.</summary>
    public bool IsInMemory { get; set; }

    /// <summary>Whether the records are in a region that the cache retains for merging.</summary>
    public bool IsRetained { get; set; }

    /// <summary>The verified batches; empty if there are none.</summary>
    public VerifiedBatches Records { get; set; }

    public ByteRange BytesIn(int shard) =>
        new(CacheKey.Of(shard, chunk, CacheKey.Whole), chunk.Position + (Cursor?.Position ?? 0), Length);
}
