using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Engine.Background;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Compacts as soon as the index takes too much of this broker's memory. It does so also in shards that other nodes
/// lead, since those may have more memory. Also makes room as soon as that is short on the disk of a directory.
/// </summary>
internal sealed class UrgentCompaction(
    CatalogLog catalog, ShardSet shards, StateBudget budget, DiskRoom? room, PassTurn turn, CommonOptions options)
{
    /// <summary>The pause after passes that freed nothing, because they failed or another broker compacts.</summary>
    private static readonly TimeSpan PauseInVain = TimeSpan.FromMilliseconds(500);

    private readonly TroubleNotice _trouble = new(options.OnNotice ?? delegate { }, options.TimeProvider);

    /// <summary>The last attempt to make room, unless there has been ample room since.</summary>
    /// <remarks>The count of entries is null if producers wrote meanwhile, so the log counts as changed.</remarks>
    private (long EndedAt, TimeSpan Took, long CatalogEntry, long? ShardEntries)? _lastAttempt;

    /// <summary>Wake the job when the index has become large, or the room short.</summary>
    public Job Job => field ??= new Job("urgent compaction", _ => RunAsync());

    private long ShardEntries => shards.Sum(static shard => shard.Current.EntryNumber);

    /// <summary>
    /// Shortens the indexes of shards, the largest first, while the whole index is large. The caller has the turn.
    /// Returns whether there are fewer chunks now. Never fails.
    /// </summary>
    public async Task<bool> ShortenAsync()
    {
        var hasFreed = false;
        var read = shards.All.Where(static shard => shard.Replica.IsRead);
        foreach (var shard in read.OrderByDescending(static shard => shard.Replica.Current.Size.IndexBytes))
        {
            if (!budget.IsIndexLarge || turn.Stopping.IsCancellationRequested)
            {
                break;
            }

            var pass = shard.Compactor.ShortenIndexAsync(turn.Stopping);
            await pass.Settled();
            if (pass.IsCompletedSuccessfully)
            {
                var done = await pass;
                hasFreed |= done.ChunksReplaced > done.ChunksMade || done.PartitionsCut > 0;
            }
            else if (pass.Exception?.InnerException is { } failure)
            {
                _trouble.Tell($"compaction cannot free index memory: {Failures.Describe(failure)}");
            }
        }

        return hasFreed;
    }

    private async Task<Pause> RunAsync()
    {
        if (!budget.IsIndexLarge && room is not { Level: > RoomLevel.Ample })
        {
            _lastAttempt = null;
            return Pause.UntilWoken;
        }

        var hasFreed = await turn.TakeAsync(
            async () => await ShortenAsync() | (room is not null && await MakeRoomAsync(room)));
        return hasFreed ? Pause.None : Pause.Of(PauseInVain);
    }

    /// <summary>Makes room if that is due. Returns whether to go on without a pause. Never fails.</summary>
    private async Task<bool> MakeRoomAsync(DiskRoom disk)
    {
        if (disk.Look() == RoomLevel.Ample || !IsDue(disk))
        {
            return false;
        }

        var clock = options.TimeProvider;
        var (begun, catalogEntry, withRoom) = (clock.GetTimestamp(), catalog.EntryNumber, disk.TimesWithRoom);
        disk.HasRefusedObject = false;
        await TryAsync(catalog.FinishRemovalsAsync(options.StoreTimeout));
        foreach (var shard in shards.All.TakeWhile(_ => !turn.Stopping.IsCancellationRequested))
        {
            await TryAsync(shard.Compactor.MakeRoomAsync(disk, turn.Stopping));
        }

        // Producers may have refilled the disk meanwhile, after retention ran or after the attempt saw enough room.
        // Rejecting them now would leave the log unchanged, and so postpone the next attempt for a whole interval.
        var isOutdated = disk.TimesWithRoom != withRoom;
        if (!isOutdated)
        {
            disk.NoteMade();
        }

        _lastAttempt =
            (clock.GetTimestamp(), clock.GetElapsedTime(begun), catalogEntry, isOutdated ? null : ShardEntries);
        return disk.Level == RoomLevel.Ample || (isOutdated && disk.MustWait);

        async Task TryAsync(Task work)
        {
            await work.Settled();
            if (work.Exception?.InnerException is { } failure && !turn.Stopping.IsCancellationRequested)
            {
                _trouble.Tell($"compaction cannot free disk space: {Failures.Describe(failure)}");
            }
        }
    }

    /// <summary>
    /// Whether to try again: at once for waiting producers, and after a change of the catalog, which every deletion
    /// makes. A full store also tries again when its log has changed or records have expired. A disk may stay short of
    /// space for months, and each attempt writes, so other changes wait as they do for a maintenance run.
    /// </summary>
    private bool IsDue(DiskRoom disk)
    {
        if (disk.MustWait || _lastAttempt is not var (endedAt, took, catalogEntry, shardEntries))
        {
            return true;
        }

        var rested = options.TimeProvider.GetElapsedTime(endedAt);
        var hasChanged = ShardEntries != shardEntries;
        if (catalog.EntryNumber != catalogEntry || rested >= turn.Interval)
        {
            return true;
        }

        return disk.Level >= RoomLevel.Full || disk.HasRefusedObject
            ? rested >= took * 3 && (hasChanged || shards.All.Any(static one => one.Compactor.CanFreeByRetention()))
            : rested >= turn.LeastPause && hasChanged;
    }
}
