using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Runs the jobs of a plan: one at a time while there is time to rest, otherwise side by side. A job goes to the broker
/// that has its records in memory, or in a hurry to the least busy one.
/// </summary>
internal sealed class Merger(
    MergeMemory memory, Pace pace, CompactorOptions options, Func<IReadOnlyList<IMergeHelper>>? helpers)
{
    /// <summary>The most jobs whose segments are written, and whose commit is under way.</summary>
    private const int MostCommits = 8;

    /// <summary>The usual speed of a job that reads from an object store.</summary>
    private const double StoreBytesPerSecond = 20e6;

    private readonly SlowHelpers _slowHelpers = new(options.TimeProvider);
    private TimeSpan _lastJobTook;

    /// <summary>The memory for the reads of a job beside others. Three such jobs fill the usual memory.</summary>
    private long HurriedReadBytes => options.MemoryBytes / 6;

    /// <summary>The most jobs on this broker. On a slow link, more would only take bandwidth from clients.</summary>
    private double OwnJobs => Math.Min(options.MergeJobs, CompactorOptions.UsualMergeJobs * memory.Uploads.Width);

    /// <summary>Writes the segments of another broker's job. The result is empty if the job was not done.</summary>
    public async Task<ReadOnlyMemory<byte>> HelpAsync(CompactionScope scope, MergeJob job)
    {
        if (job.Bytes > options.JobBytes
            || job.ChunkCount > CompactionPlan.mostChunks(options.JobBytes)
            || !memory.TryHold(job.Bytes + HurriedReadBytes))
        {
            return default;
        }

        var merged = await WriteAsync(scope, job, HurriedReadBytes);
        if (Array.Exists(merged.Made, static made => made is null))
        {
            return default;
        }

        scope.Count(new CompactionCounts { JobsForOthers = 1 });
        return MergeMessages.Encode(merged);
    }

    /// <summary>
    /// Moves the chunks that are fresh now into segments, which may take several plans. False if another broker has
    /// claimed the shard, or disk space is lacking.
    /// </summary>
    public async Task<bool> MoveFreshAsync(CompactionScope scope, Func<ShardState> state)
    {
        var left = CompactionPlan.freshCount(options.Limits, state());
        do
        {
            var others = helpers?.Invoke() ?? [];
            var (jobs, uploaders) = PlanFresh(scope, state(), others);
            left = jobs.Length == 0 ? 0 : left - jobs.Sum(static job => job.Sum(static range => (long)range.Count));
            if (!await RunAsync(scope, new JobQueue(jobs, others, uploaders)))
            {
                return false;
            }
        }
        while (left > 0);
        return true;
    }

    /// <summary>Merges small chunks, and again the results, until all are large or nothing was replaced.</summary>
    public async Task MergeSmallAsync(
        CompactionScope scope, Func<ShardState> state, CompactionLimits limits, Func<bool> isEnough)
    {
        while (!isEnough() && CompactionPlan.mergeJobs(limits, options.JobBytes, state()) is { Length: > 0 } jobs)
        {
            var before = scope.Counts.ChunksReplaced;
            if (!await RunAsync(scope, jobs) || scope.Counts.ChunksReplaced == before)
            {
                return;
            }
        }
    }

    /// <summary>Merges the chunks of jobs, and empties them; false without the claim or the disk space.</summary>
    public Task<bool> RunAsync(CompactionScope scope, ChunkRange[][] jobs) =>
        RunAsync(scope, new JobQueue(jobs, helpers?.Invoke() ?? [], uploaders: null));

    private (ChunkRange[][] Jobs, int[]? Uploaders) PlanFresh(
        CompactionScope scope, ShardState state, IReadOnlyList<IMergeHelper> others)
    {
        if (!options.RetainsUnmerged || others.Count == 0)
        {
            return (CompactionPlan.freshJobs(options.Limits, options.JobBytes, state), null);
        }

        List<string> ids = [.. others.Select(static other => $"{other.Id:N}"), $"{scope.Replica.Self:N}"];
        var writer = ids.IndexOf($"{scope.Replica.WriterId:N}");
        var uploaders = new Dictionary<string, int>();
        var plan = MergeRouting.freshJobs(options.Limits, options.JobBytes, ids.Count, UploaderOf, state);
        return (plan.Jobs, plan.Uploaders);

        // The state does not say who wrote an entry, but a log rarely changes its writer.
        int UploaderOf(ChunkSource source) =>
            source.ObjectName is not { } name ? writer
            : uploaders.TryGetValue(name, out var known) ? known
            : uploaders[name] = ids.FindIndex(name.Contains);
    }

    private async Task<bool> RunAsync(CompactionScope scope, JobQueue queue)
    {
        try
        {
            while (queue.Count > 0)
            {
                if (!await StartJobsAsync(queue, scope))
                {
                    return false;
                }

                var (ended, left) = (await queue.TakeEndedAsync(), queue.Count + 1);
                if (options.RetainsUnmerged)
                {
                    _slowHelpers.Judge(ended);
                }

                MergedJob? merged = null;
                if (await scope.Guard.TryAsync(async () => merged = await ended.Task) && merged is null)
                {
                    queue.TakeBack(ended);
                    continue;
                }

                if (merged is not null)
                {
                    // Partitions that have changed meanwhile are left for the next pass.
                    queue.AddCommit(ended.Job, scope.ReplaceAsync(ended.Job.Replacements(merged), merged.NamedAtMs));
                }

                // A commit waits behind producers. In a hurry the next jobs do not wait for it.
                while (queue.TakeCommit(pace.IsHurried && queue.Count > 0 ? MostCommits : 0) is { } commit)
                {
                    await scope.Guard.TryAsync(() => commit);
                }

                _lastJobTook = options.TimeProvider.GetElapsedTime(ended.Begun);

                // The time that memory saves must not go into a second merge, which would read and write all again.
                var fromStore = TimeSpan.FromSeconds(ended.Job.Bytes / StoreBytesPerSecond);
                scope.Worked += options.RetainsUnmerged && fromStore > _lastJobTook ? fromStore : _lastJobTook;
                await pace.RestAsync(scope, _lastJobTook, left);
            }

            return true;
        }
        finally
        {
            await queue.SettleAsync();
        }
    }

    /// <summary>Starts jobs until at least one runs; false without the claim or the disk space.</summary>
    private async Task<bool> StartJobsAsync(JobQueue queue, CompactionScope scope)
    {
        while (queue.HasWaiting && (queue.IsIdle || queue.Running < WidthFor(queue.Planned)))
        {
            if (!await scope.Claim.TakeAsync())
            {
                return false;
            }

            // The pass holds the chunks of a job in the heap until the commit, wherever the job runs.
            var job = queue.Peek(ranges => MergeJob.Of(ranges, scope.State, scope.Names.NowMs));
            if (queue.HeldChunks + job.ChunkCount > CompactionPlan.mostChunks(options.JobBytes))
            {
                if (queue.TakeCommit(most: 0) is { } commit)
                {
                    await scope.Guard.TryAsync(() => commit);
                    continue;
                }

                if (!queue.IsIdle)
                {
                    break;
                }
            }

            if (queue.IsIdle && !scope.Space.Admits(job.Bytes))
            {
                return false;
            }

            if (!queue.IsIdle && !scope.Space.Fits(queue.RunningBytes + job.Bytes))
            {
                break;
            }

            var readBytes = pace.IsHurried ? HurriedReadBytes : options.MemoryBytes;
            var uploader = queue.UploaderOf(job) is { } found && IsFree(found) ? found : null;
            var helper = uploader ?? (pace.IsHurried ? queue.LeastBusyHelper(IsFree) : null);
            var begun = options.TimeProvider.GetTimestamp();
            var ownJobs = helper is null || queue.IsUploadedHere(job) ? OwnJobs : queue.RunningAt(helper);
            var isOwnTurn = uploader is null && queue.RunningAt(null) < ownJobs;
            if (isOwnTurn && memory.TryHold(job.Bytes + readBytes))
            {
                queue.Start(helper: null, begun, MergeHereAsync(job, readBytes));
            }
            else if (helper is not null)
            {
                queue.Start(helper, begun, MergeThereAsync(job, helper));
            }
            else if (queue.IsIdle)
            {
                await memory.WaitAsync(job.Bytes + readBytes).WaitAsync(scope.Token);
            }
            else
            {
                break;
            }
        }

        return true;

        bool IsFree(IMergeHelper helper) => queue.RunningAt(helper) < CompactorOptions.UsualMergeJobs
            && (options.IsUrgent() || !_slowHelpers.Contains(helper));

        async Task<MergedJob?> MergeHereAsync(MergeJob job, long readBytes) =>
            await WriteAsync(scope, job, readBytes);

        async Task<MergedJob?> MergeThereAsync(MergeJob job, IMergeHelper helper)
        {
            var asking = AskAsync(job, helper);
            await asking.Settled();
            scope.Token.ThrowIfCancellationRequested();
            return asking.IsCompletedSuccessfully ? await asking : null;
        }

        async Task<MergedJob?> AskAsync(MergeJob job, IMergeHelper helper) =>
            await helper.MergeAsync(MergeMessages.Encode(job)).WaitAsync(scope.Token) is { IsEmpty: false } result
                ? MergeMessages.DecodeResult(result, job)
                : null;
    }

    /// <summary>
    /// The number of jobs at a time with which a plan ends before the next pass is due. More would only take
    /// processors and bandwidth from producers.
    /// </summary>
    private double WidthFor(int jobs) =>
        !pace.IsHurried ? 1
        : options.IsUrgent() ? jobs
        : jobs * (double)_lastJobTook.Ticks / Math.Max(1, options.MostRest.Ticks);

    /// <summary>Writes the segments of a job, and releases the memory that the caller has taken for it.</summary>
    private async Task<MergedJob> WriteAsync(CompactionScope scope, MergeJob job, long readBytes)
    {
        try
        {
            return await new ChunkMerger(scope, readBytes, job).WriteAsync();
        }
        finally
        {
            memory.Release(job.Bytes + readBytes);
        }
    }
}
