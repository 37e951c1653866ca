using Microsoft.FSharp.Core;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Keeps few index pages in the state: for each partition the first page, one branch, and the last pages. The branch is
/// the root of a tree, and only the branches at the tree's two edges are written anew.
/// </summary>
/// <param name="scope">The pass.</param>
internal sealed class PageGrouper(CompactionScope scope)
{
    /// <summary>Groups the pages of the partitions that are due.</summary>
    /// <returns>The records that retention has to delete, as the opened branches have shown.</returns>
    public async Task<List<RecordsToDelete>> GroupAsync(Cleanups cleanup, long nowMs)
    {
        var expired = new List<RecordsToDelete>();
        var batch = new PageBatch(scope);
        var due = ShelvingPlan.toRegroup(scope.Options.Shelving, cleanup, scope.State);
        foreach (var keys in due.Chunk(scope.Options.ParallelReads))
        {
            var openings = Array.ConvertAll(keys, key => OpenAsync(key, cleanup.Invoke(key.TopicId), nowMs));
            foreach (var (key, opening) in keys.Zip(openings))
            {
                if (!await scope.Guard.TryReadAsync(opening) || await opening is not { Old.Length: > 0 } opened)
                {
                    continue;
                }

                await batch.AddAsync(Request(key, opened, batch.Writer));
                if (opened.StartOffset > scope.PartitionOf(key).LogStartOffset)
                {
                    expired.Add(new RecordsToDelete(key, opened.StartOffset));
                }
            }
        }

        await batch.StoreAsync();
        return expired;
    }

    /// <summary>Makes a branch of the pages before the first one that stays, and one of those after it.</summary>
    private ChunksToReplace Request(TopicPartition key, Opened opened, PageWriter writer)
    {
        writer.Drop(opened.Listed);
        var pages = opened.Pages.ToArray();
        var first = pages.Count(page => page.LastOffset < opened.StartOffset);
        var rest = Math.Min(first + 1, pages.Length);
        IndexPage[] Pack(IndexPage[] some) => ShelvingPlan.pack(scope.Options.Shelving, writer.Branch, some);
        return writer.Request(key, opened.Old, [], [.. Pack(pages[..first]), .. pages[first..rest], .. Pack(pages[rest..])]);
    }

    /// <summary>Replaces the branches at both edges by the pages that they list.</summary>
    private async Task<Opened> OpenAsync(TopicPartition key, FSharpValueOption<Cleanup> cleanup, long nowMs)
    {
        var partition = scope.PartitionOf(key);
        IndexPage[] old = [.. partition.Pages.Take(ShelvingPlan.branchable(cleanup, partition))];
        var (pages, listed) = (old.ToList(), new List<IndexPage>());
        long start;
        int first;
        do
        {
            var offset = start = Math.Max(partition.LogStartOffset, CleanupModule.limit(cleanup, key, ShelvingPlan.startWith(
                cleanup, nowMs, pages.Concat(partition.Pages.Skip(old.Length)), partition)));
            first = pages.FindIndex(page => page.LastOffset >= offset);
        }
        while (first >= 0 && await TryOpenAsync(first) > 0);

        // New pages join the last branches, which may have room.
        var last = pages.FindLastIndex(static page => page.Depth > 0);
        if (first >= 0 && last > first && last < pages.Count - 1)
        {
            while (await TryOpenAsync(last) is > 0 and var count)
            {
                last += count - 1;
            }
        }

        return new Opened(old, pages, listed, start);

        // Returns the number of pages that have taken the place; 0 if no branch is there.
        async Task<int> TryOpenAsync(int index)
        {
            if (pages[index].Depth == 0)
            {
                return 0;
            }

            var inner = await scope.Reader.Index.OpenAsync(pages[index], scope.Token);
            pages.RemoveAt(index);
            pages.InsertRange(index, inner);
            listed.AddRange(inner);
            return inner.Length;
        }
    }

    /// <param name="Old">The pages of the state that are replaced.</param>
    /// <param name="Pages">The same records, with some branches opened.</param>
    /// <param name="Listed">The pages that the opened branches list.</param>
    /// <param name="StartOffset">The log start offset after retention.</param>
    private sealed record Opened(IndexPage[] Old, List<IndexPage> Pages, List<IndexPage> Listed, long StartOffset);
}
