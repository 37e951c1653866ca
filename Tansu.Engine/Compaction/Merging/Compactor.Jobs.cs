using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <content>
/// Runs the jobs of a plan: one at a time while there is time to rest, otherwise side by side and on other brokers too.
/// </content>
public sealed partial class Compactor
{
    /// <summary>A pass rests this many times as long as its last job took.</summary>
    private const int RestsPerJob = 3;

    /// <summary>The most jobs that a pass gives to one broker at a time.</summary>
    private const int JobsPerBroker = 3;

    /// <summary>The most jobs whose segments are written, and whose commit is under way.</summary>
    private const int MostCommits = 8;

    /// <summary>A job has this many times <see cref="CompactorOptions.ParallelReads"/> for small reads.</summary>
    private const int SmallReadsPerRead = 4;

    private readonly MergeMemory _memory;

    /// <summary>Whether the last job got less rest than it should, so that one job at a time is too slow.</summary>
    private bool _isHurried;
    private TimeSpan _lastJobTook;

    /// <summary>Returns the brokers that take jobs when this one is in a hurry.</summary>
    public Func<IReadOnlyList<IMergeHelper>>? Helpers { get; set; }

    /// <summary>The memory for the reads of a job beside others. Three such jobs fill the broker's memory.</summary>
    private long HurriedReadBytes => _options.MemoryBytes / 6;

    /// <summary>
    /// Writes the segments of a job for the broker that runs the shard's pass. Neither reads the log nor writes to it.
    /// Fails as <see cref="PassAsync"/> does. May be called at any time, from any thread.
    /// </summary>
    /// <returns>The result for that broker; empty if there is no memory for the job, or it was not done.</returns>
    public async Task<ReadOnlyMemory<byte>> HelpAsync(ReadOnlyMemory<byte> request, CancellationToken cancellationToken)
    {
        var job = MergeMessages.DecodeJob(request);
        if (job.Bytes > JobBytes
            || job.ChunkCount > CompactionPlan.mostChunks(JobBytes)
            || !_memory.TryHold(job.Bytes + HurriedReadBytes))
        {
            return default;
        }

        var result = ReadOnlyMemory<byte>.Empty;
        await InScopeAsync(async scope =>
        {
            var merged = await WriteAsync(scope, job, HurriedReadBytes, cancellationToken);
            if (Array.TrueForAll(merged.Made, static made => made is not null))
            {
                result = MergeMessages.Encode(merged);
                scope.Count(new CompactionCounts { JobsForOthers = 1 });
            }
        });
        return result;
    }

    /// <summary>Merges the chunks of jobs, and empties them; false if another broker has claimed the shard.</summary>
    private async Task<bool> DoAsync(ChunkRange[][] jobs, CompactionScope scope, CancellationToken cancellationToken)
    {
        var queue = new JobQueue(jobs, Helpers?.Invoke() ?? []);
        try
        {
            while (queue.Count > 0)
            {
                if (!await StartJobsAsync(queue, scope, cancellationToken))
                {
                    return false;
                }

                var (ended, left) = (await queue.TakeEndedAsync(), queue.Count + 1);
                MergedJob? merged = null;
                if (await TryAsync(scope, async () => merged = await ended.Task) && merged is null)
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
                while (queue.TakeCommit(_isHurried && queue.Count > 0 ? MostCommits : 0) is { } commit)
                {
                    await TryAsync(scope, () => commit);
                }

                _lastJobTook = _options.TimeProvider.GetElapsedTime(ended.Begun);
                scope.Worked += _lastJobTook;
                await RestAsync(scope, _lastJobTook, left, cancellationToken);
            }

            return true;
        }
        finally
        {
            await queue.SettleAsync();
        }
    }

    /// <summary>Starts jobs until at least one runs; false if another broker has claimed the shard.</summary>
    private async Task<bool> StartJobsAsync(JobQueue queue, CompactionScope scope, CancellationToken cancellationToken)
    {
        while (queue.HasWaiting && (queue.IsIdle || queue.Running < WidthFor(queue.Planned)))
        {
            if (!await ClaimAsync(scope))
            {
                return false;
            }

            // The pass holds the chunks of a job in the heap until the commit, wherever the job runs.
            var job = queue.Peek(ranges => MergeJob.Of(ranges, scope.State, _names.NowMs));
            if (queue.HeldChunks + job.ChunkCount > CompactionPlan.mostChunks(JobBytes))
            {
                if (queue.TakeCommit(most: 0) is { } commit)
                {
                    await TryAsync(scope, () => commit);
                    continue;
                }

                if (!queue.IsIdle)
                {
                    break;
                }
            }

            var readBytes = _isHurried ? HurriedReadBytes : _options.MemoryBytes;
            var helper = _isHurried ? queue.LeastBusyHelper(JobsPerBroker) : null;
            var begun = _options.TimeProvider.GetTimestamp();
            var isOwnTurn = queue.RunningAt(null) < (helper is null ? JobsPerBroker : queue.RunningAt(helper));
            if (isOwnTurn && _memory.TryHold(job.Bytes + readBytes))
            {
                queue.Start(helper: null, begun, MergeHereAsync(job, readBytes));
            }
            else if (helper is not null)
            {
                queue.Start(helper, begun, MergeThereAsync(job, helper));
            }
            else if (queue.IsIdle)
            {
                await _memory.WaitAsync(job.Bytes + readBytes).WaitAsync(cancellationToken);
            }
            else
            {
                break;
            }
        }

        return true;

        async Task<MergedJob?> MergeHereAsync(MergeJob job, long readBytes) =>
            await WriteAsync(scope, job, readBytes, cancellationToken);

        async Task<MergedJob?> MergeThereAsync(MergeJob job, IMergeHelper helper)
        {
            var asking = AskAsync(job, helper);
            await asking.Settled();
            cancellationToken.ThrowIfCancellationRequested();
            return asking.IsCompletedSuccessfully ? await asking : null;
        }

        async Task<MergedJob?> AskAsync(MergeJob job, IMergeHelper helper) =>
            await helper.MergeAsync(MergeMessages.Encode(job)).WaitAsync(cancellationToken) is { IsEmpty: false } result
                ? MergeMessages.DecodeResult(result, job)
                : null;
    }

    /// <summary>
    /// The number of jobs at a time with which a plan ends before the next pass is due. More would only take
    /// processors and bandwidth from producers.
    /// </summary>
    private double WidthFor(int jobs) =>
        !_isHurried ? 1 : _options.IsUrgent() ? jobs : jobs * (double)_lastJobTook.Ticks / Math.Max(1, _options.MostRest.Ticks);

    /// <summary>Writes the segments of a job, and releases the memory that the caller has taken for it.</summary>
    private async Task<MergedJob> WriteAsync(
        CompactionScope scope, MergeJob job, long readBytes, CancellationToken cancellationToken)
    {
        try
        {
            var reads = _options.ParallelReads * SmallReadsPerRead;
            var loader = new ChunkLoader(_log, _blobs, _reader, scope.Memory, reads, readBytes) { LargeReads = 2 };
            return await new ChunkMerger(scope, loader, job).WriteAsync(cancellationToken);
        }
        finally
        {
            _memory.Release(job.Bytes + readBytes);
        }
    }

    private Task RestAsync(CompactionScope scope, long begun, int jobs, CancellationToken cancellationToken) =>
        RestAsync(scope, _options.TimeProvider.GetElapsedTime(begun), jobs, cancellationToken);

    /// <summary>
    /// Rests after a job, so that producers get processors and disk: three times as long as the job took, but less if
    /// many jobs follow. Never so long that this broker's claim would expire.
    /// </summary>
    /// <param name="scope">The pass.</param>
    /// <param name="took">The time that the job took.</param>
    /// <param name="jobs">
    /// Number of jobs that share the rest which this pass has left: this one and those that follow.
    /// </param>
    /// <param name="cancellationToken">Ends the rest.</param>
    private async Task RestAsync(CompactionScope scope, TimeSpan took, int jobs, CancellationToken cancellationToken)
    {
        var (wanted, share) = (took.Ticks * RestsPerJob, scope.RestLeft.Ticks / jobs);
        var rest = TimeSpan.FromTicks(Math.Min(wanted, Math.Min(share, _options.ClaimLease.Ticks / 4)));
        var isUrgent = _options.IsUrgent();
        _isHurried = isUrgent || wanted > share;
        scope.RestLeft -= rest;
        if (rest > TimeSpan.Zero && !isUrgent && _options.Disk is not { Level: > RoomLevel.Ample })
        {
            await Task.Delay(rest, _options.TimeProvider, cancellationToken);
        }
    }
}
