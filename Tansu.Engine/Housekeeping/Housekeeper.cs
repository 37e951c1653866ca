using System.Runtime.ExceptionServices;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Compaction;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Runs maintenance: does the duties that <see cref="Duties.next"/> picks. Writes only if there is something to do, so
/// an idle cluster is silent.
/// </summary>
internal sealed class Housekeeper(IClusterDuties cluster, PassTurn turn, CommonOptions options)
{
    /// <summary>
    /// The first run waits this long, so that a start stays cheap, unless it is overdue or producers write much.
    /// </summary>
    private static readonly TimeSpan StartDelay = TimeSpan.FromMinutes(1);

    /// <summary>The duties that have begun, with their timestamps. All but the last are letting others run.</summary>
    private readonly List<(Duty Duty, long Begun)> _running = [];

    /// <summary>Both clocks at the start of the last run, since either may miss a suspension.</summary>
    private (DateTimeOffset Time, long Timestamp) _begun;
    private long _endedAt;
    private ExceptionDispatchInfo? _failure;
    private volatile bool _hasBacklog;

    /// <summary>Completes when a log has failed for good, which ends the broker.</summary>
    public required Task Ended { get; init; }

    /// <summary>Guards the duties that destroy.</summary>
    public required WakeClock Clock { get; init; }

    /// <summary>Whether producers may be waiting for objects to move to a data store.</summary>
    public bool HasDataStore { get; init; }

    public Job Job => field ??= new Job("housekeeping", RunJobAsync)
    {
        FollowsCalendar = true,
        FirstPause = new(turn.LeastPause, (StartDelay < turn.Interval ? StartDelay : turn.Interval) - turn.LeastPause),

        // Report a lasting failure less and less often, in the end about once for each interval. Producers may be
        // waiting for a data store to come back, so do not pause for long then.
        Backoff = !HasDataStore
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

    /// <summary>Does a run after the current one has ended, and throws its first failure at the end.</summary>
    public async Task RunInTurnAsync()
    {
        var failure = await turn.TakeAsync(async () =>
        {
            _failure = null;
            await RunAsync();
            return _failure;
        });
        failure?.Throw();
    }

    /// <summary>Brings the next run forward, because many records have gathered. For any thread.</summary>
    public void OnBacklog()
    {
        _hasBacklog = true;
        Job.Wake();
    }

    private async Task<Pause> RunJobAsync(CancellationToken stopping)
    {
        // A run without its main duties would postpone them by an interval.
        if (Clock.Guard.DoubtsClock)
        {
            return Pause.Of(TimeSpan.FromSeconds(1));
        }

        await RunInTurnAsync();
        var took = options.TimeProvider.GetElapsedTime(_begun.Timestamp);
        return new Pause(turn.LeastPause - took, turn.Interval - turn.LeastPause);
    }

    private async Task RunAsync()
    {
        _begun = (options.TimeProvider.GetUtcNow(), options.TimeProvider.GetTimestamp());
        _hasBacklog = false;
        cluster.OnRunBegins();
        using var run = new MaintenanceRun(GiveWayAsync, options, turn.Stopping);
        try
        {
            await DoWaitingAsync(run);
        }
        finally
        {
            _endedAt = options.TimeProvider.GetTimestamp();
        }

        await cluster.MarkLogsAsync().WaitAsync(turn.Stopping);
    }

    /// <summary>
    /// Lets other duties run if the current one has used up its time: the rest of its run, and then each run that is
    /// due.
    /// </summary>
    private async Task GiveWayAsync(MaintenanceRun run)
    {
        await DoWaitingAsync(run);
        if (IsRunDue && !Clock.Guard.DoubtsClock && PickFrom(Duties.all) is not null)
        {
            await RunAsync();
        }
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
                foreach (var step in StepsOf(run, duty))
                {
                    await TryAsync(step);
                    await GiveWayAsync(run);
                }
            }
            finally
            {
                _running.RemoveAt(_running.Count - 1);
            }
        }
    }

    private IEnumerable<Func<Task>> StepsOf(MaintenanceRun run, Duty duty)
    {
        return duty switch
        {
            Duty.FinishChanges => cluster.FinishChanges(),
            Duty.ExpireClients => cluster.ExpireClients(),
            Duty.ArchiveClients => cluster.ArchiveClients(),
            Duty.Retention => OnRecords(static (shard, scope) => shard.ExpireAsync(scope)),
            Duty.Merging => OnRecords(static (shard, scope) => shard.MergeAsync(scope)),
            Duty.RetentionInChunks => OnRecords(static (shard, scope) => shard.ExpireInChunksAsync(scope)),
            Duty.Compaction => OnRecords(static (shard, scope) => shard.CompactAsync(scope)),
            Duty.EarlyErasure => OnRecords(static (shard, scope) => shard.EraseEarlyAsync(scope)),
            Duty.GarbageCollection => OnRecords(static (shard, scope) => shard.CollectAsync(scope)),
            Duty.MoveObjects => cluster.MoveObjects(),
            Duty.KeepHistory => cluster.KeepHistory(),
        };

        IEnumerable<Func<Task>> OnRecords(Func<Compactor, CompactionScope, Task> work) =>
            cluster.Compactors.Select(shard => new Func<Task>(() => run.DoAsync(shard, work)));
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
}
