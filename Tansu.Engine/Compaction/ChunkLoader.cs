using System.Runtime.InteropServices;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Reads many chunks for a compactor, neighbours with one request. Uses chunks from the record cache, but adds none to
/// it, since compacted records are mostly old.
/// </summary>
/// <param name="log">The log, for its name in messages.</param>
/// <param name="blobs">The store's objects, for data objects and segments.</param>
/// <param name="reader">Finds chunks in the record cache, and reads payloads of entries.</param>
/// <param name="blocks">Memory for neighbours that are read together.</param>
/// <param name="parallelReads">The most requests at a time.</param>
/// <param name="memoryBytes">
/// The most bytes that all requests together may read at a time, unless chunks are larger.
/// </param>
internal sealed class ChunkLoader(IEventLog log, IBlobStore blobs, RecordsReader reader, NativeBlocks blocks, int parallelReads, long memoryBytes)
{
    /// <summary>The largest gap between two chunks that are read with one request.</summary>
    private const int GapBytes = 64 * 1024;

    /// <summary>More chunks of an entry are cheaper to read as one range than as a range each.</summary>
    private const int FewChunks = 8;

    /// <summary>The number of requests of the largest size that fill the memory; null for all parallel ones.</summary>
    public int? LargeReads { get; init; }

    /// <summary>Requests to the store so far.</summary>
    public long Reads { get; private set; }

    /// <summary>Bytes read from the store so far.</summary>
    public long ReadBytes { get; private set; }

    /// <summary>The most bytes that one request reads, unless a chunk is larger.</summary>
    private long MaxReadBytes => Math.Clamp(memoryBytes / (LargeReads ?? parallelReads), GapBytes, 4 * 1024 * 1024);

    /// <summary>Reads chunks. Returns their bytes in the same order, with base offsets set.</summary>
    /// <param name="chunks">The chunks.</param>
    /// <param name="memory">
    /// Memory for the bytes. Null for arrays of their own, if the bytes are needed for longer than the caller knows.
    /// </param>
    /// <param name="cancellationToken">Abandons the reads.</param>
    /// <exception cref="EntryMissingException">
    /// The chunks are from an old state, and their entry has been deleted.
    /// </exception>
    /// <exception cref="BlobMissingException">
    /// The chunks are from an old state, and their object has been deleted.
    /// </exception>
    public async ValueTask<LoadedChunk[]> LoadAsync(IReadOnlyList<Chunk> chunks, ScratchMemory? memory, CancellationToken cancellationToken)
    {
        var loaded = new LoadedChunk[chunks.Count];
        var missing = new List<int>();
        memory?.Expect(chunks.Sum(static chunk => (long)chunk.Length));
        for (var index = 0; index < loaded.Length; index++)
        {
            var chunk = chunks[index];
            var bytes = memory?.Take(chunk.Length) ?? Heap.Allocate(chunk.Length);

            // Check cached chunks too: the new segment will be their only copy. The store may have an intact one.
            var isCached = reader.TryCopy(chunk, bytes.Span, out var isRecent)
                && ChunkCheck.Prepare(chunk, bytes.Span) is null;
            loaded[index] = new LoadedChunk(bytes, isCached && isRecent);
            if (!isCached)
            {
                missing.Add(index);
            }
        }

        StoreOrder.Sort(CollectionsMarshal.AsSpan(missing), index => chunks[index]);
        List<int> large = [.. missing];
        await ReadSmallAsync(chunks, large, loaded, cancellationToken);
        await ReadAsync(chunks, large, loaded, cancellationToken);
        foreach (var index in missing)
        {
            if (ChunkCheck.Prepare(chunks[index], loaded[index].Bytes.Span) is { } finding)
            {
                loaded[index] = loaded[index] with { Damage = ChunkCheck.Describe(chunks[index], log.Name, finding) };
                reader.CountDamage();
            }
        }

        return loaded;
    }

    /// <summary>Reads the chunks of small entries together, and removes them from the missing ones.</summary>
    private async Task ReadSmallAsync(
        IReadOnlyList<Chunk> chunks, List<int> missing, LoadedChunk[] loaded, CancellationToken token)
    {
        var scattered = missing
            .GroupBy(index => EntryNumber(chunks[index]))
            .Where(static entry => entry.Key > 0 && entry.Count() <= FewChunks)
            .SelectMany(static entry => entry);
        var (filled, requests) = await SmallPayloads.ReadAsync(log, scattered, RangeOf, token);
        Reads += requests;
        ReadBytes += filled.Sum(index => (long)chunks[index].Length);
        missing.RemoveAll(filled.ToHashSet().Contains);

        PayloadRange RangeOf(int index) => new(EntryNumber(chunks[index]), chunks[index].Position, loaded[index].Bytes);
    }

    private async Task ReadAsync(IReadOnlyList<Chunk> chunks, List<int> missing, LoadedChunk[] loaded, CancellationToken cancellationToken)
    {
        var running = new Queue<(Task<NativeBlock?> Read, int From, int To, int Bytes)>();
        try
        {
            var next = 0;
            long blockBytes = 0;
            while (next < missing.Count || running.Count > 0)
            {
                while (next < missing.Count && running.Count < parallelReads)
                {
                    var (afterLast, end) = EndOfRead(chunks, missing, next);
                    var first = missing[next];
                    var isAlone = afterLast == next + 1;
                    var bytes = isAlone ? 0 : end - chunks[first].Position;
                    if (bytes > 0 && blockBytes > 0 && blockBytes + bytes > memoryBytes)
                    {
                        break;
                    }

                    blockBytes += bytes;
                    running.Enqueue((ReadAsync(chunks[first], end, isAlone ? loaded[first].Bytes : default, cancellationToken), next, afterLast, bytes));
                    next = afterLast;
                }

                var (read, from, to, held) = running.Peek();
                var together = await read;
                running.Dequeue();
                blockBytes -= held;
                if (together is null)
                {
                    continue;
                }

                try
                {
                    var start = chunks[missing[from]].Position;
                    for (var index = from; index < to; index++)
                    {
                        // Copy: two partitions may have the same bytes at different offsets, and gaps need not stay in
                        // memory.
                        var chunk = chunks[missing[index]];
                        together.Memory.Slice(chunk.Position - start, chunk.Length).CopyTo(loaded[missing[index]].Bytes);
                    }
                }
                finally
                {
                    blocks.Return(together);
                }
            }
        }
        finally
        {
            // Wait for all reads, because they write into memory that the caller is about to return.
            foreach (var (read, _, _, _) in running)
            {
                await read.Settled();
                if (read.IsCompletedSuccessfully && await read is { } together)
                {
                    blocks.Return(together);
                }
            }
        }
    }

    /// <summary>Refuses a damaged chunk, so that nothing replaces it.</summary>
    /// <exception cref="RecordFormatException">
    /// The bytes are not whole, undamaged batches of the chunk's offsets.
    /// </exception>
    public static void Check(LoadedChunk loaded)
    {
        if (loaded.Damage is { } damage)
        {
            throw new RecordFormatException(damage);
        }
    }

    private static long EntryNumber(Chunk chunk) => chunk.Source.IsInlineEntry ? chunk.Source.entryNumber : 0;

    /// <summary>
    /// Finds the end of one request: the index after its last chunk, and the position after its last byte.
    /// </summary>
    private (int AfterLast, int End) EndOfRead(IReadOnlyList<Chunk> chunks, List<int> missing, int first)
    {
        var start = chunks[missing[first]];
        var end = start.Position + start.Length;
        var index = first + 1;
        while (index < missing.Count)
        {
            var chunk = chunks[missing[index]];
            if (!chunk.Source.Equals(start.Source)
                || chunk.Position > end + GapBytes
                || chunk.Position + chunk.Length - start.Position > MaxReadBytes)
            {
                break;
            }

            end = Math.Max(end, chunk.Position + chunk.Length);
            index++;
        }

        return (index, end);
    }

    /// <summary>
    /// Reads one chunk into its own memory, or several neighbours into a block, which the caller returns.
    /// </summary>
    private async Task<NativeBlock?> ReadAsync(Chunk first, int end, Memory<byte> alone, CancellationToken cancellationToken)
    {
        var together = alone.IsEmpty ? blocks.Rent(end - first.Position) : null;
        var bytes = together is null ? alone : together.Memory[..(end - first.Position)];
        Reads++;
        ReadBytes += bytes.Length;
        try
        {
            if (first.Source.IsInlineEntry)
            {
                await reader.ReadPayloadAsync(first, first.Position, bytes, cancellationToken);
            }
            else
            {
                await blobs.ReadAsync(first.Source.ObjectName!, first.Position, bytes, cancellationToken);
            }

            return together;
        }
        catch
        {
            if (together is not null)
            {
                blocks.Return(together);
            }

            throw;
        }
    }
}

/// <summary>The bytes of a chunk.</summary>
/// <param name="Bytes">Whole batches, with base offsets set.</param>
/// <param name="IsCached">Whether the record cache had the chunk, and not only for merging.</param>
/// <param name="Damage">The description of the damage; null if the bytes are right.</param>
internal readonly record struct LoadedChunk(Memory<byte> Bytes, bool IsCached, string? Damage = null);
