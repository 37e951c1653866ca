using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Reads the chunks of a cleaning job in order, with half of <c>--compaction-memory</c>. A job that fits is read once,
/// with all its requests in flight together. A larger one is read ahead, once for its keys and once for its records.
/// </summary>
internal sealed class ChunkStream(CompactionScope scope, CancellationToken token) : IDisposable
{
    /// <summary>The memory for reading ahead has this many windows, each of which is loaded as a whole.</summary>
    private const int Windows = 8;

    private readonly ScratchMemory _memory = new(scope.Memory);
    private readonly Dictionary<(TopicPartition, long BaseOffset), LoadedChunk> _held = [];

    private long LimitBytes => scope.Options.MemoryBytes / 2;

    /// <summary>Loads all chunks that a job certainly needs, if the job fits into the memory.</summary>
    public async Task LoadAsync(CleaningJob job)
    {
        if (job.Bytes > LimitBytes)
        {
            return;
        }

        var wanted = new List<(TopicPartition Key, Chunk Chunk)>();
        foreach (var part in job.Parts)
        {
            var fromOffset = part.OnlySeeksTombstones ? part.Rule.FirstDirtyOffset : 0;
            await foreach (var chunks in ListAsync(part, fromOffset, part.Rule.EndOffset))
            {
                wanted.AddRange(chunks.Select(chunk => (part.Partition, chunk)));
                if (wanted.Count > CompactionPlan.mostChunks(LimitBytes))
                {
                    return;
                }
            }
        }

        var loaded = await scope.LoadAsync([.. wanted.Select(static one => one.Chunk)], _memory, LimitBytes / 2, token);
        foreach (var ((key, chunk), bytes) in wanted.Zip(loaded))
        {
            _held[(key, chunk.BaseOffset)] = bytes;
        }
    }

    /// <summary>
    /// Reads the chunks with records from an offset up to an end (exclusive). Bytes that are not held until
    /// <see cref="Dispose"/> are valid only until the next chunk.
    /// </summary>
    /// <exception cref="Codec.Records.RecordFormatException">The records are corrupt.</exception>
    public async IAsyncEnumerable<(Chunk Chunk, ReadOnlyMemory<byte> Bytes, bool IsHeld)> ReadAsync(
        CleaningPart part, long fromOffset, long endOffset)
    {
        await foreach (var chunks in ListAsync(part, fromOffset, endOffset))
        {
            var unread = Array.FindAll(chunks, chunk => !_held.ContainsKey((part.Partition, chunk.BaseOffset)));
            await using var ahead = ReadAheadAsync(unread).GetAsyncEnumerator(token);
            foreach (var chunk in chunks)
            {
                token.ThrowIfCancellationRequested();
                var isHeld = _held.TryGetValue((part.Partition, chunk.BaseOffset), out var loaded);
                if (!isHeld && await ahead.MoveNextAsync())
                {
                    loaded = ahead.Current;
                }

                ChunkLoader.Check(loaded);
                yield return (chunk, loaded.Bytes, isHeld);
            }
        }
    }

    public void Dispose() => _memory.Dispose();

    private async IAsyncEnumerable<Chunk[]> ListAsync(CleaningPart part, long fromOffset, long endOffset)
    {
        bool IsWanted(long baseOffset, long lastOffset) => lastOffset >= fromOffset && baseOffset < endOffset;
        var index = scope.Reader.Index;
        var pages = index.WalkAsync(part.Pages, page => IsWanted(page.BaseOffset, page.LastOffset), token);
        await foreach (var page in pages)
        {
            var listed = await index.ListAsync(page, token);
            yield return [.. listed.Where(chunk => IsWanted(chunk.BaseOffset, chunk.LastOffset))];
        }

        yield return Array.FindAll(part.Chunks, chunk => IsWanted(chunk.BaseOffset, chunk.LastOffset));
    }

    private async IAsyncEnumerable<LoadedChunk> ReadAheadAsync(Chunk[] chunks)
    {
        var loading = new Queue<(Task<LoadedChunk[]> Task, ScratchMemory Memory, long Bytes)>();
        var next = 0;
        try
        {
            while (next < chunks.Length || loading.Count > 0)
            {
                while (next < chunks.Length && loading.Count < Windows)
                {
                    var (end, bytes) = EndOfWindow(chunks, next);
                    if (loading.Count > 0 && loading.Sum(static window => window.Bytes) + bytes > LimitBytes)
                    {
                        break;
                    }

                    var memory = new ScratchMemory(scope.Memory);
                    loading.Enqueue((scope.LoadAsync(chunks[next..end], memory, bytes, token), memory, bytes));
                    next = end;
                }

                foreach (var loaded in await loading.Peek().Task)
                {
                    yield return loaded;
                }

                loading.Dequeue().Memory.Dispose();
            }
        }
        finally
        {
            // The reads write into the memory until they end.
            foreach (var (task, memory, _) in loading)
            {
                await task.Settled();
                memory.Dispose();
            }
        }
    }

    private (int End, long Bytes) EndOfWindow(Chunk[] chunks, int first)
    {
        var (end, bytes) = (first + 1, (long)chunks[first].Length);
        while (end < chunks.Length && bytes + chunks[end].Length <= LimitBytes / Windows)
        {
            bytes += chunks[end++].Length;
        }

        return (end, bytes);
    }
}
