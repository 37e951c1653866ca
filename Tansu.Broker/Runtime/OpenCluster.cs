using Serilog;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Operations;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Engine.Checking;
using Tansu.Engine.Standby;
using Tansu.Lake.Storage;
using Tansu.Log;

namespace Tansu.Broker.Runtime;

/// <summary>An opening of the cluster: its store, and a broker's services on it.</summary>
internal sealed class OpenCluster(string url, IStore store, BrokerCore core, Task<StoreMove?> ended) : IAsyncDisposable
{
    /// <summary>The time that a start without the right to write gets for reading the store's role.</summary>
    private static readonly TimeSpan RolePatience = TimeSpan.FromSeconds(3);

    /// <summary>The log store's URL, which may have a password.</summary>
    public string Url => url;

    public IStore Store => store;

    public BrokerCore Core => core;

    /// <summary>Completes when the cluster has moved. Faults when a log or the store can no longer be used.</summary>
    public Task<StoreMove?> Ended => ended;

    /// <summary>Chooses the store, opens it and reads the state.</summary>
    /// <exception cref="StoreException">The store cannot be used, or was unavailable for too long.</exception>
    public static async Task<OpenCluster> OpenAsync(
        BrokerPorts ports, Reopening kept, CommitRetries retries, Action<long>? onSnapshot, CancellationToken token)
    {
        var (options, log, clock) = (ports.Settings.Options, ports.Log, ports.Clock);
        var trouble = new TroubleNotice(text => log.Event("store.retry").Warning("{Notice:l}", text), clock);
        var ofStores = BrokerWiring.StoreOf(options) with
        {
            OnNotice = text => log.Warning("{Notice:l}", text),
            Retries = new RetryCounts(),
            TimeProvider = clock,
        };
        StorePlace PlaceOf(string url, string? dataUrl) =>
            new(url, dataUrl, ofStores, ports.OpenStore) { MovedFrom = options.Get(BrokerFlags.StoreMovedFrom) };
        var first = PlaceOf(options.Get(BrokerFlags.StorageEngine), options.Get(BrokerFlags.DataStore));
        var pair = kept.Switched ?? (options.Get(BrokerFlags.StandbyStore) is { } standbyUrl
            ? await new StorePatience(StorePatience.OfStart, trouble.Tell, clock)
                .RunAsync(() => StorePair.ChooseAsync(first, PlaceOf(standbyUrl, null), token), token)
            : null);
        return await (pair?.StartAsync(OpenAtAsync, token) ?? OpenAtAsync(token));

        async Task<OpenCluster> OpenAtAsync(CancellationToken token)
        {
            var (url, dataUrl) = ((pair?.Own ?? first).Url, (pair?.Own ?? first).DataUrl);
            var before = kept.RolledBack?.Url == url ? kept.RolledBack.Value.View : null;
            var patience = StoreUrl.PatienceWith(url, dataUrl, StorePatience.OfStart, trouble.Tell, clock);
            var ofLogs = ofStores with
            {
                Clock = new StoreClock(clock),
                EndsAtFailover = true,
                KeepsRoom = true,
                MemoryCapacityBytes = ports.Memory.MemoryStoreBytes,
                MinTimeline = before?.NewTimeline ?? 0,
            };
            var store = await patience.RunAsync(() => ports.OpenStore(url, ofLogs, token), token);
            var measures = MeasuresOf(trouble, log, clock);
            IStore stores = new MeasuredStore(store, measures);
            if (dataUrl is not null)
            {
                stores = new TwoStores(
                    stores,
                    new(late => DataStoreConnection.OpenAsync(dataUrl, ofStores, late, ports.OpenStore), clock));
            }

            ILinkNetwork? links = null;
            LakeConnection? lake = null;
            try
            {
                lake = ports.OpenLake(options, ofStores);
                links = kept.IsReadOnly ? null : ports.OpenLinks?.Invoke(stores);
                var ofCluster = ports.Tune(BrokerWiring.ClusterOf(ports.Settings, ports.Memory, store.Room) with
                {
                    Lake = lake,
                    Links = links,
                    Disruptions = ports.Listeners.Disruptions,
                    Clients = ports.Listeners,
                    Stores = pair,
                    IsReadOnly = kept.IsReadOnly,
                    ReadPlace = kept.IsReadOnly && store.Limits.IsShared ? PlaceOf(url, null) : null,
                    FollowsCalendar = ports.FollowsCalendar && !kept.IsReadOnly,
                    OpenParent = ports.OpenStore,
                    StoreTimeline = store.Timeline,
                    BeforeRollback = before,
                    TimeProvider = clock,
                    StoreClock = ofLogs.Clock,
                    Patience = patience,
                    OnCompacted = text => log.Information("{Compacted:l}", text),
                    OnAudited = (actor, change) => Auditor.Log(log, actor, change),
                    OnNotice = ofStores.OnNotice,
                    OnTrouble = trouble.Tell,
                    OnSnapshot = onSnapshot,
                });
                var (cluster, ended) = await CheckAndOpenAsync(store, stores, ofCluster, kept.Switched is null, token);
                var core = new BrokerCore(cluster, ports.Settings, log, clock, ports.Download)
                {
                    Authorizer = AuthorizerOf(cluster, ports.Settings, log),
                    StoreDescription = stores.Description,
                    IsStoreShared = store.Limits.IsShared,
                    StoreMeasures = measures,
                    StoreRetries = ofStores.Retries,
                    Bucket = store.Requests is null ? null : store,
                    IsStoreSlow = () => store.Requests is not null || (store.Limits.IsReadingFree && !IsNear(measures)),
                    CommitRetries = retries,
                };
                StandbyWork.Announce(cluster, core.Problems, log);
                return new(url, stores, core, ended);
            }
            catch
            {
                links?.Dispose();
                await (lake?.DisposeAsync() ?? default);
                await stores.DisposeAsync();

                // After a rollback, the commands of the start have only reported an unknown outcome.
                await (store.Lost is { IsFaulted: true } lost ? lost : Task.CompletedTask);
                throw;
            }
        }
    }

    /// <summary>Lets commits under way end, then closes the store.</summary>
    public async ValueTask DisposeAsync()
    {
        await Core.DisposeAsync();
        await Store.DisposeAsync();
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
    private static bool IsNear(StoreMeasures measures)
    {
        const long QuickMicroseconds = 5_000;
        var latency = measures.Of(StoreRequestKind.Append).Latency;
        return latency.Cumulated()[latency.Bounds.IndexOf(QuickMicroseconds)] > 0;
    }

    private static AclAuthorizer AuthorizerOf(Cluster cluster, BrokerSettings settings, ILogger log)
    {
        var authorizer = new AclAuthorizer(settings.Acls, () => cluster.Catalog)
        {
            OnOpened = text => log.Warning("{Notice:l}", text),
        };
        if (authorizer.IsClosedToAll)
        {
            log.Warning(
                "There are no ACLs and no super users, so all operations are denied. Set SUPER_USERS, for example to "
                + "User:root; unauthenticated clients are User:ANONYMOUS");
        }

        return authorizer;
    }

    /// <summary>Opens the cluster, and checks that the first store never lets two writers create one entry.</summary>
    private static async Task<(Cluster Cluster, Task<StoreMove?> Ended)> CheckAndOpenAsync(
        IStore store, IStore stores, ClusterOptions options, bool isUnchecked, CancellationToken cancellationToken)
    {
        // The check takes no longer than opening, so both run at once. Opening begins, since it needs more round trips.
        using var givingUp = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var regions = options is { Rack: { } rack, IsReadOnly: false }
            ? RegionWatch.Begin(store, rack, options.NodeLease, options, givingUp.Token)
            : null;
        var opening = Cluster.OpenAsync(stores, options with { Regions = regions }, givingUp.Token);
        var verifying = store.Limits.NeedsVerification && !options.IsReadOnly && isUnchecked
            ? StoreVerifier.CheckAsync(store, options.Patience, givingUp.Token)
            : Task.CompletedTask;
        try
        {
            // The first failure ends the start: the other task may go on for minutes if the store is unwell.
            await await Task.WhenAny(opening, verifying);
            await verifying;
            var cluster = await opening;
            await (regions?.AwaitStartAsync(cancellationToken) ?? Task.CompletedTask);
            return (cluster, EndAsync(cluster.Ended, store.Lost));
        }
        catch (Exception failure)
        {
            // Credentials that may only read fail the check, and are enough if the store proves to be a standby.
            var isDenied = failure.InnerException is StoreUnavailableException { IsDenial: true };
            await opening.WaitAsync(isDenied ? RolePatience : default, options.TimeProvider, cancellationToken)
                .Settled();
            await givingUp.CancelAsync();
            await StopOpenedAsync(opening, options.TimeProvider);
            await (opening.Exception?.InnerException is ClusterMovedException ? opening : Task.CompletedTask);
            throw;
        }
    }

    /// <summary>Ends with the cluster, or faults if the store is lost.</summary>
    private static async Task<StoreMove?> EndAsync(Task<StoreMove?> cluster, Task? lost)
    {
        await await Task.WhenAny(cluster, lost ?? cluster);
        return await cluster;
    }

    private static async Task StopOpenedAsync(Task<Cluster> opening, TimeProvider clock)
    {
        try
        {
            // The cluster may still be registering its node at a store that takes no writes. Closing the store ends
            // that.
            await (await opening.WaitAsync(BrokerCore.StopGrace, clock)).DisposeAsync();
        }
        catch (Exception failure) when (failure is StoreException or TimeoutException or OperationCanceledException)
        {
            // The caller reports the failure that came first.
        }
    }
}
