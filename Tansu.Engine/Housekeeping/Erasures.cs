using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Housekeeping;

/// <summary>The progress of an erasure that an operator has asked for. Any thread may read it.</summary>
public sealed class Erasure
{
    /// <summary>The present step, as words for the operator.</summary>
    public string Step { get; internal set; } = "waiting for the current maintenance run";

    /// <summary>The work so far.</summary>
    public CompactionCounts Counts { get; internal set; }

    /// <summary>The forks and restores that the erasure has ended. Their stores may have copies of records.</summary>
    public IReadOnlyList<Hold> EndedHolds { get; internal set; } = [];

    /// <summary>The unfinished restores of topics that the erasure has given up, in words.</summary>
    public IReadOnlyList<string> EndedRestores { get; internal set; } = [];

    /// <summary>The places that may still have deleted records. Set at the end.</summary>
    public IReadOnlyList<Remain> Remains { get; internal set; } = [];

    /// <summary>Completes at the end, with true if all deleted records are gone. Never fails.</summary>
    public Task<bool> Completion { get; internal set; } = Task.FromResult(false);
}

/// <summary>The part of a standby in an erasure.</summary>
internal interface IErasedStandby
{
    /// <summary>
    /// Has the source erased, also if the standby fails. Then erases the same records in the standby.
    /// </summary>
    /// <param name="eraseSourceAsync">Erases the source.</param>
    /// <param name="pauseAsync">Waits before the next look at the standby, or throws to give up.</param>
    Task EraseAsync(Func<Task> eraseSourceAsync, Func<Task> pauseAsync);
}

/// <summary>
/// Erases the deleted records of all shards at once (<c>tansu erase</c>), also of shards that other nodes lead. Safe to
/// use from any thread.
/// </summary>
public sealed class Erasures
{
    /// <summary>Another broker's pass may be in the way of the first try.</summary>
    private const int MostTries = 3;

    /// <summary>The longest wait for the store to delete. S3 takes two minutes.</summary>
    private static readonly TimeSpan MostWait = TimeSpan.FromMinutes(10);

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(5);

    private readonly List<Task> _running = [];
    private readonly CatalogLog _catalog;
    private readonly ShardSet _shards;
    private readonly ClusterHistory _history;
    private readonly RemainSearch _remains;
    private readonly PassTurn _turn;
    private readonly CommonOptions _options;

    internal Erasures(
        CatalogLog catalog,
        ShardSet shards,
        ClusterHistory history,
        RemainSearch remains,
        PassTurn turn,
        CommonOptions options) =>
        (_catalog, _shards, _history, _remains, _turn, _options) = (catalog, shards, history, remains, turn, options);

    /// <summary>The standby; null for none.</summary>
    internal IErasedStandby? Standby { get; init; }

    /// <summary>Starts an erasure.</summary>
    public Erasure Start()
    {
        var erasure = new Erasure();
        lock (_running)
        {
            _running.RemoveAll(static earlier => earlier.IsCompleted);
            _running.Add(erasure.Completion = RunAsync(erasure));
        }

        return erasure;
    }

    /// <summary>Finds the places that an erasure does not reach. Changes nothing.</summary>
    public Task<Remain[]> FindRemainsAsync() => _remains.FindAsync(_turn.Stopping);

    /// <summary>Completes when the erasures under way have ended.</summary>
    internal Task WaitAsync()
    {
        lock (_running)
        {
            return Task.WhenAll(_running);
        }
    }

    private async Task<bool> RunAsync(Erasure erasure)
    {
        await Task.Yield();
        var erasing = Standby is null ? EraseAsync(erasure) : EraseBothAsync(erasure, Standby);
        await erasing.Settled();
        var problem = erasing.IsCompletedSuccessfully ? await erasing
            : erasing.Exception?.InnerException is { } failure ? Failures.Describe(failure)
            : "the broker is shutting down";
        if (problem is null)
        {
            _options.OnCompacted?.Invoke(
                $"erased all deleted records on request: {erasure.Counts.WrittenBytes} bytes written, "
                + $"{erasure.Counts.ObjectsDeleted} objects deleted"
                + (erasure.Remains.Count > 0
                    ? $"; {erasure.Remains.Count} other locations may still hold copies"
                    : ""));
        }
        else
        {
            _options.OnNotice?.Invoke($"tansu erase has not erased everything: {problem}");
        }

        return problem is null;
    }

    private async Task<string?> EraseBothAsync(Erasure erasure, IErasedStandby standby)
    {
        var (problem, begun, clock) = (default(string), 0L, _options.TimeProvider);
        var backoff = new Backoff(FirstPause, LongestPause, clock, Random.Shared);
        await standby.EraseAsync(EraseSourceAsync, () => problem is null && clock.GetElapsedTime(begun) < MostWait
            ? backoff.WaitAsync(_turn.Stopping)
            : throw new TimeoutException(problem ?? "the standby still has old entries; run tansu erase again"));
        return problem;

        async Task EraseSourceAsync()
        {
            problem = await EraseAsync(erasure);
            (erasure.Step, begun) = ("erasing the standby", clock.GetTimestamp());
        }
    }

    /// <summary>Returns the reason why deleted records remain; null if none do.</summary>
    private async Task<string?> EraseAsync(Erasure erasure)
    {
        for (var tries = 0; tries < MostTries; tries++)
        {
            // A restore keeps the records that it has got so far, whether its broker lives or not.
            await _catalog.CatchUpWithShardsAsync(_options.StoreTimeout);
            var pending = _catalog.State.History.PendingRestores;
            await _history.AbandonAsync(pending.Keys.Select(TopicId.NewTopicId));
            erasure.EndedRestores =
                [.. erasure.EndedRestores, .. pending.Values.Select(static one => one.RestoreSource)];
            var (before, beforeMs) = (_catalog.State, _options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds());
            await _catalog.FinishRemovalsAsync(_options.StoreTimeout);
            var removed = RemovedTopics();
            if (await EraseShardsAsync(erasure) is { } problem)
            {
                return problem;
            }

            await _catalog.CatchUpWithShardsAsync(_options.StoreTimeout);
            if (!Remains.isRestoredSince(before, beforeMs, RemovedTopics().Except(removed), _catalog.State))
            {
                erasure.Step = "looking for copies of deleted records";
                erasure.Remains = await FindRemainsAsync();
                return null;
            }
        }

        return "topic restores repeatedly interrupted the erasure; run tansu erase when no restore is running";

        HashSet<TopicId> RemovedTopics() =>
            [.. _shards.All.SelectMany(static shard => shard.Replica.Current.State.RemovedTopics.Keys)];
    }

    /// <summary>Erases all shards once. Returns the reason why deleted records remain; null if none do.</summary>
    private async Task<string?> EraseShardsAsync(Erasure erasure)
    {
        void Count(CompactionCounts more) => erasure.Counts += more;

        // End the holds first: on a full disk, each portion has to free the room for the next.
        await EndHoldsAsync(erasure);
        var shards = _shards.All;
        var ends = new long?[shards.Length];
        foreach (var shard in shards)
        {
            for (var tries = 0; tries < MostTries && ends[shard.Index] is null; tries++)
            {
                ends[shard.Index] = await _turn.TakeAsync(() =>
                {
                    erasure.Step = $"rewriting shard {shard.Index + 1} of {shards.Length}";
                    return shard.Compactor.BeginErasureAsync(Count, _turn.Stopping);
                });
            }
        }

        // Ask every shard in each round, so that their waits for the store overlap.
        erasure.Step = "deleting old objects and log entries, which takes about two minutes on S3 and Azure";
        var left = shards.Where(shard => ends[shard.Index] is not null).ToList();
        var begun = _options.TimeProvider.GetTimestamp();
        var backoff = new Backoff(FirstPause, LongestPause, _options.TimeProvider, Random.Shared);
        while (left.Count > 0 && _options.TimeProvider.GetElapsedTime(begun) < MostWait)
        {
            await backoff.WaitAsync(_turn.Stopping);
            await EndHoldsAsync(erasure);
            foreach (var shard in left.ToArray())
            {
                var endMs = ends[shard.Index]!.Value;
                if (await _turn.TakeAsync(() => shard.Compactor.FinishErasureAsync(endMs, Count, _turn.Stopping)))
                {
                    left.Remove(shard);
                }
            }
        }

        return Array.IndexOf(ends, null) is >= 0 and var failed
            ? $"log {ClusterShard.LogName(failed)} has records that cannot be rewritten; run tansu check"
            : left.Count > 0 ? $"the store still has old parts of log {ClusterShard.LogName(left[0].Index)}" : null;
    }

    private async Task EndHoldsAsync(Erasure erasure)
    {
        var ended = await _history.Holds.EndAllAsync(_turn.Stopping);
        erasure.EndedHolds = [.. erasure.EndedHolds, .. ended];
    }
}
