using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Keeps the state small: moves older chunks of long partitions into index pages, and gives up the references of dead
/// pages.
/// </summary>
/// <param name="scope">The pass.</param>
internal sealed class IndexPager(CompactionScope scope)
{
    /// <summary>The most dead pages that one commit frees.</summary>
    private const int FreedAtOnce = 64;

    /// <summary>Whether there are chunks to move or dead pages to free.</summary>
    public static bool IsDue(CompactionLimits limits, ShardState state) =>
        !state.DeadPages.IsEmpty
        || state.Partitions.Any(item => CompactionPlan.toPage(limits, item.Key, item.Value).IsSome);

    /// <summary>Moves surplus chunks of each partition into index pages, which share objects.</summary>
    public async Task PageAsync(CompactionLimits limits)
    {
        var batch = new PageBatch(scope);
        foreach (var group in Due(limits, scope.State).Chunk(scope.Options.ParallelReads))
        {
            var reads = Array.ConvertAll(group, one => one.Last is { } last
                ? scope.Reader.Index.ListAsync(last, scope.Token).AsTask()
                : null);
            foreach (var ((key, settled, last), read) in group.Zip(reads))
            {
                // If the last page cannot be read, begin another one after it.
                var isRead = read is not null && await scope.Guard.TryReadAsync(read);
                var listed = isRead ? await read! : ChunkList.Empty;
                var writer = batch.Writer;
                writer.Drop(listed);
                IndexPage[] pages = [.. listed.Concat(settled).Chunk(limits.PageChunks).Select(writer.Add)];
                await batch.AddAsync(writer.Request(key, isRead ? [last!] : [], settled, pages));
            }
        }

        await batch.StoreAsync();
    }

    /// <summary>
    /// Gives up the references of dead pages, which no partition needs any more. The objects that they list can then
    /// become garbage.
    /// </summary>
    /// <param name="goesOnAsync">Runs after each commit; false ends the work.</param>
    /// <returns>Whether all dead pages were freed.</returns>
    public async Task<bool> FreeAsync(Func<Task<bool>> goesOnAsync)
    {
        // A page that cannot be read keeps its references, so that its objects are not deleted.
        var unreadable = new HashSet<IndexPage>();
        while (ShelvingPlan.toFree(FreedAtOnce, unreadable, scope.State) is { Length: > 0 } pages)
        {
            var freed = new List<PageToFree>();
            foreach (var group in pages.Chunk(scope.Options.ParallelReads))
            {
                var reads = Array.ConvertAll(group, page => ReadAsync(page));
                foreach (var (page, read) in group.Zip(reads))
                {
                    if (await scope.Guard.TryReadAsync(read))
                    {
                        freed.Add(await read);
                    }
                    else
                    {
                        unreadable.Add(page);
                    }
                }
            }

            if (freed.Count > 0)
            {
                await scope.SubmitAsync(ShardCommand.NewFreePages([.. freed]));
            }

            if (!await goesOnAsync())
            {
                return false;
            }
        }

        return unreadable.Count == 0;
    }

    /// <summary>
    /// The chunks to move of each partition. Its last page is written anew with them, until that page is full.
    /// </summary>
    private static IEnumerable<(TopicPartition Key, Chunk[] Settled, IndexPage? Last)> Due(
        CompactionLimits limits, ShardState state)
    {
        foreach (var (key, partition) in state.Partitions)
        {
            if (CompactionPlan.toPage(limits, key, partition).TryGet(out var range))
            {
                var last = partition.Pages.IsEmpty ? null : partition.Pages[^1];
                var hasRoom = last is { Depth: 0 } && last.ChunkCount + range.Count <= limits.PageChunks;
                yield return (key, range.ToArray(), hasRoom ? last : null);
            }
        }
    }

    private async Task<PageToFree> ReadAsync(IndexPage page) => page.Depth > 0
        ? new PageToFree(page, [], await scope.Reader.Index.OpenAsync(page, scope.Token))
        : new PageToFree(page, References.Of(await scope.Reader.Index.ListAsync(page, scope.Token)).ToArray(), []);
}
