using Serilog;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Operations;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Rollbacks;
using Tansu.Engine.Standby;
using Tansu.Host.Http;
using Tansu.Host.Network;
using Tansu.Lake.Storage;
using Tansu.Log;

namespace Tansu.Host;

/// <summary>A broker without its network. Opens the store and the cluster in it, and closes both.</summary>
internal sealed class Broker(BrokerCore core, IStore stores, Task completion) : IAsyncDisposable
{
    /// <summary>A store may change its role while the broker opens it.</summary>
    private const int MostStarts = 5;

    /// <summary>
    /// The longest time that a start waits for the check between racks, which then goes on beside the clients. A broker
    /// of the other rack that writes answers sooner. The others may be asleep for hours.
    /// </summary>
    private static readonly TimeSpan RegionPatience = TimeSpan.FromSeconds(5);

    /// <summary>The time that a start without the right to write gets for reading the store's role.</summary>
    private static readonly TimeSpan RolePatience = TimeSpan.FromSeconds(3);

    /// <summary>The state that handlers and HTTP sites share.</summary>
    public BrokerCore Core => core;

    /// <summary>
    /// Faults when a log can no longer be used, or when another broker has taken the store's directory: this broker
    /// must end. Succeeds when the cluster has moved.
    /// </summary>
    public Task Completion => completion;

    /// <summary>Opens the store and reads the state.</summary>
    /// <param name="options">The command line's options.</param>
    /// <param name="memory">How much memory each part may use.</param>
    /// <param name="listeners">The listeners with the ports that they got.</param>
    /// <param name="log">The broker's log.</param>
    /// <param name="timeProvider">The clock.</param>
    /// <param name="onSnapshot">Gets the size of snapshots before they are read
    /// (<see cref="ClusterOptions.OnSnapshot"/>).</param>
    /// <param name="cancellationToken">Gives up the start.</param>
    /// <param name="openStore">Opens a store in place of the one that the options name.</param>
    /// <param name="switched">The stores after a switch, which need no look and no check.</param>
    /// <param name="beforeRollback">See <see cref="ClusterOptions.BeforeRollback"/>.</param>
    /// <param name="disruptions">The record by which stale requests are recognized.</param>
    /// <param name="clients">See <see cref="ClusterOptions.Clients"/>.</param>
    /// <exception cref="StoreRefusedException">The store cannot be used; the message says why and what to
    /// do.</exception>
    /// <exception cref="StoreUnavailableException">The store has not answered for as long as a start may take
    /// (<see cref="StorePatience.OfStart"/>).</exception>
    public static async Task<Broker> StartAsync(
        BrokerOptions options,
        MemoryPlan memory,
        IReadOnlyList<Listener> listeners,
        ILogger log,
        TimeProvider timeProvider,
        Action<long>? onSnapshot,
        CancellationToken cancellationToken,
        Func<StoreOptions, Task<IStore>>? openStore = null,
        StorePair? switched = null,
        ViewBeforeRollback? beforeRollback = null,
        Disruptions? disruptions = null,
        IClientConnections? clients = null)
    {
        var (isReadOnly, hasStandby) = (false, options.Has(BrokerFlags.StandbyStore));
        for (var tries = 1; ; tries++)
        {
            try
            {
                var pair = switched ?? await ChooseAsync(options, log, timeProvider, cancellationToken);
                Task<Broker> RunAsync(CancellationToken token) => StartOnceAsync(
                    options, memory, listeners, log, timeProvider, onSnapshot, openStore, disruptions, clients,
                    new(pair, IsChecked: switched is not null, isReadOnly, beforeRollback), token);
                return await (pair?.StartAsync(RunAsync, cancellationToken) ?? RunAsync(cancellationToken));
            }
            catch (ClusterMovedException moved) when (tries < MostStarts
                && (hasStandby || moved.Role is StoreRole.Following or StoreRole.Fenced or StoreRole.Open))
            {
                (isReadOnly, switched) = (!hasStandby && moved.Role != StoreRole.Open, null);
            }
            catch (StoreRolledBackException rollback) when (tries < MostStarts)
            {
                log.Warning("Reopening the store: {Reason:l}", rollback.Message);
            }
        }
    }

    private static StoreOptions StoreOptionsOf(BrokerOptions options, ILogger log, TimeProvider clock) =>
        BrokerWiring.StoreOf(options) with { OnNotice = text => log.Warning("{Notice:l}", text), TimeProvider = clock };

    /// <summary>Finds the open one of two stores; null for a broker without a standby.</summary>
    private static async Task<StorePair?> ChooseAsync(
        BrokerOptions options, ILogger log, TimeProvider clock, CancellationToken token)
    {
        if (options.Get(BrokerFlags.StandbyStore) is not { } standbyUrl)
        {
            return null;
        }

        var ofStores = StoreOptionsOf(options, log, clock);
        StorePlace PlaceOf(string url, string? dataUrl) =>
            new(url, dataUrl, ofStores, StoreUrl.OpenAsync) { MovedFrom = options.Get(BrokerFlags.StoreMovedFrom) };
        var first = PlaceOf(options.Get(BrokerFlags.StorageEngine), options.Get(BrokerFlags.DataStore));
        return await new StorePatience(StorePatience.OfStart, new TroubleNotice(ofStores.OnNotice!, clock).Tell, clock)
            .RunAsync(() => StorePair.ChooseAsync(first, PlaceOf(standbyUrl, null), token), token);
    }

    private static async Task<Broker> StartOnceAsync(
        BrokerOptions options,
        MemoryPlan memory,
        IReadOnlyList<Listener> listeners,
        ILogger log,
        TimeProvider timeProvider,
        Action<long>? onSnapshot,
        Func<StoreOptions, Task<IStore>>? openStore,
        Disruptions? disruptions,
        IClientConnections? clients,
        Attempt attempt,
        CancellationToken cancellationToken)
    {
        void Notice(string text) => log.Warning("{Notice:l}", text);
        var trouble = new TroubleNotice(text => log.Event("store.retry").Warning("{Notice:l}", text), timeProvider);
        var (url, dataUrl) = (options.Get(BrokerFlags.StorageEngine), options.Get(BrokerFlags.DataStore));
        var storeOptions = StoreOptionsOf(options, log, timeProvider);
        var (pair, isChecked, isReadOnly, beforeRollback) = attempt;
        (url, dataUrl) = pair is null ? (url, dataUrl) : (pair.Own.Url, pair.Own.DataUrl);
        var patience = StoreUrl.PatienceWith(url, dataUrl, StorePatience.OfStart, trouble.Tell, timeProvider);
        var ofLogs = storeOptions with
        {
            Clock = new StoreClock(timeProvider),
            EndsAtFailover = true,
            MemoryCapacityBytes = memory.MemoryStoreBytes,
            MinTimeline = beforeRollback?.NewTimeline ?? 0,
        };
        var store = await patience.RunAsync(
            () => openStore?.Invoke(ofLogs)
                ?? StoreUrl.OpenAsync(url, ofLogs with { KeepsRoom = true }, cancellationToken),
            cancellationToken);
        var stores = store;
        ILinkNetwork? links = null;
        LakeConnection? lake = null;
        try
        {
            lake = LakeWiring.Open(options, storeOptions);
            var settings = BrokerSettings.From(options, memory, listeners);
            var measures = MeasuresOf(trouble, log, timeProvider);
            stores = WithDataStore(new MeasuredStore(store, measures), dataUrl, storeOptions);

            // A store that the caller has opened is that of a test, which is alone.
            links = openStore is null && !isReadOnly ? LinkPort.Open(options, listeners[0].Address, stores, log) : null;
            var room = (store as FileStore)?.Room ?? (store as MemoryStore)?.Room;
            var clusterOptions = BrokerWiring.ClusterOf(settings, memory, room) with
            {
                Lake = lake,
                Disruptions = disruptions,
                Clients = clients,
                Stores = pair,
                IsReadOnly = isReadOnly,
                ReadPlace = isReadOnly && store.Limits.IsShared
                    ? new(url, null, storeOptions, StoreUrl.OpenAsync)
                    : null,
                StoreTimeline = (store as PostgresStore)?.Timeline ?? 0,
                BeforeRollback = beforeRollback,
                TimeProvider = timeProvider,
                StoreClock = ofLogs.Clock,
                Patience = patience,
                OnCompacted = text => log.Information("{Compacted:l}", text),
                OnNotice = Notice,
                OnTrouble = trouble.Tell,
                OnSnapshot = onSnapshot,
            };
            var (cluster, completion) = await OpenAsync(
                store, stores, links, clusterOptions, isChecked, cancellationToken);
            var core = new BrokerCore(cluster, settings, log, timeProvider, KeyDownload.GetAsync)
            {
                Authorizer = AuthorizerOf(cluster, settings.Acls, Notice, log),
                StoreDescription = stores.Description,
                StoreMeasures = measures,
                Bucket = store as S3Store,
                IsStoreSlow = () => store is S3Store || (store is PostgresStore && !HasQuickAppend(measures)),
            };
            StandbyWork.Announce(cluster, core.Problems, log);
            return new Broker(core, stores, completion);
        }
        catch
        {
            links?.Dispose();
            await (lake?.DisposeAsync() ?? default);
            await stores.DisposeAsync();
            if (store is PostgresStore { RolledBack: { IsFaulted: true } rolledBack })
            {
                // The commands of the start have only reported an unknown outcome.
                await rolledBack;
            }

            throw;
        }
    }

    /// <summary>Lets commits under way end, then closes the store.</summary>
    public async ValueTask DisposeAsync()
    {
        await core.DisposeAsync();
        await stores.DisposeAsync();
    }

    /// <summary>Closes a store that the cluster has left. No commit there can succeed, so none is waited for.</summary>
    /// <param name="role">The store's new role.</param>
    /// <param name="requests">Completes when the last requests have ended, which may still read records.</param>
    /// <returns>The stores after a switch that has finished; null if the next start has to find the open one.</returns>
    public async Task<StorePair?> LeaveStoreAsync(StoreRole role, Task requests)
    {
        var switching = role == StoreRole.Closed ? core.Cluster.Standby?.AwaitSwitchAsync() : null;
        await Task.WhenAll(core.CloseAsync(TimeSpan.Zero), requests);
        await stores.DisposeAsync();
        return switching is null ? null : await switching;
    }

    private static StoreMeasures MeasuresOf(TroubleNotice trouble, ILogger log, TimeProvider timeProvider)
    {
        return new(timeProvider) { Outage = new StoreOutage(OnBack, timeProvider) };

        void OnBack(TimeSpan away)
        {
            log.Event("store.recovered")
                .Information("The store is available again after an outage of {Seconds:F0} s", away.TotalSeconds);
            trouble.Forget();
        }
    }

    /// <summary>Whether the store is near. Load slows any store, so its quickest append counts.</summary>
    private static bool HasQuickAppend(StoreMeasures measures)
    {
        const long QuickMicroseconds = 5_000;
        var latency = measures.Of(StoreRequestKind.Append).Latency;
        return latency.Cumulated()[latency.Bounds.IndexOf(QuickMicroseconds)] > 0;
    }

    private static IStore WithDataStore(IStore first, string? url, StoreOptions options) => url is null
        ? first
        : new TwoStores(first, new(token => DataStoreConnection.OpenAsync(url, options, token), options.TimeProvider));

    private static AclAuthorizer AuthorizerOf(Cluster cluster, AclSettings acls, Action<string> notice, ILogger log)
    {
        var authorizer = new AclAuthorizer(acls, () => cluster.Catalog) { OnOpened = notice };
        if (authorizer.IsClosedToAll)
        {
            log.Warning(
                "There are no ACLs and no super users, so all operations are denied. Set SUPER_USERS, for example to "
                + "User:root; unauthenticated clients are User:ANONYMOUS");
        }

        return authorizer;
    }

    /// <summary>Opens the cluster, and checks that the first store never lets two writers create one entry.</summary>
    private static async Task<(Cluster Cluster, Task Completion)> OpenAsync(
        IStore store,
        IStore stores,
        ILinkNetwork? links,
        ClusterOptions options,
        bool isChecked,
        CancellationToken cancellationToken)
    {
        // The check takes no longer than opening, so both run at once. Opening begins, since it needs more round trips.
        using var givingUp = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var opening = Cluster.OpenAsync(stores, options with { Links = links }, givingUp.Token);
        var verifying = store.Limits.NeedsVerification && !options.IsReadOnly && !isChecked
            ? StoreVerifier.CheckAsync(store, options.Patience, givingUp.Token)
            : Task.CompletedTask;
        var meeting = Cluster.CheckRegionsAsync(store, options, opening, givingUp.Token);
        try
        {
            // The first failure ends the start: the other task may go on for minutes if the store is unwell.
            await await Task.WhenAny(opening, verifying);
            await verifying;
            var cluster = await opening;
            await await Task.WhenAny(meeting, Task.Delay(RegionPatience, options.TimeProvider, cancellationToken));
            var end = cluster.Ended;
            var lost = (store as FileStore)?.Lost ?? (store as PostgresStore)?.RolledBack ?? end;
            return (cluster, Task.WhenAny(RefusalOfAsync(meeting, end), lost, end).Unwrap());
        }
        catch (Exception failure)
        {
            // Credentials that may only read fail the check, and are enough if the store proves to be a standby.
            var isDenied = failure.InnerException is StoreUnavailableException { IsDenial: true };
            await opening.WaitAsync(isDenied ? RolePatience : default, options.TimeProvider, cancellationToken)
                .Settled();
            await givingUp.CancelAsync();
            await StopOpenedAsync(opening);
            await (opening.Exception?.InnerException is ClusterMovedException ? opening : Task.CompletedTask);
            throw;
        }
    }

    /// <summary>Faults if the check between racks refuses the store. Otherwise ends with the cluster.</summary>
    private static async Task RefusalOfAsync(Task meeting, Task cluster)
    {
        await meeting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await (meeting.Exception?.InnerException is StoreRefusedException ? meeting : cluster);
    }

    private static async Task StopOpenedAsync(Task<Cluster> opening)
    {
        try
        {
            // The cluster may still be registering its node at a store that takes no writes. Closing the store ends
            // that.
            await (await opening.WaitAsync(BrokerCore.StopGrace)).DisposeAsync();
        }
        catch (Exception failure) when (failure
            is StoreRefusedException or StoreUnavailableException or TimeoutException or OperationCanceledException)
        {
            // The caller reports the failure that came first.
        }
    }

    /// <summary>The knowledge that a start has from a switch, or from the attempts before it.</summary>
    private sealed record Attempt(StorePair? Pair, bool IsChecked, bool IsReadOnly, ViewBeforeRollback? BeforeRollback);
}
