using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine.Rollbacks;
using Tansu.Engine.Standby;
using Tansu.Log;

namespace Tansu.Broker.Runtime;

/// <summary>The knowledge that a broker takes from one opening of the cluster to the next.</summary>
/// <param name="IsReadOnly">Whether the store is a standby.</param>
/// <param name="Switched">The stores after a switchover, which need no look and no check.</param>
/// <param name="RolledBack">The view before a rollback, which says nothing about any store but the named one.</param>
internal sealed record Reopening(
    bool IsReadOnly = false, StorePair? Switched = null, (string Url, ViewBeforeRollback View)? RolledBack = null);

/// <summary>
/// Runs a broker's life cycle: chooses a store, opens the cluster, serves clients, and does as <see cref="LifeCycle"/>
/// says when that ends. The ports stay bound meanwhile, so clients wait instead of being rejected.
/// </summary>
internal sealed class BrokerRuntime(BrokerPorts ports) : IAsyncDisposable
{
    /// <summary>How long a stopping broker tries to revoke its lease.</summary>
    private static readonly TimeSpan LeaveTimeout = TimeSpan.FromSeconds(3);

    /// <summary>
    /// The longest time for stopping; Docker kills after 10 s. Acknowledged records are durable, so a hard end loses
    /// nothing.
    /// </summary>
    public static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(9.5);

    /// <summary>The longest time for stopping without a handover. Fly's default kill timeout is 5 s.</summary>
    private static readonly TimeSpan ShortStopTimeout = TimeSpan.FromSeconds(4.5);

    /// <summary>The end of either timeout is reserved for closing the cluster, however slow the clients are.</summary>
    private static readonly TimeSpan ClosingTime = TimeSpan.FromSeconds(1.5);

    /// <summary>How long replies may take to leave after a move of the cluster.</summary>
    private static readonly TimeSpan ShortGrace = TimeSpan.FromMilliseconds(400);

    private readonly CommitRetries _retries = new(ports.Clock);
    private OpenCluster? _open;
    private Guid? _formerHolder;
    private Task? _closing;

    /// <summary>Serves clients until the token is cancelled. False if the shutdown has timed out.</summary>
    /// <exception cref="StoreException">The store cannot be used. The cluster is left open.</exception>
    public async Task<bool> RunAsync(CancellationToken stop)
    {
        var (kept, failedOpens) = (new Reopening(), 0);
        while (true)
        {
            var serving = ServeAsync(kept, stop);
            await serving.Settled();
            failedOpens = _open is null ? failedOpens + 1 : 0;
            var hasStandby = ports.Settings.Options.Has(BrokerFlags.StandbyStore);
            var step = LifeCycle.next(hasStandby, failedOpens, EndingOf(serving, stop.IsCancellationRequested));
            if (step == BrokerStep.Stop)
            {
                return _open is null || await StopAsync(_open);
            }

            var rollback = serving.Exception?.InnerException as StoreRolledBackException;
            var move = step == BrokerStep.Exit || serving.IsCompletedSuccessfully ? await serving : null;
            var isReadOnly = step == BrokerStep.ReopenReadOnly;
            if (rollback is not null)
            {
                ports.Log.Event("store.rollback")
                    .Warning("Reloading the cluster; clients wait or retry meanwhile. {Reason:l}", rollback.Message);
            }
            else if (_open is not null && move is not null)
            {
                ports.Log.Event("store.moved")
                    .Information("Reopening the cluster because its store {Change:l}", move.Change);
            }

            kept = _open is null ? new(isReadOnly, null, kept.RolledBack) : await LeaveAsync(_open, step, rollback);
            _open = null;
            if (step == BrokerStep.AwaitRefill)
            {
                await ReaderWatch.AwaitRefillAsync(move!.Replaced!, stop).Settled();
            }
        }
    }

    /// <summary>Closes a cluster that a failure or a slow shutdown has left open.</summary>
    public async ValueTask DisposeAsync() => await (_closing ??= _open?.DisposeAsync().AsTask() ?? Task.CompletedTask);

    private static BrokerEnding EndingOf(Task<StoreMove?> serving, bool isStopping) => serving switch
    {
        { Exception.InnerException: ClusterMovedException moved } => BrokerEnding.NewMoved(moved.Role),
        { Exception.InnerException: StoreRolledBackException } => BrokerEnding.RolledBack,
        { IsCanceled: true } when isStopping => BrokerEnding.Stopped,
        { IsCompletedSuccessfully: false } => BrokerEnding.Failed,
        { Result: { } move } => move.Replaced is null ? BrokerEnding.NewMoved(move.Role) : BrokerEnding.Refilled,
        _ => BrokerEnding.Stopped,
    };

    private async Task<StoreMove?> ServeAsync(Reopening kept, CancellationToken stop)
    {
        // Do not wait for a cancelled start to end: it leaves nothing to clean up.
        stop.ThrowIfCancellationRequested();
        _open = await ports.Observer.OpenAsync(
            onSnapshot => OpenCluster.OpenAsync(ports, kept, _retries, onSnapshot, stop).WaitAsync(stop));
        var preparing = PrepareAsync(_open.Core);
        await Task.WhenAny(preparing, _open.Ended).WaitAsync(stop);
        if (!_open.Ended.IsCompleted)
        {
            var apis = await preparing;
            ports.Listeners.Start(BrokerWiring.DispatcherOf(_open.Core, apis));
            ports.Observer.OnServing(_open.Core, apis);
            if (ports.FollowsCalendar)
            {
                _open.Core.Cluster.FollowCalendar();
            }
        }

        using var balancing = StartBalancing(_open.Core.Cluster);
        return await _open.Ended.WaitAsync(stop);
    }

    private ITimer? StartBalancing(Engine.Cluster cluster) =>
        ports.Settings.Get(BrokerFlags.BalanceConnections) && cluster.Peers is { } peers
            ? new ConnectionBalancer(cluster, peers, ports.Listeners, ports.Clock).Start()
            : null;

    private async Task<ApiTable> PrepareAsync(BrokerCore broker)
    {
        _ = _formerHolder is { } former ? broker.Cluster.VacateSharesAsync(former) : null;
        _formerHolder = broker.Cluster.Shares.HolderId;
        await BrokerWiring.PrepareLoginsAsync(broker);
        return await ports.Observer.PrepareAsync(broker);
    }

    /// <summary>Closes a store that the cluster has left. No commit there can succeed, so none is waited for.</summary>
    private async Task<Reopening> LeaveAsync(OpenCluster open, BrokerStep step, StoreRolledBackException? rollback)
    {
        ports.Observer.OnLeaving(isStopping: false);
        var cluster = open.Core.Cluster;
        var requests = step is BrokerStep.FollowSwitchover or BrokerStep.Reload
            ? ports.Listeners.SuspendAsync(ShortGrace)
            : ports.Listeners.PauseAsync(ShortGrace);
        var switching = step == BrokerStep.FollowSwitchover ? cluster.Standby?.AwaitSwitchAsync() : null;

        // The last requests may still read records.
        await Task.WhenAll(open.Core.CloseAsync(TimeSpan.Zero), requests);
        open.Core.DetachConnections?.Invoke();
        await open.Store.DisposeAsync();
        return new(
            step == BrokerStep.ReopenReadOnly,
            switching is null ? null : await switching,
            rollback is null ? null : (open.Url, cluster.Summarize() with { NewTimeline = rollback.Timeline }));
    }

    private async Task<bool> StopAsync(OpenCluster open)
    {
        ports.Log.Event("broker.stopping").Information("Stopping");
        ports.Observer.OnLeaving(isStopping: true);

        // Leave the cluster first. A client that loses its connection asks another broker at once, and waits for a
        // second if it is sent here again.
        var begun = ports.Clock.GetTimestamp();
        var leaving = open.Core.Cluster.LeaveAsync(LeaveTimeout);
        await new ClientHandover(open.Core.Cluster, ports.Listeners, ports.Clock).RunAsync(leaving);
        var timeout = ports.Listeners.Redirects.IncludesMembers ? StopTimeout : ShortStopTimeout;
        _closing = CloseAsync();
        await _closing.WaitAsync(TimeLeft(timeout), ports.Clock).Settled();
        if (!_closing.IsCompleted)
        {
            ports.Log.Warning("Stopped without a graceful shutdown: timed out waiting for the store");
            return false;
        }

        await _closing;
        ports.Log.Event("broker.stopped").Information("Stopped");
        return true;

        async Task CloseAsync()
        {
            await Task.WhenAll(leaving, ports.Listeners.StopAsync(TimeLeft(timeout - ClosingTime)));
            await open.DisposeAsync();
        }

        TimeSpan TimeLeft(TimeSpan limit)
        {
            var left = limit - ports.Clock.GetElapsedTime(begun);
            return left > TimeSpan.Zero ? left : TimeSpan.Zero;
        }
    }
}
