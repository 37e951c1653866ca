using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Moves the needed chunks out of objects with deleted bytes, so that these objects become garbage.</summary>
internal sealed class ObjectRewriter(Merger merger, Shelves shelves, Pace pace)
{
    /// <summary>Empties all objects with deleted bytes; false if some are still needed.</summary>
    public async Task<bool> RewriteAllAsync(CompactionScope scope)
    {
        var isComplete = true;
        if (scope.State.Ledger.Parts.Length > 0)
        {
            // The search skips unchanged parts of the ledger, so deleted records first lose their references.
            await RewritePagesAsync(scope, []);
            isComplete = await shelves.FreeAsync(scope, TimeSpan.MaxValue);
        }

        var search = new DeletedBytes(scope);
        await foreach (var objects in search.FindAsync())
        {
            if (!await EmptyWithinSpaceAsync(scope, objects))
            {
                return false;
            }

            var state = scope.State;
            var lookup = new LedgerLookup(scope.Reader, state);
            var isRead = await scope.Guard.TryAsync(async () =>
            {
                foreach (var name in objects.Keys.Order(StringComparer.Ordinal))
                {
                    // A count that waits in the state keeps its object in the store.
                    isComplete &= !state.Objects.ContainsKey(name) && !await lookup.IsNeededAsync(name, scope.Token);
                }
            });
            isComplete &= isRead;
            await scope.GiveWayAsync();
        }

        return isComplete && search.IsComplete;
    }

    /// <summary>Makes garbage of the given objects.</summary>
    public async Task EmptyAsync(CompactionScope scope, HashSet<string> objects)
    {
        await merger.RunAsync(scope, CompactionPlan.rewriteJobs(scope.Options.JobBytes, objects, scope.State));
        await RewritePagesAsync(scope, objects);
        await shelves.FreeAsync(scope, TimeSpan.MaxValue);
        await shelves.FileReleasedAsync(scope, least: 0);
    }

    /// <summary>Gives a chunk's live records to the pass's writer; null if the chunk stays as it is.</summary>
    private static async Task<Chunk[]?> CopyAsync(
        CompactionScope scope, HashSet<string> objects, TopicPartition key, Chunk chunk)
    {
        var logStartOffset = scope.PartitionOf(key).LogStartOffset;
        if (chunk.LastOffset < logStartOffset)
        {
            return [];
        }

        if (chunk.BaseOffset >= logStartOffset && !objects.Contains(chunk.Source.ObjectName!))
        {
            return null;
        }

        if (!scope.Space.Admits(scope.Writer.Length + chunk.Length))
        {
            return null;
        }

        var bytes = await scope.LoadAsync(chunk, memory: null);
        scope.Writer.Begin(chunk.Length);
        scope.Writer.AddAll(bytes, logStartOffset);
        return scope.Writer.End();
    }

    /// <summary>Empties the oldest objects for whose copies there is disk space; false if others remain.</summary>
    private async Task<bool> EmptyWithinSpaceAsync(CompactionScope scope, Dictionary<string, long> copyBytes)
    {
        var space = scope.Space;
        var leftBytes = space.Admits(copyBytes.Values.Sum()) ? long.MaxValue : space.MeasurePortion();
        var portion = new HashSet<string>(StringComparer.Ordinal);
        foreach (var name in copyBytes.Keys.Order(StringComparer.Ordinal))
        {
            if (copyBytes[name] <= leftBytes)
            {
                portion.Add(name);
                leftBytes -= copyBytes[name];
            }
        }

        // Copying proceeds by partition, so an unfinished portion may free nothing. Only the looser limit stops it.
        var isRetained = space.IsRetained;
        space.IsRetained &= portion.All(name => copyBytes[name] == 0);
        try
        {
            await EmptyAsync(scope, portion);
        }
        finally
        {
            space.IsRetained = isRetained;
        }

        return portion.Count == copyBytes.Count;
    }

    /// <summary>
    /// Moves the chunks that index pages list out of the given objects. Also drops the records before the log start
    /// offsets from the pages.
    /// </summary>
    private async Task RewritePagesAsync(CompactionScope scope, HashSet<string> objects)
    {
        var (rewriter, timesMs) = (new PageRewriter(scope), ObjectListing.TimesOf(scope.Log.Name, objects));
        var keys = scope.State.Partitions
            .Where(item => item.Value.Pages.Exists(page => IsWanted(item.Value, page)))
            .Select(static item => item.Key)
            .ToArray();
        for (var next = 0; next < keys.Length && await scope.Claim.TakeAsync(); next++)
        {
            var key = keys[next];
            await pace.RunAsync(scope, keys.Length - next, () => scope.Guard.TryAsync(() => RewriteAsync(key)));
        }

        bool IsWanted(Partition partition, IndexPage page) =>
            page.BaseOffset < partition.LogStartOffset || (objects.Count > 0 && ShelvingPlan.mayReferTo(timesMs, page));

        async Task RewriteAsync(TopicPartition key)
        {
            var partition = scope.PartitionOf(key);
            Task<Chunk[]?> Copy(Chunk chunk) => CopyAsync(scope, objects, key, chunk);
            var pages = scope.Reader.Index.WalkAsync(partition.Pages, page => IsWanted(partition, page), scope.Token);
            await foreach (var page in pages)
            {
                await scope.Guard.TryIntactAsync(key, () => rewriter.RewriteAsync(key, page, Copy));
                if (!await scope.Claim.TakeAsync())
                {
                    return;
                }
            }
        }
    }
}
