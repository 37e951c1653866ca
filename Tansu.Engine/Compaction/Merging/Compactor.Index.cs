using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <content>The steps that free memory or disk space, and leave the records as they are.</content>
public sealed partial class Compactor
{
    /// <summary>The value of <see cref="_deletions"/> up to which making room has rewritten all objects.</summary>
    private long _emptiedDeletions;

    /// <summary>The bytes that have yet to move into segments. Walks the whole index.</summary>
    public long FreshBytes => CompactionPlan.freshBytes(_options.Limits, _replica.Current.State);

    /// <summary>
    /// Runs a pass that only frees memory. If the usual steps do not halve the index, it merges chunks and moves them
    /// into index pages earlier than usual. Fails as <see cref="PassAsync"/> does.
    /// </summary>
    /// <returns>Counts of this pass.</returns>
    public Task<CompactionCounts> ShortenIndexAsync(CancellationToken cancellationToken) => InScopeAsync(async scope =>
    {
        if (!await ClaimAsync(scope))
        {
            return;
        }

        await ExpireAsync(scope, Cleanups(), cancellationToken);
        var half = scope.State.Partitions.Sum(static item => Math.Max(0L, item.Value.Chunks.Count - 1)) / 2;
        bool IsHalved() => scope.Counts.ChunksReplaced - scope.Counts.ChunksMade >= half;
        if (!await MoveFreshAsync(scope, cancellationToken))
        {
            return;
        }

        foreach (var limits in (CompactionLimits[])[_options.Limits, _options.Limits.Tight])
        {
            await MergeAsync(scope, () => scope.State, limits, IsHalved, cancellationToken);
            if (!IsHalved() && await ClaimAsync(scope))
            {
                await PageAsync(scope, limits, cancellationToken);
            }
        }
    });

    /// <summary>Runs a pass that only frees space on the disk. Fails as <see cref="PassAsync"/> does.</summary>
    internal Task<CompactionCounts> MakeRoomAsync(DiskRoom disk, CancellationToken cancellationToken) =>
        InScopeAsync(scope => MakeRoomAsync(scope, disk, isErasing: false, cancellationToken));

    /// <summary>
    /// Deletes what the history does not keep, without grace. Without a history it then moves live records out of files
    /// with dead ones, and deletes these files after each portion. So it needs little room.
    /// </summary>
    /// <param name="scope">The pass.</param>
    /// <param name="disk">The disk.</param>
    /// <param name="isErasing">Whether to end the history, and to go on when there is ample room.</param>
    /// <param name="cancellationToken">Stops between two steps.</param>
    private async Task MakeRoomAsync(
        CompactionScope scope, DiskRoom disk, bool isErasing, CancellationToken cancellationToken)
    {
        var atOnce = _options with
        {
            Grace = TimeSpan.Zero,
            History = isErasing ? static () => TimeSpan.Zero : _options.History,
        };
        var below = 0L;

        // The disk has reported its lack of room, and usual passes report damage. Only a first failure is reported.
        scope.FailedReads = 1;
        disk.IsMakingRoom = true;
        try
        {
            await ClaimAsync(scope, TimeSpan.Zero);
            await StepAsync(() => ExpireAsync(scope, Cleanups(), cancellationToken));
            await StepAsync(() => FreeAsync(scope, TimeSpan.MaxValue, cancellationToken));
            await StepAsync(() => CollectAsync(scope, atOnce, StraySearch.All, cancellationToken));
            if (atOnce.History() == TimeSpan.Zero)
            {
                await StepAsync(async () =>
                    below = await _log.SealAsync(_replica.Current.EntryNumber + 1, cancellationToken));
            }

            await DeleteUnneededAsync();
            await StepAsync(EmptyEntriesAsync);
            await StepAsync(EmptyObjectsAsync);
        }
        finally
        {
            disk.IsMakingRoom = false;
        }

        bool GoesOn() => isErasing || (disk.Level > RoomLevel.Ample && atOnce.History() == TimeSpan.Zero);

        // A step that finds no room must not keep later ones from making it.
        Task<bool> StepAsync(Func<Task> step) => TryAsync(scope, step, int.MaxValue);

        async Task DeleteUnneededAsync()
        {
            // Garbage goes once its millisecond is over.
            await Task.Delay(TimeSpan.FromMilliseconds(2), _options.TimeProvider, cancellationToken);
            await StepAsync(() => CollectAsync(scope, atOnce, StraySearch.None, cancellationToken));
            await disk.SettleAsync();
            var needed = Math.Min(below, Shard.oldestEntry(scope.State));
            for (var saved = 0; saved < MostSnapshots && _replica.TrimBelow < needed; saved++)
            {
                await SaveSnapshotAsync(scope);
            }

            await (isErasing ? _replica.ForgetHistoryAsync(cancellationToken) : Task.CompletedTask);
            await StepAsync(() => _replica.TrimAsync(cancellationToken));
            await disk.SettleAsync();
        }

        async Task EmptyEntriesAsync()
        {
            for (var replaced = -1L; GoesOn() && replaced < scope.Counts.ChunksReplaced;)
            {
                replaced = scope.Counts.ChunksReplaced;
                if (CompactionPlan.oldestJobs(JobBytes, disk.PortionBytes, below, scope.State) is { Length: > 0 } jobs)
                {
                    await DoAsync(jobs, scope, cancellationToken);
                    await DeleteUnneededAsync();
                }
            }
        }

        async Task EmptyObjectsAsync()
        {
            var (deletions, failures) = (Interlocked.Read(ref _deletions), scope.FailedReads);

            // A held object stays, so rewriting it would only take room.
            if (!GoesOn()
                || deletions == _emptiedDeletions
                || (await _options.ListHoldsAsync(false, cancellationToken)).Length > 0)
            {
                return;
            }

            var search = new DeletedBytes(scope, _options, part => TryAsync(scope, part));
            await foreach (var found in search.FindAsync(cancellationToken))
            {
                for (var left = new Queue<string>(found.Order(StringComparer.Ordinal)); left.Count > 0;)
                {
                    var objects = new HashSet<string>(StringComparer.Ordinal) { left.Dequeue() };
                    while (objects.Count < disk.PortionBytes / JobBytes && left.TryDequeue(out var next))
                    {
                        objects.Add(next);
                    }

                    await EmptyAsync(scope, objects, search.TimesOf(objects), cancellationToken);
                    await DeleteUnneededAsync();
                    if (!GoesOn())
                    {
                        return;
                    }
                }
            }

            _emptiedDeletions = scope.FailedReads == failures ? deletions : _emptiedDeletions;
        }
    }

    /// <summary>Erases as usual, or in portions if the disk has no room to rewrite all before deleting.</summary>
    private async Task<bool> EraseWithinRoomAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        if (_options.Disk is not { } disk)
        {
            return await EraseAsync(scope, cancellationToken);
        }

        try
        {
            if (disk.Look() == RoomLevel.Ample && await EraseAsync(scope, cancellationToken))
            {
                return true;
            }
        }
        catch (StoreUnavailableException failure) when (failure.IsFull)
        {
            // The portions need less room.
        }

        if (disk.Look() == RoomLevel.Ample)
        {
            return false;
        }

        await MakeRoomAsync(scope, disk, isErasing: true, cancellationToken);
        return await EraseAsync(scope, cancellationToken);
    }

    /// <summary>The state without the chunks that expire too soon to be worth rewriting.</summary>
    private ShardState Lasting(ShardState state) => _options.NoGainWithin > TimeSpan.Zero
        ? ExpiryPlan.withoutExpiring(Cleanups(), NowMs, (long)_options.NoGainWithin.TotalMilliseconds, state)
        : state;

    /// <summary>The limits for small chunks. A busy pass leaves more of them, so that it keeps up.</summary>
    private CompactionLimits LimitsFor(CompactionScope scope) =>
        scope.Worked > _options.BusyAfter ? _options.Limits.Busy : _options.Limits;

    private Task<bool> MoveFreshAsync(CompactionScope scope, CancellationToken cancellationToken) =>
        MoveFreshAsync(scope, () => scope.State, cancellationToken);

    /// <summary>
    /// Moves the chunks that are fresh now into segments, which may take several plans. False if another broker has
    /// claimed the shard.
    /// </summary>
    private async Task<bool> MoveFreshAsync(CompactionScope scope, Func<ShardState> state, CancellationToken cancellationToken)
    {
        var left = CompactionPlan.freshCount(_options.Limits, state());
        do
        {
            var jobs = CompactionPlan.freshJobs(_options.Limits, JobBytes, state());
            left = jobs.Length == 0 ? 0 : left - jobs.Sum(static job => job.Sum(static range => (long)range.Count));
            if (!await DoAsync(jobs, scope, cancellationToken))
            {
                return false;
            }
        }
        while (left > 0);
        return true;
    }

    private async Task MergeAsync(
        CompactionScope scope, Func<ShardState> state, CompactionLimits limits, Func<bool> isEnough, CancellationToken cancellationToken)
    {
        // Merged chunks may have a size that can be merged again. The loop ends when all are large or nothing was
        // replaced.
        while (!isEnough() && CompactionPlan.mergeJobs(limits, JobBytes, state()) is { Length: > 0 } jobs)
        {
            var before = scope.Counts.ChunksReplaced;
            if (!await DoAsync(jobs, scope, cancellationToken) || scope.Counts.ChunksReplaced == before)
            {
                return;
            }
        }
    }
}
