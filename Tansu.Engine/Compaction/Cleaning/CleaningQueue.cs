using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Plans the cleaning of single partitions, and learns the results.</summary>
internal interface ICleaningPlanner
{
    /// <summary>Plans a partition's next cleaning from the newest state; null if it needs none.</summary>
    Task<CleaningPart?> PlanAsync(TopicPartition key);

    /// <summary>Notes a complete cleaning. Returns whether to plan the partition again.</summary>
    bool OnCleaned(CleaningPart part, CleaningProgress progress);

    /// <summary>Notes a partition that cannot be read.</summary>
    void OnUnreadable(TopicPartition key);
}

/// <summary>
/// Takes partitions through compaction by key: gathers small ones into jobs, repeats what has failed, and lets other
/// duties run in between. For one thread.
/// </summary>
internal sealed class CleaningQueue(
    CompactionScope scope, Cleanups planned, ICleaningPlanner planner, CleaningJobs jobs, Pace pace)
{
    /// <summary>A partition that other work keeps changing is left for the next pass.</summary>
    private const int MaxAttempts = 3;

    private static readonly TimeSpan ProgressInterval = TimeSpan.FromMinutes(1);

    private readonly Queue<TopicPartition> _waiting = new();
    private readonly Dictionary<TopicPartition, int> _failures = [];

    /// <summary>The partitions of a failed job. Each gets a job of its own, which shows the unreadable one.</summary>
    private readonly HashSet<TopicPartition> _suspects = [];
    private bool _isComplete = true;
    private bool _needsClaim;

    /// <summary>Cleans the partitions. Returns whether it has reached all.</summary>
    public async Task<bool> RunAsync(TopicPartition[] keys)
    {
        try
        {
            return await CleanAsync(keys);
        }
        finally
        {
            scope.Reserved.Clear();
        }
    }

    private async Task<bool> CleanAsync(TopicPartition[] keys)
    {
        Array.ForEach(keys, _waiting.Enqueue);
        var clock = scope.Options.TimeProvider;
        var (toldAt, jobCount) = (clock.GetTimestamp(), 0);
        var next = await GatherAsync();
        while (next is not null || !jobs.IsIdle)
        {
            if (_needsClaim && !await scope.Claim.TakeAsync())
            {
                return false;
            }

            // The job may have waited while garbage was collected.
            if (next is not null && jobs.TryStart(next with { NotBeforeMs = scope.Names.NowMs }))
            {
                jobCount++;
                next = await GatherAsync();
                continue;
            }

            if (await jobs.TakeEndedAsync() is var (job, task))
            {
                var outcome = await EndAsync(job, task);
                if (outcome is { LacksSpace: true })
                {
                    return false;
                }

                next ??= await GatherAsync();
                if (next is not null && outcome is not null)
                {
                    var jobsLeft = (long)_waiting.Count * jobCount / Math.Max(1, keys.Length - _waiting.Count);
                    await pace.RestAsync(scope, outcome.Computed, 1 + (int)jobsLeft);
                }
            }

            await scope.GiveWayAsync();
            if (clock.GetElapsedTime(toldAt) >= ProgressInterval)
            {
                toldAt = clock.GetTimestamp();
                scope.Publish();
                scope.Options.OnProgress?.Invoke(
                    $"compacting {scope.Log.Name} by key: {_waiting.Count} of {keys.Length} partitions are waiting");
            }
        }

        return _isComplete;
    }

    /// <summary>Plans the next job; null if no partition waits.</summary>
    private async Task<CleaningJob?> GatherAsync()
    {
        var parts = new List<CleaningPart>();
        var (bytes, chunks) = (0L, 0);
        while (_waiting.TryPeek(out var key))
        {
            var part = await PlanAsync(key);
            if (part is not null && parts.Count > 0 && !MayJoin(part))
            {
                break;
            }

            _waiting.Dequeue();
            if (part is not null)
            {
                parts.Add(part);
                scope.Reserved[key] = part.Rule.EndOffset;
                bytes += part.Bytes;
                chunks += part.Chunks.Length;

                // A claim is a write, and a search for tombstones in the active segment often leads to no other.
                _needsClaim |= part.Rule.FirstDirtyOffset < Math.Min(part.Rule.ActiveOffset, part.Rule.EndOffset);
            }
        }

        return parts.Count == 0 ? null : new CleaningJob([.. parts], NotBeforeMs: 0);

        // A large topic gets segments of its own, so that they can go when the topic is deleted.
        bool MayJoin(CleaningPart part) => !_suspects.Contains(part.Partition)
            && !_suspects.Contains(parts[0].Partition)
            && chunks + part.Chunks.Length <= CompactionScope.PartitionsAtOnce
            && bytes + part.Bytes <= (part.Partition.TopicId.Equals(parts[0].Partition.TopicId)
                ? scope.Options.MemoryBytes / 4
                : Math.Min(scope.Options.MemoryBytes / 4, scope.Options.Limits.LargeChunkBytes));
    }

    private async Task<CleaningPart?> PlanAsync(TopicPartition key)
    {
        CleaningPart? part = null;
        if (!planned.StillAllow(key.TopicId))
        {
            _isComplete = false;
        }
        else if (!await scope.Guard.TryAsync(async () => part = await planner.PlanAsync(key)))
        {
            GiveUp(key);
        }

        return part;
    }

    /// <summary>Queues the partitions of an ended job that need more work. Returns null if it was not done.</summary>
    private async Task<CleaningOutcome?> EndAsync(CleaningJob job, Task<CleaningOutcome?> task)
    {
        var first = job.Parts[0].Partition;
        Array.ForEach(job.Parts, part => scope.Reserved.Remove(part.Partition));
        CleaningOutcome? outcome = null;
        if (job.Parts.Length > 1 && task.Exception?.InnerException is StoreException or RecordFormatException)
        {
            _suspects.UnionWith(job.Parts.Select(static part => part.Partition));
        }
        else if (!await scope.Guard.TryIntactAsync(first, TakeOutcomeAsync))
        {
            GiveUp(first);
            return null;
        }

        foreach (var (index, part) in job.Parts.Index())
        {
            var isLeft = outcome is null
                || (outcome.Results[index] is { } progress ? planner.OnCleaned(part, progress) : MayRetry(part));
            if (isLeft)
            {
                _waiting.Enqueue(part.Partition);
            }
        }

        return outcome;

        async Task<bool> TakeOutcomeAsync()
        {
            outcome = await task;
            return true;
        }
    }

    private bool MayRetry(CleaningPart part)
    {
        var failures = _failures.GetValueOrDefault(part.Partition) + 1;
        _failures[part.Partition] = failures;
        _isComplete &= failures < MaxAttempts;
        return failures < MaxAttempts;
    }

    private void GiveUp(TopicPartition key)
    {
        _isComplete = false;
        planner.OnUnreadable(key);
    }
}
