using Tansu.Adapters.Threads;
using Tansu.Engine.Background;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>Connects the keeper with its <see cref="StandbyAudit"/>.</summary>
public sealed partial class StandbyKeeper : IAuditedFollower
{
    StandbySession? IAuditedFollower.Session => _session;

    private StandbyAudit Audit =>
        field ??= new(this, _cluster, Stores.Other, _progress, _following, _turn.Stopping)
        {
            FirstPause = _turn.Interval,
        };

    /// <summary>Reads the standby if this broker follows, and <see cref="Status"/> is too old. Never fails.</summary>
    public async Task RefreshAsync(Freshness wanted) =>
        await Audit.ObserveAsync(wanted).WaitAsync(wanted.Wait, _options.TimeProvider, _turn.Stopping).Settled();

    /// <summary>Has the broker that follows read the standby, and returns its status. Never fails.</summary>
    public async Task<StandbyStatus> ObserveAsync() =>
        await (_isFollowing || _links is null ? ObserveOwnAsync() : _links.ObserveAsync()) ?? Status;

    /// <summary>Verifies and repairs the standby. Call it before a switchover.</summary>
    /// <param name="readsRecords">Whether to read all records; otherwise objects are only listed.</param>
    /// <param name="onRead">Receives the bytes of each verified object. Any thread may call it.</param>
    /// <exception cref="RestoreException">The standby is damaged, and the source cannot repair it.</exception>
    public Task VerifyAsync(bool readsRecords, Action<long>? onRead) => TakeOverAsync(
        () => RetryAsync(() => Audit.VerifyAsync(readsRecords ? AuditDepth.Contents : AuditDepth.Inventory, onRead)));

    Task<StandbySession> IAuditedFollower.CatchUpAsync() => WhenCurrentAsync(static _ => Task.CompletedTask);

    Task IAuditedFollower.RebaseAsync() => WhenCurrentAsync(static session =>
    {
        session.Follower.WantBases();
        return Task.CompletedTask;
    });

    Task IAuditedFollower.WithoutSessionAsync(Func<Task> work) => _turn.TakeAsync(async () =>
    {
        // A switchover or a fence still uses the session.
        if (!Moved.IsCompleted)
        {
            await EndSessionAsync();
            await work();
        }

        return true;
    });

    private async Task<StandbyStatus?> ObserveOwnAsync()
    {
        await RefreshAsync(Freshness.Now);
        return _isFollowing ? Status : null;
    }

    private void StartAudit(JobRunner runner)
    {
        runner.Start(Stage.Housekeeping, Audit.Job);
        _links?.ServeObservations(ObserveOwnAsync);
    }
}
