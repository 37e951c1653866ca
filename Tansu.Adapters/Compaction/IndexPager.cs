using Tansu.Adapters.Log;
using Tansu.Domain;

namespace Tansu.Adapters.Compaction;

/// <summary>
/// Keeps the state small: moves older chunks of long partitions into index pages, and gives up the references of dead
/// pages.
/// </summary>
/// <param name="scope">The pass.</param>
/// <param name="tryAsync">Runs a step; false if the step could not read its data.</param>
internal sealed class IndexPager(CompactionScope scope, Func<Func<Task>, Task<bool>> tryAsync)
{
    /// <summary>The most dead pages that one commit frees.</summary>
    private const int FreedAtOnce = 64;

    /// <summary>Pages are stored as an object once they have this many bytes, since they wait in the heap.</summary>
    private const int ObjectBytes = 1024 * 1024;

    /// <summary>Whether there are chunks to move or dead pages to free.</summary>
    public static bool IsDue(CompactionLimits limits, ShardState state)
    {
        if (!state.DeadPages.IsEmpty)
        {
            return true;
        }

        foreach (var (key, partition) in state.Partitions)
        {
            if (CompactionPlan.toPage(limits, key, partition).IsSome)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Moves surplus chunks of each partition into index pages, which share objects.</summary>
    public async Task PageAsync(CompactionLimits limits, CancellationToken cancellationToken)
    {
        var requests = new List<ChunksToReplace>();
        var bytes = new List<byte[]>();
        var (name, namedAtMs) = ("", 0L);
        var position = 0;
        foreach (var (key, partition) in scope.State.Partitions)
        {
            if (!CompactionPlan.toPage(limits, key, partition).TryGet(out var range))
            {
                continue;
            }

            if (bytes.Count == 0)
            {
                (name, namedAtMs) = scope.Names.Next();
            }

            var settled = range.ToArray();

            // Write the last page anew with more chunks, until it is full.
            var listed = new List<Chunk>();
            IndexPage[] old = [];
            if (partition.Pages.Count > 0 && partition.Pages[^1] is var last && last.ChunkCount + settled.Length <= limits.PageChunks)
            {
                // If the last page cannot be read, begin another one after it.
                old = await tryAsync(async () => listed.AddRange(await scope.Reader.ListAsync(last, cancellationToken))) ? [last] : [];
            }

            listed.AddRange(settled);
            var pages = new List<IndexPage>();
            foreach (var part in listed.Chunk(limits.PageChunks))
            {
                var (page, content) = Make(name, position, part);
                pages.Add(page);
                bytes.Add(content);
                position += content.Length;
            }

            requests.Add(new ChunksToReplace(
                new ChunksReplaced(key, pages[0].BaseOffset, pages[^1].LastOffset, [.. pages], [], References.Of(settled).ToArray(), 0, 0),
                old,
                settled));
            if (position >= ObjectBytes)
            {
                await StoreAsync();
            }
        }

        if (requests.Count > 0)
        {
            await StoreAsync();
        }

        async Task StoreAsync()
        {
            await scope.PutPagesAsync(name, namedAtMs, bytes, cancellationToken);
            await scope.ReplaceAsync(requests);
            (requests, bytes, position) = ([], [], 0);
        }
    }

    /// <summary>
    /// Gives up the references of dead pages, which no partition needs any more. The objects that they list can then
    /// become garbage.
    /// </summary>
    public async Task FreeAsync(CancellationToken cancellationToken)
    {
        foreach (var pages in scope.State.DeadPages.Chunk(FreedAtOnce))
        {
            var freed = new List<PageToFree>();
            foreach (var page in pages)
            {
                // A page that cannot be read keeps its references, so that its objects are not deleted.
                await tryAsync(async () => freed.Add(new PageToFree(page, References.Of(await scope.Reader.ListAsync(page, cancellationToken)).ToArray())));
            }

            if (freed.Count > 0)
            {
                await scope.SubmitAsync(ShardCommand.NewFreePages([.. freed]));
            }
        }
    }

    /// <summary>Makes an index page that lists these chunks.</summary>
    public static (IndexPage Page, byte[] Bytes) Make(string objectName, int position, IReadOnlyList<Chunk> chunks)
    {
        var bytes = CompactionCodec.EncodePage(chunks);
        long recordBytes = 0;
        var maxTimestampMs = long.MinValue;
        foreach (var chunk in chunks)
        {
            recordBytes += chunk.Length;
            maxTimestampMs = Math.Max(maxTimestampMs, chunk.MaxTimestampMs);
        }

        var page = new IndexPage(chunks[0].BaseOffset, chunks[^1].LastOffset, objectName, position, bytes.Length, chunks.Count, recordBytes, maxTimestampMs);
        return (page, bytes);
    }
}
