using System.Collections.Concurrent;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Engine.Background;
using Tansu.Engine.Checking;
using Tansu.Engine.Housekeeping;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>The follower's driver, as an audit uses it.</summary>
internal interface IAuditedFollower
{
    /// <summary>The open session; null if there is none.</summary>
    StandbySession? Session { get; }

    /// <summary>Runs a round.</summary>
    Task<StandbySession> CatchUpAsync();

    /// <summary>Makes the next round copy the records in entries again.</summary>
    Task RebaseAsync();

    /// <summary>Ends the session, and runs some work before the next one opens.</summary>
    Task WithoutSessionAsync(Func<Task> work);
}

/// <summary>Verifies that the standby still has what the follower has written, and refills it otherwise.</summary>
internal sealed class StandbyAudit(
    IAuditedFollower follower,
    FollowedCluster cluster,
    StorePlace place,
    FollowProgress progress,
    FollowOptions options,
    CancellationToken stopping)
{
    /// <summary>An audit may have to reopen the standby, write a base, and verify the result.</summary>
    private const int Attempts = 4;

    /// <summary>A slow inventory is not repeated for this multiple of its duration.</summary>
    private const int RestFactor = 20;

    private static readonly TimeSpan SlowInventory = TimeSpan.FromSeconds(2), RetryPause = TimeSpan.FromSeconds(15);

    private readonly PassTurn _turn = new(default, stopping);
    private readonly ConcurrentDictionary<string, bool> _corrupt = [];
    private readonly Lock _gate = new();
    private Task _probing = Task.CompletedTask;
    private TaskCompletionSource? _nextRun;
    private long _listedAtMs;
    private long _restMs;
    private volatile bool _isVerifying;

    /// <summary>The session of the last successful round, which may have ended; null if there is none.</summary>
    public StandbySession? Followed { get; set; }

    /// <summary>The time from the start to the first inventory.</summary>
    public required TimeSpan FirstPause { get; init; }

    public Job Job =>
        field ??= new("standby audit", RunAsync) { FirstPause = Pause.AtMost(FirstPause), FollowsCalendar = true };

    /// <summary>Starts an audit if a failed round may have met damage.</summary>
    public void OnRoundFailed(Exception failure)
    {
        if (failure is not (StoreUnavailableException or TimeoutException) || failure is OvertakenException)
        {
            _ = ObserveAsync(new(TimeSpan.FromSeconds(10), TimeSpan.MaxValue, default));
            if (follower.Session?.Follower.Shards.Any(static shard => !shard.Suspects.IsEmpty) == true)
            {
                Job.Wake();
            }
        }
    }

    /// <summary>Reads the standby unless the last observation is recent enough. Never fails.</summary>
    public Task ObserveAsync(Freshness wanted)
    {
        lock (_gate)
        {
            if (Followed is not { } followed || stopping.IsCancellationRequested)
            {
                return Task.CompletedTask;
            }

            if (_probing.IsCompleted && AgeMs(progress.ProbedAtMs) >= wanted.OfEnds.TotalMilliseconds)
            {
                _probing = ProbeAsync(followed);
            }

            if (_isVerifying || AgeMs(_listedAtMs) < Math.Max(_restMs, wanted.OfInventory.TotalMilliseconds))
            {
                return _probing;
            }

            _nextRun ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            var both = Task.WhenAll(_probing, _nextRun.Task);
            Job.Wake();
            return both;
        }
    }

    /// <summary>Audits and repairs the standby before a switchover.</summary>
    /// <param name="depth">The extent of the audit.</param>
    /// <param name="onRead">Receives the bytes of each object that has been verified.</param>
    /// <exception cref="RestoreException">The standby is damaged, and the source cannot repair it.</exception>
    public Task<StandbySession> VerifyAsync(AuditDepth depth, Action<long>? onRead) => _turn.TakeAsync(async () =>
    {
        _isVerifying = true;
        try
        {
            await (Followed is null ? follower.CatchUpAsync() : Task.CompletedTask);
            await AuditAsync(depth, onRead);
            return await follower.CatchUpAsync();
        }
        catch
        {
            // The job reports the damage, and clears the report after a repair.
            Job.Wake();
            throw;
        }
        finally
        {
            _isVerifying = false;
        }
    });

    private long AgeMs(long atMs) => Math.Abs(options.NowMs - atMs);

    private async Task ProbeAsync(StandbySession followed)
    {
        progress.OnProbeBegun(options.NowMs);
        await Task.Yield();
        var probing = LogAudit.RunAsync(place, followed.Target, AuditDepth.Ends, stopping);
        await probing.Settled();
        var isIntact = probing.IsCompletedSuccessfully && await probing == LogCondition.Intact;
        if (!isIntact && followed == Followed && !stopping.IsCancellationRequested)
        {
            progress.OnAuditFailed(probing.Exception?.InnerException);
            Job.Wake();
        }

        progress.OnProbeEnded(isIntact);
    }

    private Task<Pause> RunAsync(CancellationToken token) => _turn.TakeAsync(async () =>
    {
        TaskCompletionSource? waiters;
        lock (_gate)
        {
            waiters = _nextRun;
            _nextRun = null;
            _listedAtMs = options.NowMs;
        }

        var begun = options.TimeProvider.GetTimestamp();
        var auditing = AuditAsync(AuditDepth.Inventory, onRead: null);
        await auditing.Settled();

        // An inventory reads the primary too. The probes, which read only the standby, still report its outage.
        if (auditing.Exception?.InnerException is { } failure && Followed is not null && !token.IsCancellationRequested
            && !progress.IsOfPrimary(failure))
        {
            progress.OnAuditFailed(failure);
        }

        var took = options.TimeProvider.GetElapsedTime(begun);
        var isSlow = took > SlowInventory && auditing.Exception?.InnerException is null or RestoreException;
        var rest = isSlow ? took * RestFactor : default;
        _restMs = (long)rest.TotalMilliseconds;
        waiters?.SetResult();
        return Pause.AtMost(rest + (auditing.IsCompletedSuccessfully ? options.SweepEvery : RetryPause));
    });

    private async Task AuditAsync(AuditDepth depth, Action<long>? onRead)
    {
        await RepairSuspectsAsync();
        for (var attempt = 1; Followed is { } followed; attempt++)
        {
            var begunAtMs = options.NowMs;
            var damaged = await AuditLogsAsync(followed, depth) ?? await AuditObjectsAsync(depth, onRead);
            if (damaged is null)
            {
                // A broker with another standby may have replaced the record, and stopped since.
                await followed.Follower.RecordPairAsync(stopping);
                _corrupt.Clear();
                progress.OnAuditPassed(begunAtMs);
                return;
            }

            if (attempt == Attempts)
            {
                throw new RestoreException(
                    $"The standby has lost {damaged}, and cannot be repaired from the primary store. Run `tansu check "
                    + "--repair` on the primary store.");
            }

            await follower.CatchUpAsync();
        }
    }

    /// <summary>Describes the damage, whose repair the next round completes; null if the logs are intact.</summary>
    private async Task<string?> AuditLogsAsync(StandbySession followed, AuditDepth depth)
    {
        var condition = await LogAudit.RunAsync(place, followed.Target, depth, stopping);
        if (condition == LogCondition.Intact)
        {
            return null;
        }

        progress.OnAuditFailed(null);
        await (condition == LogCondition.LostRecords ? follower.RebaseAsync() : follower.WithoutSessionAsync(ResetAsync));
        return "log entries";

        async Task ResetAsync()
        {
            // A broker whose own store is unavailable or fenced must leave the standby alone.
            await cluster.Catalog.CatchUpWithShardsAsync(CheckedStore.Timeout).WaitAsync(stopping);
            followed.Learn();
            var reset = new LogReset(place, followed.Target, followed.Target.All);
            if (followed == Followed && await reset.RunAsync(followed.Source, stopping))
            {
                progress.OnReset();
            }
        }
    }

    private async Task<string?> AuditObjectsAsync(AuditDepth depth, Action<long>? onRead)
    {
        var session = follower.Session is { } open && open == Followed ? open : await follower.CatchUpAsync();
        string? lost = null;
        for (var index = 0; index < session.Follower.Shards.Length; index++)
        {
            var audit = ObjectsOf(session, index, onRead);
            if (!await Salvage.SucceedsAsync(async () => lost = await audit.RunAsync(depth, stopping) ?? lost))
            {
                return "a part of its index";
            }
        }

        return lost is null ? null : $"records in object {lost}";
    }

    private async Task RepairSuspectsAsync()
    {
        if (follower.Session is { } session)
        {
            foreach (var (index, shard) in session.Follower.Shards.Index())
            {
                string[] names = [.. shard.Suspects.Keys.Where(name => shard.Suspects.TryRemove(name, out _)).Order()];
                await Salvage.SucceedsAsync(() => ObjectsOf(session, index, null).RepairSourceAsync(names, stopping));
            }
        }
    }

    private ObjectAudit ObjectsOf(StandbySession session, int index, Action<long>? onRead)
    {
        var (logs, replica) = (session.Follower.Shards[index], cluster.Shards[index]);
        return new(Standby, SourceAsync, options, OnDamageAsync)
        {
            OnRead = onRead,
            Corrupt = _corrupt,
        };

        async Task OnDamageAsync()
        {
            await logs.Target.RequireCurrentAsync(stopping);
            progress.OnAuditFailed(null);
        }

        ShardCopy Standby() =>
            new(session.Target.Catalog.Latest.State, logs.Target.Latest.State, logs.Target.Log, session.Target.Blobs);

        async Task<ShardCopy> SourceAsync()
        {
            await replica.CatchUpAsync(CheckedStore.Timeout).WaitAsync(stopping);
            return new(cluster.Catalog.State, replica.Current.State, logs.Source.Log, session.Source.Blobs);
        }
    }
}
