using Tansu.Adapters.Threads;
using Tansu.Codec.Records;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Runs the cleaning jobs of one pass side by side, on this broker and on its peers. They continue while other duties
/// run. For one thread.
/// </summary>
/// <param name="scope">The pass.</param>
/// <param name="planned">The settings by which the jobs were planned.</param>
/// <param name="findHelpers">Returns the peers.</param>
internal sealed class CleaningJobs(
    CompactionScope scope, Cleanups planned, Func<IReadOnlyList<IMergeHelper>>? findHelpers) : IAsyncDisposable
{
    /// <summary>A helper's changes are committed only at its end, so a larger job would risk too much work.</summary>
    private const long MaxHelpedBytes = 1L << 30;

    /// <summary>A helper that has not done a job gets no other for this long.</summary>
    private static readonly TimeSpan HelperPause = TimeSpan.FromSeconds(10);

    private readonly CancellationTokenSource _abandoned = CancellationTokenSource.CreateLinkedTokenSource(scope.Token);
    private readonly List<(CleaningJob Job, IMergeHelper? Helper, Task<CleaningOutcome?> Task)> _running = [];
    private readonly Dictionary<IMergeHelper, long> _declinedAt = [];

    public bool IsIdle => _running.Count == 0;

    /// <summary>
    /// The earliest time in the running jobs' segment names, in milliseconds since 1970; null if idle.
    /// </summary>
    public long? NamesFromMs => _running.Min(static one => (long?)one.Job.NotBeforeMs);

    private CompactorOptions Options => scope.Options;

    /// <summary>Does a job for another broker. The result is empty if the job was not done.</summary>
    public static async Task<ReadOnlyMemory<byte>> HelpAsync(CompactionScope scope, CleaningJob job)
    {
        var memoryBytes = job.MemoryBytes(scope.Options.MemoryBytes);
        if (!scope.MergeMemory.TryHoldForCleaning(memoryBytes))
        {
            return default;
        }

        try
        {
            var cleaner = new PartitionCleaner(scope, job, commits: null, scope.Token);
            if (await cleaner.RunAsync() is not { } portion || cleaner.LacksSpace)
            {
                return default;
            }

            scope.Count(new CompactionCounts { JobsForOthers = 1 });
            return CleaningMessages.Encode(portion);
        }
        catch (RecordFormatException)
        {
            // The owner finds the same, and reports it.
            return default;
        }
        finally
        {
            scope.MergeMemory.ReleaseFromCleaning(memoryBytes);
        }
    }

    /// <summary>Starts a job on the least busy broker; false if none has a free place and the memory.</summary>
    public bool TryStart(CleaningJob job)
    {
        var memoryBytes = job.MemoryBytes(Options.MemoryBytes);
        var helper = job.Bytes > MaxHelpedBytes ? null : (findHelpers?.Invoke() ?? []).Where(IsFree).MinBy(BytesAt);

        // A local disk has no latency to hide, and each job checks its free space alone.
        var width = Options is { Disk: not null, HasDataStore: false } ? 1 : Options.CleaningJobs;
        if (_running.Count(static one => one.Helper is null) < width
            && (helper is null || BytesAt(null) <= BytesAt(helper))
            && scope.MergeMemory.TryHoldForCleaning(memoryBytes))
        {
            _running.Add((job, null, CleanHereAsync(job, memoryBytes)));
            return true;
        }

        if (helper is not null)
        {
            _running.Add((job, helper, CleanThereAsync(job, helper)));
        }

        return helper is not null;

        IEnumerable<CleaningJob> JobsAt(IMergeHelper? place) =>
            _running.Where(one => Equals(one.Helper, place)).Select(static one => one.Job);

        long BytesAt(IMergeHelper? place) => JobsAt(place).Sum(static one => one.Bytes);

        // Assume that a peer has as much memory as this broker.
        bool IsFree(IMergeHelper peer) => JobsAt(peer).Count() < CompactorOptions.UsualMergeJobs
            && JobsAt(peer).Sum(one => one.MemoryBytes(Options.MemoryBytes)) + memoryBytes <= Options.MemoryBytes * 2
            && !(_declinedAt.TryGetValue(peer, out var at) && Options.TimeProvider.GetElapsedTime(at) < HelperPause);
    }

    /// <summary>
    /// Removes a job that has ended, or returns null after a short wait. Its task fails as the job did.
    /// </summary>
    public async Task<(CleaningJob Job, Task<CleaningOutcome?> Task)?> TakeEndedAsync()
    {
        await scope.WaitBrieflyAsync(
            IsIdle ? new TaskCompletionSource().Task : Task.WhenAny(_running.Select(static one => one.Task)));
        if (_running.FindIndex(static one => one.Task.IsCompleted) is not (>= 0 and var index))
        {
            return null;
        }

        var (job, helper, task) = _running[index];
        _running.RemoveAt(index);
        if (helper is not null && task.IsCompletedSuccessfully && await task is null)
        {
            _declinedAt[helper] = Options.TimeProvider.GetTimestamp();
        }

        return (job, task);
    }

    /// <summary>Abandons the running jobs and waits for them, since they use the memory of the pass.</summary>
    public async ValueTask DisposeAsync()
    {
        _abandoned.Cancel();
        foreach (var (_, _, task) in _running)
        {
            await task.Settled();
        }

        _running.Clear();
        _abandoned.Dispose();
    }

    private async Task<CleaningOutcome?> CleanHereAsync(CleaningJob job, long memoryBytes)
    {
        var commits = new CleaningCommits(scope, planned, job);
        var cleaner = new PartitionCleaner(scope, job, commits, _abandoned.Token);
        CleanedPortion? rest;
        try
        {
            rest = await cleaner.RunAsync();
        }
        finally
        {
            scope.MergeMemory.ReleaseFromCleaning(memoryBytes);
        }

        await commits.CommitAsync(rest!);
        return new CleaningOutcome(commits.Results, cleaner.Computed, cleaner.LacksSpace);
    }

    private async Task<CleaningOutcome?> CleanThereAsync(CleaningJob job, IMergeHelper helper)
    {
        var asking = AskAsync();
        await asking.Settled();
        if (!asking.IsCompletedSuccessfully || await asking is not { } portion)
        {
            return null;
        }

        var commits = new CleaningCommits(scope, planned, job);
        await commits.CommitAsync(portion);
        return new CleaningOutcome(commits.Results, TimeSpan.Zero, LacksSpace: false);

        async Task<CleanedPortion?> AskAsync()
        {
            var result = await helper.CleanAsync(CleaningMessages.Encode(job), job.Bytes).WaitAsync(_abandoned.Token);
            return result.IsEmpty ? null : CleaningMessages.DecodeResult(result, job);
        }
    }
}

/// <summary>The end of a job that a broker has done.</summary>
/// <param name="Results">The result of each partition; null where the shard has not taken all changes.</param>
/// <param name="Computed">The CPU time that the job took on this broker.</param>
/// <param name="LacksSpace">Whether the job has stopped for lack of disk space.</param>
internal sealed record CleaningOutcome(CleaningProgress?[] Results, TimeSpan Computed, bool LacksSpace);
