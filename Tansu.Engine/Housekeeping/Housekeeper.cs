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
/// Runs maintenance: does the duties that <see cref="Duties.next"/> picks, on the shards that this node leads. Other
/// shards cost it no request. Writes only if there is something to do, so an idle cluster is silent.
/// </summary>
internal sealed class Housekeeper(
    CatalogLog catalog,
    ShardSet shards,
    ClusterNodes nodes,
    ClusterHistory history,
    SchemaRegistry schemas,
    DataStoreKeeper? dataStore,
    PassTurn turn,
    ClientExpiry clients,
    CommonOptions options)
{
    /// <summary>Limits the archiving of one run, so that a stream of new clients cannot delay compaction.</summary>
    private const int MaxArchiveRounds = 16;

    /// <summary>
    /// The first run waits this long, so that a start stays cheap, unless it is overdue or producers write much.
    /// </summary>
    private static readonly TimeSpan StartDelay = TimeSpan.FromMinutes(1);

    /// <summary>The duties that have begun, with their timestamps. All but the last are letting others run.</summary>
    private readonly List<(Duty Duty, long Begun)> _running = [];

    /// <summary>The innermost run, if its duties may be interrupted.</summary>
    private MaintenanceRun? _run;

    /// <summary>Both clocks at the start of the last run, since either may miss a suspension.</summary>
    private (DateTimeOffset Time, long Timestamp) _begun;
    private long _endedAt;
    private ExceptionDispatchInfo? _failure;
    private volatile bool _hasBacklog;

    /// <summary>Completes when a log has failed for good, which ends the broker.</summary>
    public required Task Ended { get; init; }

    /// <summary>Guards the duties that destroy.</summary>
    public required WakeClock Clock { get; init; }

    public Job Job => field ??= new Job("housekeeping", RunJobAsync)
    {
        FollowsCalendar = true,
        FirstPause = new(turn.LeastPause, (StartDelay < turn.Interval ? StartDelay : turn.Interval) - turn.LeastPause),

        // Report a lasting failure less and less often, in the end about once for each interval. Producers may be
        // waiting for a data store to come back, so do not pause for long then.
        Backoff = dataStore is null
            ? (options.StoreTimeout, turn.Interval > options.StoreTimeout ? turn.Interval : options.StoreTimeout)
            : (turn.LeastPause, turn.LeastPause),
    };

    /// <summary>
    /// Whether a run should interrupt a long duty, which keeps some time even if runs are always due.
    /// </summary>
    private bool IsRunDue =>
        options.TimeProvider.GetElapsedTime(_endedAt) >= turn.LeastPause / 2
        && (options.TimeProvider.GetElapsedTime(_begun.Timestamp) >= (_hasBacklog ? turn.LeastPause : turn.Interval)
            || options.TimeProvider.GetUtcNow() - _begun.Time >= turn.Interval);

    /// <summary>Does every duty once and in order, after the current run has ended.</summary>
    public Task PassAsync() => RunInTurnAsync(mayInterrupt: false);

    /// <summary>Brings the next run forward, because many records have gathered. For any thread.</summary>
    public void OnBacklog()
    {
        _hasBacklog = true;
        Job.Wake();
    }

    /// <summary>
    /// Lets other duties run if the caller's has used up its time: the rest of its run, and then each run that is due.
    /// The caller has the turn.
    /// </summary>
    public async Task GiveWayAsync()
    {
        if (_run is { } run)
        {
            await DoWaitingAsync(run);
            if (IsRunDue && !Clock.Guard.DoubtsClock && PickFrom(Duties.all) is not null)
            {
                await RunAsync(mayInterrupt: true);
            }
        }
    }

    /// <summary>Moves the marks of all logs to their ends, as far as the store allows now.</summary>
    public Task MarkLogsAsync() => Task.WhenAll(shards.All
        .Select(static shard => shard.Guard)
        .Append(catalog.Guard)
        .Append(schemas.Log?.Guard)
        .Select(static guard => guard?.MarkAsync() ?? Task.CompletedTask));

    private async Task<Pause> RunJobAsync(CancellationToken stopping)
    {
        // A run without its main duties would postpone them by an interval.
        if (Clock.Guard.DoubtsClock)
        {
            return Pause.Of(TimeSpan.FromSeconds(1));
        }

        await RunInTurnAsync(mayInterrupt: true);
        var took = options.TimeProvider.GetElapsedTime(_begun.Timestamp);
        return new Pause(turn.LeastPause - took, turn.Interval - turn.LeastPause);
    }

    /// <summary>Takes the turn for a run, and throws its first failure at the end.</summary>
    private async Task RunInTurnAsync(bool mayInterrupt)
    {
        var failure = await turn.TakeAsync(async () =>
        {
            _failure = null;
            await RunAsync(mayInterrupt);
            return _failure;
        });
        failure?.Throw();
    }

    private async Task RunAsync(bool mayInterrupt)
    {
        _begun = (options.TimeProvider.GetUtcNow(), options.TimeProvider.GetTimestamp());
        _hasBacklog = false;
        foreach (var shard in shards.All)
        {
            // In a shard that another node leads, each later commit would otherwise wake this broker for nothing.
            shard.Compactor.ForgetBacklog();
            shard.GroupRecords.ForgetIfUnread();
        }

        var outer = _run;
        using var run = new MaintenanceRun(options, turn.Stopping);
        try
        {
            _run = mayInterrupt ? run : null;
            await DoWaitingAsync(run);
        }
        finally
        {
            _run = outer;
            _endedAt = options.TimeProvider.GetTimestamp();
        }

        await MarkLogsAsync().WaitAsync(turn.Stopping);
    }

    private Duty? PickFrom(IEnumerable<Duty> waiting)
    {
        var running = _running.Select(one => (one.Duty, options.TimeProvider.GetElapsedTime(one.Begun)));
        return Duties.next(Clock.Guard, turn.Interval, running, waiting).TryGet(out var duty) ? duty : null;
    }

    private async Task DoWaitingAsync(MaintenanceRun run)
    {
        while (PickFrom(run.Waiting) is { } duty)
        {
            run.Waiting.Remove(duty);
            _running.Add((duty, options.TimeProvider.GetTimestamp()));
            try
            {
                await DoAsync(run, duty);
            }
            finally
            {
                _running.RemoveAt(_running.Count - 1);
            }
        }
    }

    private async Task DoAsync(MaintenanceRun run, Duty duty)
    {
        var (timeout, stopping) = (options.StoreTimeout, turn.Stopping);
        if (duty.IsFinishChanges)
        {
            await TryAsync(() => catalog.FinishUpgradeAsync(timeout));
            await TryAsync(async () =>
            {
                await history.AbandonOverdueAsync();
                await catalog.FinishRemovalsAsync(timeout);
            });
            await TryAsync(() => TableHealth.NoteBacklogsAsync(catalog, shards, nodes, options));
        }
        else if (duty.IsKeepHistory)
        {
            await TryAsync(() => catalog.Replica.KeepHistoryAsync(stopping));
            await TryAsync(() => schemas.Log?.Replica.KeepHistoryAsync(stopping) ?? Task.CompletedTask);
        }

        foreach (var shard in shards.All.Where(shard => nodes.Keeps(shard.Index)))
        {
            await TryAsync(() => duty switch
            {
                { IsFinishChanges: true } => FinishChangesAsync(shard),
                { IsExpireClients: true } => clients.ExpireAsync(shard),
                { IsArchiveClients: true } => ArchiveAsync(shard),
                { IsMoveObjects: true } => dataStore?.MoveAsync(shard, stopping) ?? Task.CompletedTask,
                { IsKeepHistory: true } => shard.Replica.KeepHistoryAsync(stopping),
                _ => run.CompactAsync(shard, duty),
            });
            await GiveWayAsync();
        }
    }

    /// <summary>
    /// Runs one step, so that its failure does not keep the others waiting. A log that fails for good ends the run.
    /// </summary>
    private async Task TryAsync(Func<Task> step)
    {
        try
        {
            await step();
        }
        catch (Exception failure) when (!turn.Stopping.IsCancellationRequested && !Ended.IsCompleted)
        {
            _failure ??= ExceptionDispatchInfo.Capture(failure);
        }
    }

    /// <summary>Also reads the shard's log, on which the later duties plan.</summary>
    private async Task FinishChangesAsync(ClusterShard shard)
    {
        await shard.Replica.CatchUpAsync(options.StoreTimeout);
        await catalog.SpreadEpochAsync([shard], options.StoreTimeout);
    }

    private async Task ArchiveAsync(ClusterShard shard)
    {
        var rounds = 1;
        while (await shard.Archiver.ArchiveAsync(isMemoryShort: false, turn.Stopping) && rounds < MaxArchiveRounds)
        {
            rounds++;
        }
    }
}
