using System.Runtime.ExceptionServices;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Lake;
using Tansu.Engine.Nodes;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Runs the passes: finishes upgrades and topic deletions after a crash, forgets expired producers, applies retention,
/// and compacts. Writes only if there is something to do, so an idle cluster is silent.
/// </summary>
internal sealed class Housekeeper(
    CatalogLog catalog,
    ShardSet shards,
    ClusterNodes nodes,
    ClusterHistory history,
    SchemaRegistry schemas,
    DataStoreKeeper? dataStore,
    PassTurn turn,
    GroupSettings groups,
    CommonOptions options)
{
    /// <summary>Limits the archiving of one pass, so that a stream of new clients cannot delay compaction.</summary>
    private const int MaxArchiveRounds = 16;

    /// <summary>
    /// The first pass waits this long, so that a start stays cheap, unless it is overdue or producers write much.
    /// </summary>
    private static readonly TimeSpan StartDelay = TimeSpan.FromMinutes(1);

    private volatile bool _defersKeys;

    /// <summary>Completes when a log has failed for good, which ends the broker.</summary>
    public required Task Ended { get; init; }

    /// <summary>Tells whether the wall clock may be wrong.</summary>
    public required CalendarWatch Calendar { get; init; }

    /// <summary>Wake the job when so many records have gathered that the next pass should begin soon.</summary>
    public Job Job => field ??= new Job("housekeeping", RunAsync)
    {
        FollowsCalendar = true,
        FirstPause = new(turn.LeastPause, (StartDelay < turn.Interval ? StartDelay : turn.Interval) - turn.LeastPause),

        // Report a lasting failure less and less often, in the end about once for each interval. Producers may be
        // waiting for a data store to come back, so do not pause for long then.
        Backoff = dataStore is null
            ? (options.StoreTimeout, turn.Interval > options.StoreTimeout ? turn.Interval : options.StoreTimeout)
            : (turn.LeastPause, turn.LeastPause),
    };

    /// <summary>Runs one pass, after the one under way has ended.</summary>
    public async Task PassAsync() => (await turn.TakeAsync(() => DoAllAsync(skipsKeys: false)))?.Throw();

    /// <summary>Brings the first pass forward, because it is overdue.</summary>
    public void MakeDue()
    {
        _defersKeys = shards.All.Any(static shard => shard.Compactor.HasCompactedPartitions);
        Job.MakeDue();
    }

    /// <summary>Moves the marks of all logs to their ends, as far as the store allows now.</summary>
    public Task MarkLogsAsync() => Task.WhenAll(shards.All
        .Select(static shard => shard.Guard)
        .Append(catalog.Guard)
        .Append(schemas.Log?.Guard)
        .Select(static guard => guard?.MarkAsync() ?? Task.CompletedTask));

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        if (Calendar.DoubtsClock)
        {
            return Pause.Of(TimeSpan.FromSeconds(1));
        }

        var begun = options.TimeProvider.GetTimestamp();
        if (_defersKeys)
        {
            // The broker may stop before it has read the compacted topics, so do all else first. The full pass repeats
            // and reports any step that fails here.
            _defersKeys = false;
            await turn.TakeAsync(() => DoAllAsync(skipsKeys: true));
        }

        await PassAsync();
        return new Pause(turn.LeastPause - options.TimeProvider.GetElapsedTime(begun), turn.Interval - turn.LeastPause);
    }

    /// <summary>Returns the first failure; null if there was none.</summary>
    private async Task<ExceptionDispatchInfo?> DoAllAsync(bool skipsKeys)
    {
        List<ExceptionDispatchInfo?> failures =
        [
            await TryAsync(() => catalog.FinishUpgradeAsync(options.StoreTimeout)),
            await TryAsync(async () =>
            {
                await history.AbandonOverdueAsync();
                await catalog.FinishRemovalsAsync(options.StoreTimeout);
            }),
            await TryAsync(() => TableHealth.NoteBacklogsAsync(catalog, shards, nodes, options)),
        ];
        foreach (var shard in shards.All)
        {
            shard.GroupRecords.ForgetIfUnread();
            failures.Add(await TryAsync(() => DoAsync(shard, skipsKeys)));
        }

        failures.Add(await TryAsync(KeepHistoryAsync));
        await MarkLogsAsync().WaitAsync(turn.Stopping);
        return failures.Find(static failure => failure is not null);
    }

    /// <summary>
    /// Runs one part, so that its failure does not keep the others waiting. Returns the failure, or null. A log that
    /// has failed for good ends the pass.
    /// </summary>
    private async Task<ExceptionDispatchInfo?> TryAsync(Func<Task> part)
    {
        try
        {
            await part();
            return null;
        }
        catch (Exception failure) when (!turn.Stopping.IsCancellationRequested && !Ended.IsCompleted)
        {
            return ExceptionDispatchInfo.Capture(failure);
        }
    }

    /// <summary>Does the work of a shard if this node leads it. Other shards cost this broker no request.</summary>
    private async Task DoAsync(ClusterShard shard, bool skipsKeys)
    {
        if (!nodes.Keeps(shard.Index))
        {
            // Without this, each later commit would wake this broker for nothing.
            shard.Compactor.ForgetBacklog();
            return;
        }

        var timeout = options.StoreTimeout;
        var failure = await TryAsync(() => shard.Replica.SubmitAsync(ShardCommand.ForgetExpired, Payload.None, timeout))
            ?? await TryAsync(() => UnreadOffsets.ExpireAsync(shard, catalog.State, groups, options))
            ?? await TryAsync(() => catalog.SpreadEpochAsync([shard], timeout))
            ?? await TryAsync(() => ArchiveAsync(shard));
        await CompactAsync(shard, skipsKeys);
        await (dataStore?.MoveAsync(shard, turn.Stopping) ?? Task.CompletedTask);
        failure?.Throw();
    }

    private async Task ArchiveAsync(ClusterShard shard)
    {
        var rounds = 1;
        while (await shard.Archiver.ArchiveAsync(isMemoryShort: false, turn.Stopping) && rounds < MaxArchiveRounds)
        {
            rounds++;
        }
    }

    /// <summary>
    /// Runs one pass over a shard. Brokers behind one address agree by a claim in the log.
    /// </summary>
    private async Task CompactAsync(ClusterShard shard, bool skipsKeys)
    {
        var begun = options.TimeProvider.GetTimestamp();
        var done = await shard.Compactor.PassAsync(skipsKeys, turn.Stopping);
        if (done.Passes + done.PartitionsCut + done.ObjectsWritten + done.ObjectsDeleted > 0)
        {
            var elapsed = options.TimeProvider.GetElapsedTime(begun);
            options.OnCompacted?.Invoke(
                $"compacted {ClusterShard.LogName(shard.Index)} in {elapsed.TotalMilliseconds:F0} ms: {done.ChunksReplaced} chunks became {done.ChunksMade}, "
                + $"{done.ReadBytes} bytes read with {done.Reads} requests, {done.WrittenBytes} written to {done.ObjectsWritten} objects, "
                + $"{done.PartitionsCut} partitions cut by retention, {done.PartitionsCleaned} compacted by key ({done.RecordsRemoved} records removed), "
                + $"{done.ObjectsDeleted} objects deleted");
        }
    }

    /// <summary>Trims quiet logs after a restart, and saves the checkpoints that they lack.</summary>
    private async Task KeepHistoryAsync()
    {
        await catalog.Replica.KeepHistoryAsync(turn.Stopping);
        await (schemas.Log?.Replica.KeepHistoryAsync(turn.Stopping) ?? Task.CompletedTask);
        foreach (var shard in nodes.KeptOf(shards.All))
        {
            await shard.Replica.KeepHistoryAsync(turn.Stopping);
        }
    }
}
