using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Writes some chunks of an index page anew, and replaces the page by one that lists the results.</summary>
/// <param name="scope">The pass.</param>
internal sealed class PageRewriter(CompactionScope scope)
{
    /// <summary>Rewrites a page; false if another broker has changed the partition meanwhile.</summary>
    /// <param name="partition">The page's partition.</param>
    /// <param name="page">The page of chunks, which the state or a branch has.</param>
    /// <param name="rewrite">Gives a chunk's records to the pass's writer; returns null if the chunk stays.</param>
    public async Task<bool> RewriteAsync(TopicPartition partition, IndexPage page, Func<Chunk, Task<Chunk[]?>> rewrite)
    {
        var old = await scope.Reader.Index.ListAsync(page, scope.Token);
        var listed = new List<Chunk>();
        var isChanged = false;
        foreach (var chunk in old)
        {
            var made = await rewrite(chunk);
            isChanged |= made is not null;
            listed.AddRange(made ?? [chunk]);
            if (scope.IsFull(scope.Writer))
            {
                await scope.PutSegmentAsync();
            }
        }

        if (!isChanged)
        {
            return true;
        }

        await scope.PutSegmentAsync();
        var batch = new PageBatch(scope);
        batch.Writer.Drop(old);
        IndexPage[] pages = listed.Count > 0 ? [batch.Writer.Add(listed)] : [];
        var request = await batch.Writer.RequestAsync(
            scope.Reader, partition, scope.State, page, pages, markersRemovedBelow: 0, scope.Token);
        return request is not null && await batch.StoreAsync(request);
    }
}
