using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Decides whether merging is due, and orders its steps: fresh chunks, small chunks, index pages.</summary>
internal sealed class MergeSteps(
    CommitTally tally, Retention retention, Merger merger, FileLinker? linker, Shelves shelves, Action onBacklog)
{
    /// <summary>A run frees dead pages for this long, so that merging goes on while a huge topic is deleted.</summary>
    private static readonly TimeSpan FreeingTime = TimeSpan.FromSeconds(10);

    /// <inheritdoc cref="Duty.Merging"/>
    public async Task MergeIfDueAsync(CompactionScope scope)
    {
        if (!scope.HasWork && !IsMergingDue(scope))
        {
            return;
        }

        if (!await scope.Claim.TakeAsync())
        {
            // The other broker may have stopped.
            if (tally.KeepBacklog())
            {
                onBacklog();
            }

            return;
        }

        scope.HasWork = true;
        var cleanup = scope.Cleanups();
        var keptFrom = linker is null ? null : await linker.LinkAsync(scope, cleanup);
        ShardState Mergeable() =>
            keptFrom is { } entry ? LinkPlan.before(entry, scope.LastingState()) : scope.LastingState();
        if (!await merger.MoveFreshAsync(scope, Mergeable) && scope.Space.Postponed == 0)
        {
            return;
        }

        if (scope.Space.Postponed > 0)
        {
            await EmptyOldestFilesAsync(scope);
        }

        // A busy run leaves more small chunks, so that it keeps up.
        var limits = scope.Worked > scope.Options.BusyAfter ? scope.Options.Limits.Busy : scope.Options.Limits;
        await merger.MergeSmallAsync(scope, scope.LastingState, limits, static () => false);
        await shelves.ShelveAsync(scope, scope.Options.Limits);
        await shelves.FreeAsync(scope, FreeingTime);
    }

    /// <summary>Empties nearly dead log files despite the space limit, since each keeps all later files.</summary>
    private async Task EmptyOldestFilesAsync(CompactionScope scope)
    {
        if (scope.Log.Files is not { } files || scope.Options.Disk is not { } disk)
        {
            return;
        }

        var oldest = Shard.oldestEntry(scope.State);
        scope.Space.IsLifted = true;
        try
        {
            foreach (var below in files.ListFirstNumbers().Where(first => first > oldest))
            {
                var jobs = CompactionPlan.oldestJobs(scope.Options.JobBytes, long.MaxValue, below, scope.State);
                var liveBytes = jobs.Sum(static job => job.Sum(CompactionPlan.lengthOf));
                if (!SpacePlan.isNearlyDead(disk.FileBytes, liveBytes) || !await merger.RunAsync(scope, jobs))
                {
                    return;
                }
            }
        }
        finally
        {
            scope.Space.IsLifted = false;
        }
    }

    private static bool IsMergingDue(CompactionScope scope)
    {
        var lasting = scope.LastingState();
        return CompactionPlan.hasFreshJobs(scope.Options.Limits, lasting)
            || CompactionPlan.mergeJobs(scope.Options.Limits, scope.Options.JobBytes, lasting).Length > 0
            || IndexPager.IsDue(scope.Options.Limits, scope.State);
    }

    /// <inheritdoc cref="Compactor.ShortenIndexAsync"/>
    public async Task ShortenAsync(CompactionScope scope)
    {
        if (!await scope.Claim.TakeAsync())
        {
            return;
        }

        await retention.ExpireAsync(scope, scope.Cleanups());
        var half = scope.State.Partitions.Sum(static item => Math.Max(0L, item.Value.Chunks.Count - 1)) / 2;
        bool IsHalved() => scope.Counts.ChunksReplaced - scope.Counts.ChunksMade >= half;
        if (!await merger.MoveFreshAsync(scope, () => scope.State) && scope.Space.Postponed == 0)
        {
            return;
        }

        foreach (var limits in (CompactionLimits[])[scope.Options.Limits, scope.Options.Limits.Tight])
        {
            await merger.MergeSmallAsync(scope, scope.UnreservedState, limits, IsHalved);
            if (!IsHalved() && await scope.Claim.TakeAsync())
            {
                await shelves.ShelveAsync(scope, limits);
            }
        }
    }
}
