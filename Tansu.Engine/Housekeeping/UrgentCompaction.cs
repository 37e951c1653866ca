using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Compacts as soon as the index takes too much of this broker's memory. It does so also in shards that other nodes
/// lead, since those may have more memory. Also makes room as soon as that is short on the disk of a directory.
/// </summary>
/// <param name="cluster">The cluster.</param>
/// <param name="options">The clock, and the receiver of notices.</param>
/// <param name="stopping">Ends the work.</param>
internal sealed class UrgentCompaction(Cluster cluster, ClusterOptions options, CancellationToken stopping)
{
    /// <summary>The pause after passes that freed nothing, because they failed or another broker compacts.</summary>
    private static readonly TimeSpan PauseInVain = TimeSpan.FromMilliseconds(500);

    private readonly TroubleNotice _trouble = new(options.OnNotice ?? delegate { }, options.TimeProvider);

    /// <summary>The last attempt to make room, unless there has been ample room since.</summary>
    private (long EndedAt, TimeSpan Took, long CatalogEntry, long ShardEntries)? _lastAttempt;

    private long ShardEntries => cluster.Shards.Sum(static shard => shard.Replica.Current.EntryNumber);

    /// <summary>Shortens a large index, and makes room on a disk that is short of it, until the broker stops.</summary>
    /// <param name="turn">Keeps passes apart, so that only one at a time needs memory.</param>
    public async Task RunAsync(SemaphoreSlim turn)
    {
        var signal = new WakeSignal(options.TimeProvider);
        using var registration = stopping.Register(signal.Wake);
        cluster.StateBudget.OnIndexLarge = signal.Wake;
        options.Disk?.OnShort = signal.Wake;
        for (; !stopping.IsCancellationRequested; signal.Reset())
        {
            if (!cluster.StateBudget.IsIndexLarge && options.Disk is not { Level: > RoomLevel.Ample })
            {
                _lastAttempt = null;
                await signal.WaitAsync(Timeout.InfiniteTimeSpan);
                continue;
            }

            // A broker that starts with a large index serves clients meanwhile.
            await Task.Yield();
            await turn.WaitAsync(CancellationToken.None);
            var hasFreed = await ShortenAsync();
            hasFreed |= options.Disk is { } disk && await MakeRoomAsync(disk);
            turn.Release();
            if (!hasFreed)
            {
                await Task.Delay(PauseInVain, options.TimeProvider, stopping).Settled();
            }
        }
    }

    /// <summary>
    /// Shortens the indexes of shards, the largest first, while the whole index is large. The caller has the turn.
    /// Returns whether there are fewer chunks now. Never fails.
    /// </summary>
    public async Task<bool> ShortenAsync()
    {
        var hasFreed = false;
        var read = cluster.Shards.Where(static shard => shard.Replica.IsRead);
        foreach (var shard in read.OrderByDescending(static shard => shard.Replica.Current.Size.IndexBytes))
        {
            if (!cluster.StateBudget.IsIndexLarge || stopping.IsCancellationRequested)
            {
                break;
            }

            var pass = shard.Compactor.ShortenIndexAsync(stopping);
            await pass.Settled();
            if (pass.IsCompletedSuccessfully)
            {
                var done = await pass;
                hasFreed |= done.ChunksReplaced > done.ChunksMade || done.PartitionsCut > 0;
            }
            else if (pass.Exception?.InnerException is { } failure)
            {
                _trouble.Tell($"compaction cannot free the memory of the index: {Failures.Describe(failure)}");
            }
        }

        return hasFreed;
    }

    /// <summary>Makes room if that is due. Returns whether it has made ample room. Never fails.</summary>
    private async Task<bool> MakeRoomAsync(DiskRoom disk)
    {
        if (disk.Look() == RoomLevel.Ample || !IsDue(disk))
        {
            return false;
        }

        var clock = options.TimeProvider;
        var (begun, catalogEntry) = (clock.GetTimestamp(), cluster.CatalogLog.EntryNumber);
        await TryAsync(cluster.FinishRemovalsAsync(options.StoreTimeout));
        foreach (var shard in cluster.Shards.TakeWhile(_ => !stopping.IsCancellationRequested))
        {
            await TryAsync(shard.Compactor.MakeRoomAsync(disk, stopping));
        }

        disk.NoteMade();
        _lastAttempt = (clock.GetTimestamp(), clock.GetElapsedTime(begun), catalogEntry, ShardEntries);
        return disk.Level == RoomLevel.Ample;

        async Task TryAsync(Task work)
        {
            await work.Settled();
            if (work.Exception?.InnerException is { } failure && !stopping.IsCancellationRequested)
            {
                _trouble.Tell($"compaction cannot make room on the disk: {Failures.Describe(failure)}");
            }
        }
    }

    /// <summary>
    /// Whether to try again: at once for waiting producers, and after a change of the catalog, which every deletion
    /// makes. A disk may stay short of room for months, so other changes wait as they do for a pass.
    /// </summary>
    private bool IsDue(DiskRoom disk)
    {
        if (disk.MustWait || _lastAttempt is not var (endedAt, took, catalogEntry, shardEntries))
        {
            return true;
        }

        var pause = cluster.CatalogLog.EntryNumber != catalogEntry ? TimeSpan.Zero
            : ShardEntries == shardEntries ? options.PassInterval
            : disk.Level >= RoomLevel.Full ? took * 3
            : Housekeeping.LeastPause(options);
        return options.TimeProvider.GetElapsedTime(endedAt) >= pause;
    }
}
