using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Housekeeping;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>
/// The jobs that keep a standby current and tidy, and the planned switch. No request of a client waits for them. Safe
/// to use from any thread.
/// </summary>
public sealed partial class StandbyKeeper
{
    /// <summary>The time between two rounds. With snapshots, a busy log then costs under two writes a second.</summary>
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(600);

    /// <summary>Overlapping rounds end after this time, so that other work gets its turn.</summary>
    private static readonly TimeSpan MaxOverlap = TimeSpan.FromMinutes(1);

    /// <summary>
    /// The pause after a failed round. A follower that was overtaken leaves the standby alone as long.
    /// </summary>
    private static readonly TimeSpan FailurePause = TimeSpan.FromSeconds(2);

    /// <summary>The pause while only an operator can help.</summary>
    private static readonly TimeSpan RefusalPause = TimeSpan.FromSeconds(15);

    /// <summary>The time that the records under way get before a switch closes the store.</summary>
    private static readonly TimeSpan HoldPatience = TimeSpan.FromMilliseconds(600);

    private readonly FollowedCluster _cluster;
    private readonly FollowOptions _following;
    private readonly CommonOptions _options;
    private readonly Peers? _peers;
    private readonly IClientConnections? _clients;
    private readonly StandbyLinks? _links;
    private readonly PassTurn _turn;
    private readonly FollowProgress _progress;
    private readonly PromotionWatch _watch;
    private readonly TaskCompletionSource<StoreMove> _moved = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile StandbySession? _session;
    private volatile StandbyStatus? _ofOther;
    private volatile bool _isFollowing;

    /// <summary>The last work on a store that the cluster has left. True if it has opened the standby.</summary>
    private volatile Task<bool> _leaving = Task.FromResult(false);

    /// <summary>The number of switches, erasures and sweeps that use the session.</summary>
    private int _users;

    /// <summary>The number of switches and erasures, during which this broker is the one that follows.</summary>
    private int _claims;

    internal StandbyKeeper(
        FollowedCluster cluster,
        StorePair stores,
        Peers? peers,
        IClientConnections? clients,
        PassTurn turn,
        FollowOptions following,
        Func<bool> isPrimaryFailing,
        CommonOptions options)
    {
        (_cluster, Stores, _peers, _clients, _turn, _options) = (cluster, stores, peers, clients, turn, options);
        _progress = new(stores.Other.Name, following.NowMs, options) { IsPrimaryFailing = isPrimaryFailing };
        _watch = new(cluster, stores, following.Upkeep?.Room);
        _following = following with { OnCopied = _progress.OnCopied, OnCompared = _progress.OnCompared };
        _links = peers is null ? null : new StandbyLinks(peers, StoreUrl.AddressOf(stores.Other.Name));
    }

    /// <summary>The open store and the standby.</summary>
    public StorePair Stores { get; }

    /// <summary>Whether this broker keeps the standby current. Otherwise a linked one does.</summary>
    public bool IsFollowing => _isFollowing;

    /// <summary>The standby, if this broker has it open.</summary>
    public IStore? Store => _session?.Target.Store;

    /// <summary>The state of the following.</summary>
    public StandbyStatus Status =>
        _ofOther ?? _progress.StatusAt(_following.NowMs, _session is { Follower.IsCopyingBase: true });

    /// <summary>Guards the trims and sweeps.</summary>
    internal WakeClock? Clock { get; init; }

    /// <summary>Completes when the broker has to leave its store.</summary>
    internal Task<StoreMove> Moved => _moved.Task;

    /// <summary>Closes the store after <see cref="VerifyAsync"/>. The broker then opens the standby.</summary>
    /// <param name="beforeClosing">Runs once nothing speaks against the switch.</param>
    /// <exception cref="RestoreException">The standby cannot take the cluster.</exception>
    public Task SwitchAsync(Func<Task> beforeClosing) => TakeOverAsync(async () =>
    {
        var token = _turn.Stopping;
        if (_links is not null && await _links.FindOtherStandbyAsync() is { } other)
        {
            throw new RestoreException(
                $"another broker uses the standby {other}. Give all brokers the same --standby-store, and try again.");
        }

        var ready = await WhenCurrentAsync(static _ => Task.CompletedTask);
        Array.ForEach(ready.Follower.All, static log => log.Upkeep!.WantSnapshot());
        await beforeClosing();
        await WhenCurrentAsync(async session =>
        {
            await PairMark.WriteAsync(session.Source, token);
            session.Follower.Detach();
            await session.Target.RequireWholeAsync(token);
            await RequireCurrentAsync();
            await Task.WhenAll(HoldClientsAsync(), _links?.HoldClientsAsync(HoldPatience) ?? Task.CompletedTask);
            await session.CloseCatalogAsync(token);
            var switchover = new Switchover(session.Follower);
            Leave(StoreRole.Closed, late => Retrying.RunAsync(() => switchover.FinishAsync(late), late));
        });
    });

    /// <summary>Waits a little for the end of the switch that has closed this store. Never fails.</summary>
    /// <returns>The stores in their new roles; null if the broker has to look at both.</returns>
    public async Task<StorePair?> AwaitSwitchAsync()
    {
        var opening = Moved.IsCompleted ? _leaving : Stores.AwaitOtherAsync(ClusterIdentity.NameOf(_cluster.Identity));
        await opening.Settled();
        return opening.IsCompletedSuccessfully && await opening ? new StorePair(Stores.Other, Stores.Own) : null;
    }

    /// <summary>Starts the jobs.</summary>
    internal void Start(JobRunner runner)
    {
        StartAudit(runner);
        _links?.Serve(
            () => _isFollowing ? Status : null,
            HoldClientsAsync,
            () => _ = _cluster.Catalog.CatchUpAsync(_options.StoreTimeout));
        runner.Watch(Moved);
        runner.Start(
            Stage.Housekeeping,
            new Job("standby", FollowAsync)
            {
                OnFailure = OnFailure,
                IsQuiet = static failure => failure is OvertakenException,
                FirstPause = Pause.Of(_links is null ? default : Period),
            },
            Upkeep,
            new Job("standby watch", WatchAsync)
            {
                OnFailure = static (_, _) => Pause.Of(FailurePause),
                IsQuiet = static _ => true,
            });
    }

    /// <summary>Brings the first maintenance of the standby forward, because it is overdue.</summary>
    internal void MakeDue(bool includesAudit)
    {
        Upkeep.MakeDue();
        if (includesAudit)
        {
            Audit.Job.MakeDue();
        }
    }

    /// <summary>Copies the last entries of a broker that stops in order. Call it after the jobs have ended.</summary>
    internal async Task FlushAsync(TimeSpan grace)
    {
        using var late = new CancellationTokenSource(grace, _options.TimeProvider);
        if (!Moved.IsCompleted && _users == 0 && (_isFollowing || _peers is not { Linked.Count: > 0 }))
        {
            var flushing = CatchUpAsync(overlaps: false, late.Token);
            await flushing.Settled();
            if (!flushing.IsCompletedSuccessfully && !Moved.IsCompleted)
            {
                _options.OnNotice?.Invoke(
                    "the standby may be missing the latest records until a broker is running again");
            }
        }
    }

    /// <summary>Waits until a switch or a fence is complete, and closes the standby.</summary>
    internal async Task CloseAsync()
    {
        await _leaving.Settled();
        await EndSessionAsync();
    }

    private Job Upkeep =>
        field ??= new("standby upkeep", TidyAsync) { FirstPause = Pause.Of(_turn.Interval), FollowsCalendar = true };

    private StorePatience Retrying => new(_options.StoreTimeout / 3, null, _options.TimeProvider);

    private async Task<Pause> FollowAsync(CancellationToken stopping)
    {
        var begun = _options.TimeProvider.GetTimestamp();
        var found = _links is null ? null : await _links.FindFollowerAsync(_isFollowing).WaitAsync(stopping);
        _ofOther = _claims > 0 ? null : found;
        (var isNew, _isFollowing) = (!_isFollowing && _ofOther is null, _ofOther is null);
        if (isNew && _peers is { Linked.Count: > 0 })
        {
            // Another broker may have begun at the same time, so ask again before a long copy.
            return Pause.None;
        }

        return await _turn.TakeAsync(async () =>
        {
            var nowMs = _following.NowMs;
            if (_ofOther is { } other)
            {
                Audit.Followed = null;
                _progress.OnStatusOfOther(other, nowMs);
                await (_users == 0 && !Moved.IsCompleted ? EndSessionAsync() : Task.CompletedTask);
            }
            else if (Moved.IsCompleted || await IsRoundDueAsync(stopping))
            {
                await CatchUpAsync(overlaps: true, stopping);
            }
            else
            {
                _progress.OnNoNews(nowMs);
            }

            return Pause.Of(Period - _options.TimeProvider.GetElapsedTime(begun));
        });
    }

    private async Task<bool> IsRoundDueAsync(CancellationToken token)
    {
        if (_session is not { } session || session.HasNews(_peers is { Linked.Count: > 0 }))
        {
            return true;
        }

        await session.Follower.WatchAsync(token);
        return !session.Follower.IsCurrent;
    }

    /// <summary>Runs a round for work that cannot continue once the cluster has moved.</summary>
    private async Task<StandbySession> RequireCurrentAsync(bool overlaps = false) =>
        await CatchUpAsync(overlaps, _turn.Stopping)
        ?? throw new ClusterMovedException((await Moved).Role, Stores.Other.Name);

    /// <summary>Runs a round; null if the cluster has moved. The caller has the turn.</summary>
    private async Task<StandbySession?> CatchUpAsync(bool overlaps, CancellationToken token)
    {
        if (Moved.IsCompleted)
        {
            return null;
        }

        var nowMs = _following.NowMs;
        _progress.OnRoundBegun();
        var session = _session ??= await StandbySession.OpenAsync(
            _cluster, Stores, _following, _options.StoreTimeout, token);
        var (begun, reachedMs) = (_options.TimeProvider.GetTimestamp(), nowMs);
        try
        {
            if (!await session.Follower.KeepUpAsync(overlaps ? new(Period, MayContinue, OnCut) : null, token))
            {
                Leave(StoreRole.Fenced, async late =>
                {
                    await session.Source.FenceAsync(session.Target, nowMs, late);
                    return false;
                });
                return null;
            }

            OnCut(reachedMs);
            return session;
        }
        catch (Exception failure) when (failure is StoreRefusedException { IsDamage: false }
            || (failure is RestoreException && !session.Follower.IsStuck))
        {
            // An operator may empty the standby, and a directory must not stay locked meanwhile.
            await EndSessionAsync();
            throw;
        }
        finally
        {
            _progress.OnCut(session.Follower.Scope.Cut.CutMs);
        }

        bool MayContinue() => _claims == 0 && !_turn.IsWanted && !Moved.IsCompleted && _links?.MayBeRelieved() != true
            && _options.TimeProvider.GetElapsedTime(begun) < MaxOverlap;

        void OnCut(long cutMs)
        {
            reachedMs = cutMs;
            Audit.Followed = session;
            _progress.OnRoundDone(cutMs);
        }
    }

    private Pause OnFailure(Exception failure, bool isRepeated)
    {
        Audit.OnRoundFailed(failure);
        if (failure is OvertakenException)
        {
            return Pause.Of(FailurePause);
        }

        _progress.OnFailure(failure);
        var isOutage = failure is StoreUnavailableException or TimeoutException || StoreFailure.Of(failure).IsOfAccess;
        return Pause.Of(isRepeated && !isOutage ? RefusalPause : FailurePause);
    }

    /// <summary>
    /// Trims and sweeps beside the rounds. A large standby takes long to list, and so rests for long.
    /// </summary>
    private async Task<Pause> TidyAsync(CancellationToken stopping)
    {
        if (Clock is { Guard.DoubtsClock: true })
        {
            return Pause.Of(Period);
        }

        var begun = _options.TimeProvider.GetTimestamp();
        await (!_isFollowing || _progress.HasProblem || _users > 0 ? Task.CompletedTask : UseAsync(async () =>
        {
            var ready = await WhenCurrentAsync(overlaps: true, work: async session =>
            {
                await session.Follower.SealAsync(isUrgent: false, stopping);
                await session.Follower.ReleaseEntriesAsync(stopping);
            });
            begun = _options.TimeProvider.GetTimestamp();
            await ready.Follower.TidyAsync(isUrgent: false, stopping);
            await Task.WhenAll(ready.Follower.Shards.Zip(_cluster.Shards.All, (log, shard) =>
                log.KeptStrayMs is { } namedMs
                    ? shard.Compactor.ForbidStraysAsync(namedMs, stopping)
                    : Task.CompletedTask));
        }));
        return Pause.Of(_turn.Interval + (_options.TimeProvider.GetElapsedTime(begun) * 20));
    }

    private async Task<Pause> WatchAsync(CancellationToken stopping)
    {
        if (await _watch.LookAsync(stopping) is { } role)
        {
            _moved.TrySetResult(new StoreMove(role, Stores.Other.Name));
        }

        return Pause.Of(Period);
    }

    /// <summary>Ends the broker's use of its store, and meanwhile does the last work on it.</summary>
    private void Leave(StoreRole role, Func<CancellationToken, Task<bool>> work)
    {
        _leaving = RunAsync();
        _links?.TellClosed();
        _moved.TrySetResult(new StoreMove(role, Stores.Other.Name));

        async Task<bool> RunAsync()
        {
            using var late = new CancellationTokenSource(_options.StoreTimeout, _options.TimeProvider);
            return await work(late.Token);
        }
    }

    /// <summary>Runs a round, and then more work in the same turn. Tries again while another broker follows.</summary>
    private Task<StandbySession> WhenCurrentAsync(Func<StandbySession, Task> work, bool overlaps = false) => RetryAsync(
        () => _turn.TakeAsync(async () =>
        {
            var session = await RequireCurrentAsync(overlaps);
            await work(session);
            return session;
        }));

    /// <summary>Repeats a step, also if the source has gone on and deleted an entry or an object.</summary>
    private Task<StandbySession> RetryAsync(Func<Task<StandbySession>> step) => Retrying.RunAsync(
        async () =>
        {
            try
            {
                return await step();
            }
            catch (MissingException gone)
            {
                throw new StoreUnavailableException($"the standby cannot catch up: {gone.Message}", gone);
            }
        },
        _turn.Stopping);

    private async Task TakeOverAsync(Func<Task> work)
    {
        Interlocked.Increment(ref _claims);
        (_ofOther, _isFollowing) = (null, true);
        _links?.Claim();
        var working = UseAsync(work);
        await working.Settled();
        Interlocked.Decrement(ref _claims);
        await working;
    }

    private async Task UseAsync(Func<Task> work)
    {
        Interlocked.Increment(ref _users);
        try
        {
            await work();
        }
        finally
        {
            Interlocked.Decrement(ref _users);
        }
    }

    private async Task EndSessionAsync() => await (Interlocked.Exchange(ref _session, null)?.DisposeAsync() ?? default);

    private Task HoldClientsAsync() => _clients?.HoldAsync(HoldPatience) ?? Task.CompletedTask;
}
