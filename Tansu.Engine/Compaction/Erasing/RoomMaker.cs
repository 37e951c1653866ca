using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Frees space on the disk of a directory. Deletes what the history does not keep, without grace. Without a history it
/// then moves live records out of files with dead ones, and deletes these files after each portion. So it needs little
/// room.
/// </summary>
internal sealed class RoomMaker(
    CommitTally tally,
    Retention retention,
    Merger merger,
    Shelves shelves,
    ObjectRewriter rewriter,
    LogTrimmer trimmer,
    Eraser eraser)
{
    /// <summary>Limits the portions of a requested erasure, since producers may keep adding work.</summary>
    private const int MaxErasureRounds = 64;

    /// <summary>The value of <see cref="CommitTally.Deletions"/> up to which all objects were rewritten.</summary>
    private long _emptiedDeletions;

    /// <summary>Makes room. An erasure ends the history, and goes on when there is ample room.</summary>
    public async Task MakeAsync(CompactionScope scope, DiskRoom disk, bool isErasing)
    {
        var (options, below) = (scope.Options, 0L);

        // The disk has reported its lack of room, and usual passes report damage. Only a first failure is reported.
        scope.Guard.FailedReads = 1;
        disk.IsMakingRoom = true;
        BackgroundTraffic.IsCurrent = true;
        scope.Space.IsLifted = true;
        try
        {
            await scope.Claim.SeizeAsync();
            await StepAsync(() => retention.ExpireAsync(scope, scope.Cleanups()));
            await StepAsync(() => shelves.FreeAsync(scope, TimeSpan.MaxValue));
            await StepAsync(() => shelves.CollectNowAsync(scope, StraySearch.All, keepsHistory: !isErasing));
            if (isErasing || options.History() == TimeSpan.Zero)
            {
                options.Copies.Clear();
                await StepAsync(async () =>
                    below = await scope.Log.SealAsync(scope.Replica.Current.EntryNumber + 1, scope.Token));
            }

            await DeleteUnneededAsync();
            await StepAsync(EmptyEntriesAsync);
            await StepAsync(EmptyObjectsAsync);
        }
        finally
        {
            disk.IsMakingRoom = false;
            scope.Space.IsLifted = false;
        }

        bool GoesOn() => isErasing || (disk.Level > RoomLevel.Ample && options.History() == TimeSpan.Zero);

        // A step that finds no room must not keep later ones from making it.
        Task<bool> StepAsync(Func<Task> step) => scope.Guard.TryWithoutLimitAsync(step);

        async Task DeleteUnneededAsync()
        {
            // Garbage goes once its millisecond is over.
            await Task.Delay(TimeSpan.FromMilliseconds(2), options.TimeProvider, scope.Token);
            await StepAsync(() => shelves.CollectNowAsync(scope, StraySearch.None, keepsHistory: !isErasing));
            await disk.SettleAsync();
            await trimmer.ReleaseAsync(Math.Min(below, Shard.oldestEntry(scope.State)));
            await (isErasing ? scope.Replica.ForgetHistoryAsync(scope.Token) : Task.CompletedTask);
            await StepAsync(() => scope.Replica.TrimAsync(scope.Token));
            await disk.SettleAsync();
        }

        async Task EmptyEntriesAsync()
        {
            for (var replaced = -1L; GoesOn() && replaced < scope.Counts.ChunksReplaced;)
            {
                replaced = scope.Counts.ChunksReplaced;
                var jobs = CompactionPlan.oldestJobs(options.JobBytes, disk.PortionBytes, below, scope.State);
                if (jobs.Length > 0)
                {
                    await merger.RunAsync(scope, jobs);
                    await DeleteUnneededAsync();
                }
            }
        }

        async Task EmptyObjectsAsync()
        {
            var (deletions, failures) = (tally.Deletions, scope.Guard.FailedReads);

            // A held object stays, so rewriting it would only take room.
            if (!GoesOn()
                || deletions == _emptiedDeletions
                || (await options.ListHoldsAsync(false, scope.Token)).Length > 0)
            {
                return;
            }

            // The largest objects are segments and linked log files.
            var objectBytes = Math.Max(options.JobBytes, disk.FileBytes);
            await foreach (var found in new DeletedBytes(scope).FindAsync())
            {
                for (var left = new Queue<string>(found.Keys.Order(StringComparer.Ordinal)); left.Count > 0;)
                {
                    var objects = new HashSet<string>(StringComparer.Ordinal) { left.Dequeue() };
                    while (objects.Count < disk.PortionBytes / objectBytes && left.TryDequeue(out var next))
                    {
                        objects.Add(next);
                    }

                    await rewriter.EmptyAsync(scope, objects);
                    await DeleteUnneededAsync();
                    if (!GoesOn())
                    {
                        return;
                    }
                }
            }

            _emptiedDeletions = scope.Guard.FailedReads == failures ? deletions : _emptiedDeletions;
        }
    }

    /// <summary>Erases as usual, or in portions if the disk has no room to rewrite all before deleting.</summary>
    public async Task<bool> EraseWithinRoomAsync(CompactionScope scope)
    {
        if (scope.Options.Disk is not { } disk)
        {
            return await eraser.EraseAsync(scope);
        }

        if (disk.Look() == RoomLevel.Ample && await TryEraseAsync(scope) is { } isErased)
        {
            return isErased;
        }

        // Compaction by key frees its originals only between two rounds.
        var removed = -1L;
        for (var round = 0; round < MaxErasureRounds && removed < scope.Counts.RecordsRemoved; round++)
        {
            removed = scope.Counts.RecordsRemoved;
            await MakeAsync(scope, disk, isErasing: true);
            if (await TryEraseAsync(scope) is { } isComplete)
            {
                return isComplete;
            }
        }

        scope.Space.IsLifted = true;
        return await eraser.EraseAsync(scope);
    }

    /// <summary>Returns whether a requested erasure is complete; null if it may have lacked disk space.</summary>
    private async Task<bool?> TryEraseAsync(CompactionScope scope)
    {
        var postponed = scope.Space.Postponed;
        try
        {
            if (await eraser.EraseAsync(scope))
            {
                return true;
            }
        }
        catch (StoreUnavailableException failure) when (failure.IsFull)
        {
            return null;
        }

        return scope.Space.Postponed > postponed || scope.Options.Disk?.Look() > RoomLevel.Ample ? null : false;
    }
}
