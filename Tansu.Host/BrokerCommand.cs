using System.Diagnostics;
using Serilog.Core;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Handlers;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Platform;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Rollbacks;
using Tansu.Engine.Standby;
using Tansu.Host.Http;
using Tansu.Host.KafkaConfig;
using Tansu.Host.Memory;
using Tansu.Host.Network;
using Tansu.Host.Startup;
using Tansu.Log;
using Tansu.Tool.Applying;
using Tansu.Web;
using Tansu.Web.Http;
using Tansu.Web.Tables;

namespace Tansu.Host;

/// <summary>
/// The command `tansu broker`: starts a broker, serves until a signal comes, and stops within
/// <see cref="StopTimeout"/>.
/// </summary>
public static class BrokerCommand
{
    /// <summary>How long replies may take to leave after the signal to stop.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(3);

    /// <summary>The longest time for stopping. Acknowledged records are durable, so a hard end loses nothing.</summary>
    public static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(4.5);

    /// <summary>The longest time for which a stopping broker goes on serving while it tells the others.</summary>
    private static readonly TimeSpan HeadStart = TimeSpan.FromMilliseconds(400);

    /// <summary>Runs a broker until SIGTERM or SIGINT.</summary>
    /// <param name="options">The command line's options.</param>
    /// <param name="kafka">The translation of Kafka's settings.</param>
    /// <param name="version">The version for the start line.</param>
    /// <param name="startedAt">The <see cref="Stopwatch"/> timestamp at which the program began, for the start
    /// line.</param>
    /// <returns>The exit code: 0 after a signal, 1 if the broker could not start or the store refused to go
    /// on.</returns>
    internal static async Task<int> RunAsync(BrokerOptions options, KafkaImport kafka, string version, long startedAt)
    {
        var log = Logging.Create(options.Get(BrokerFlags.LoggingLevel), options.Get(BrokerFlags.LoggingFormat));
        await using var _ = log.ConfigureAwait(false);
        using var signalled = new CancellationTokenSource();
        using var signals = new StopSignals(() => OnSignal(signalled));
        try
        {
            await ServeAsync(options, kafka, version, startedAt, log, signalled.Token).ConfigureAwait(false);
            return 0;
        }
        catch (OperationCanceledException) when (signalled.IsCancellationRequested)
        {
            return 0;
        }
        catch (Exception error) when (error
            is ListenException or StoreRefusedException or StoreUnavailableException or ClusterFileException)
        {
            log.Event("broker.failed").Fatal("{Reason:l}", error.Message);
            return 1;
        }
    }

    private static async Task ServeAsync(
        BrokerOptions options,
        KafkaImport kafka,
        string version,
        long startedAt,
        Logger log,
        CancellationToken signalled)
    {
        kafka.Notes.ForEach(note => log.Information("{KafkaSettings:l}", note));
        kafka.Warnings.ForEach(warning => log.Warning("{KafkaSettings:l}", warning));
        var tasks = new StartupTasks(options, kafka);
        var heapBytes = MemoryLimit.Apply(
            options.Get(BrokerFlags.MemoryLimit) ?? 0, options.Get(BrokerFlags.CompactionMemory) ?? -1);
        using var outOfMemory = new OutOfMemoryExit(heapBytes);
        var memory = MemoryPlan.For(options, heapBytes);
        var hosts = options.Listeners
            .Where(listener => listener.Encrypts || options.EncryptsHttp)
            .Select(static listener => listener.Told.Host);
        using var tls = ServerTls.From(options.Tls, hosts, log, TimeProvider.System, kafka.KeystorePasswords);
        using var disruptions = new Disruptions(TimeProvider.System);
        var network = BrokerWiring.NetworkOf(options, memory) with { Tls = tls, Disruptions = disruptions };

        // Bind the addresses first, so that a second broker started by mistake fails before it touches the store.
        var listeners = new SocketListeners(network, log);
        await using var listenersScope = listeners.ConfigureAwait(false);
        listeners.Bind(options.Listeners);
        var began = TimeProvider.System.GetUtcNow() - Stopwatch.GetElapsedTime(startedAt);
        var metrics = new BrokerMetrics(version, began, listeners.All);
        await using var metricsListener = StartMetrics(options, tls, metrics, disruptions, log);
        await using var registryPort = StartRegistry(options, tls, metrics, disruptions, log);

        Listener[] bound = [.. listeners.All.Select(static listener => listener.Listener)];
        StorePair? switched = null;
        ViewBeforeRollback? beforeRollback = null;
        Guid? formerHolder = null;
        while (await ServeStoreAsync().ConfigureAwait(false))
        {
            // The ports stay bound while the broker opens the cluster again, so clients wait instead of being refused.
        }

        // Returns whether the cluster has moved, or its store has rolled back.
        async Task<bool> ServeStoreAsync()
        {
            var started = await StartAsync(
                    options, heapBytes, memory, bound, switched, beforeRollback, disruptions, listeners, log, signalled)
                .ConfigureAwait(false);
            beforeRollback = null;
            var broker = started.Core;
            _ = formerHolder is { } former ? broker.Cluster.VacateSharesAsync(former) : null;
            formerHolder = broker.Cluster.Shares.HolderId;
            outOfMemory.OnStarted(isDurable: options.Get(BrokerFlags.StorageEngine) is not ("memory://" or "null://"));
            WarnIfOpen(broker, options, log);
            await BrokerWiring.PrepareLoginsAsync(broker).ConfigureAwait(false);
            await tasks.RunOnceAsync(broker).WaitAsync(signalled).ConfigureAwait(false);

            var (surveyor, sampler) = WebWiring.SurveysOf(
                broker, listeners, metrics, () => tls?.Certificates.EndingSoon(DateTimeOffset.UtcNow));
            using var sampling = sampler.Start(broker.TimeProvider);
            surveyor.Start();
            var apis = HandlerList.Create(broker, surveyor);
            listeners.Start(BrokerWiring.DispatcherOf(broker, apis));
            using var charts = WebWiring.ChartsOf(broker, apis);
            charts.Start();
            var console = options.Get(BrokerFlags.WebConsole) && metricsListener is not null
                ? WebWiring.ConsoleOf(broker, apis, listeners.Budget, metrics, surveyor, charts, heapBytes)
                : null;
            metricsListener?.Serve(console, CatalogOf(broker, metricsListener, log));
            metrics.Open(broker, apis);
            log.Event("broker.started").Information(
                "Tansu {Version} listens on {Listener}, advertised as {Advertised}, store {Store}, cluster {ClusterId}, started in {ElapsedMs} ms",
                version,
                string.Join(',', bound.Select(static listener => listener.Format(listener.Address))),
                string.Join(',', bound.Select(static listener => listener.Format(listener.Told))),
                broker.StoreDescription,
                broker.Cluster.ClusterId,
                (long)Stopwatch.GetElapsedTime(startedAt).TotalMilliseconds);

            log.Debug("The heap may grow to {HeapBytes} bytes: {Memory}", heapBytes, memory);

            var (moved, rollback) = await UntilAsync(started, signalled).ConfigureAwait(false);
            if (moved is null && rollback is null)
            {
                log.Event("broker.stopping").Information("Stopping");
                metrics.Stop();
                await StopAsync(listeners, started, log).ConfigureAwait(false);
                return false;
            }

            startedAt = Stopwatch.GetTimestamp();
            metrics.Close();
            metricsListener?.Serve();
            await LeaveAsync(started, moved, rollback).ConfigureAwait(false);
            return true;
        }

        async Task LeaveAsync(Broker broker, StoreMove? moved, StoreRolledBackException? rollback)
        {
            if (moved is not null)
            {
                log.Event("store.moved")
                    .Information("Reopening the cluster because its store {Change:l}", moved.Change);
                var isSwitch = moved.Role == StoreRole.Closed;
                var requests = isSwitch ? listeners.SuspendAsync(HeadStart) : listeners.PauseAsync(HeadStart);
                switched = await broker.LeaveStoreAsync(moved.Role, requests).ConfigureAwait(false);
                if (moved.Replaced is { } standby)
                {
                    await ReaderWatch.AwaitRefillAsync(standby, signalled).ConfigureAwait(false);
                }
            }
            else if (rollback is not null)
            {
                log.Event("store.rollback")
                    .Warning("Reloading the cluster; clients wait or retry meanwhile. {Reason:l}", rollback.Message);
                var requests = listeners.SuspendAsync(HeadStart);
                switched = await broker.LeaveStoreAsync(StoreRole.Open, requests).ConfigureAwait(false);
                beforeRollback = broker.Core.Cluster.Summarize() with { NewTimeline = rollback.Timeline };
            }
        }
    }

    private static LakeCatalogSite? CatalogOf(BrokerCore broker, MetricsListener? port, Logger log)
    {
        if (broker.Cluster.Lake is not { } lake)
        {
            return null;
        }

        var catalog = port is null ? "" : $", and their Iceberg REST catalog at {port.Address.Browsed}{LakeCatalogSite.Root}";
        log.Information("Tables in the lake {Lake:l}{Catalog:l}", lake.Files.Url, catalog);
        return WebWiring.CatalogOf(broker, lake);
    }

    /// <summary>Warns users who have begun to protect a cluster that is still open.</summary>
    private static void WarnIfOpen(BrokerCore broker, BrokerOptions options, Logger log)
    {
        var isProtected = options.Tls.ClientAuth != TlsClientAuth.None
            || options.Get(BrokerFlags.MetricsAuthentication) != MetricsAuth.None;
        if (isProtected && broker.Authorizer is AclAuthorizer { IsOpenToAll: true })
        {
            log.Warning(
                "Every client that can connect has full access: no listener requires authentication, and there are no "
                + "super users and no ACLs. Set SUPER_USERS, for example to User:CN=root");
        }
    }

    private static async Task<Broker> StartAsync(
        BrokerOptions options,
        long heapBytes,
        MemoryPlan memory,
        Listener[] listeners,
        StorePair? switched,
        ViewBeforeRollback? beforeRollback,
        Disruptions disruptions,
        IClientConnections clients,
        Logger log,
        CancellationToken signalled)
    {
        var heap = new StartHeap(heapBytes);
        heap.Begin();
        try
        {
            // Do not wait for a cancelled start to end: it leaves nothing to clean up.
            var starting = Broker.StartAsync(
                options, memory, listeners, log, TimeProvider.System, heap.Expect, signalled,
                switched: switched, beforeRollback: beforeRollback, disruptions: disruptions, clients: clients);
            return await starting.WaitAsync(signalled).ConfigureAwait(false);
        }
        finally
        {
            heap.End();
        }
    }

    // Another broker on this machine may have the default port. The broker then runs without metrics.
    private static MetricsListener? StartMetrics(
        BrokerOptions options, ServerTls? tls, BrokerMetrics metrics, Disruptions disruptions, Logger log)
    {
        if (options.Get(BrokerFlags.MetricsListenerUrl) is not { } address)
        {
            return null;
        }

        try
        {
            var listener = new MetricsListener(
                address,
                tls,
                options.Get(BrokerFlags.MaxConnectionsPerIp),
                options.Get(BrokerFlags.MetricsAuthentication),
                metrics,
                log,
                TimeProvider.System,
                disruptions);
            var console = options.Get(BrokerFlags.WebConsole) ? $" and the console at {listener.Address.Browsed}/" : "";
            log.Information("Metrics and health on {MetricsListener}{Console:l}", listener.Address.Url, console);
            return listener;
        }
        catch (ListenException refusal) when (!options.Has(BrokerFlags.MetricsListenerUrl))
        {
            log.Warning("The metrics and health endpoints are disabled: {Reason:l}", refusal.Message);
            return null;
        }
    }

    private static HttpPort? StartRegistry(
        BrokerOptions options, ServerTls? tls, BrokerMetrics metrics, Disruptions disruptions, Logger log)
    {
        if (options.Get(BrokerFlags.SchemaRegistryListenerUrl) is not { } address)
        {
            return null;
        }

        var perAddress = options.Get(BrokerFlags.MaxConnectionsPerIp);
        var port = new HttpPort(address, "--schema-registry-listener-url", tls, perAddress, log, TimeProvider.System)
        {
            Disruptions = disruptions,
        };
        var site = WebWiring.RegistryOf(() => metrics.Broker, options, port.IsLoopback);
        port.Start(_ => site);
        log.Information("Schema registry on {RegistryListener}, at {RegistryUrl:l}", port.Address.Url, port.Address.Browsed);
        return port;
    }

    private static async Task StopAsync(KafkaListeners listeners, Broker broker, Logger log)
    {
        var stopping = StopInOrderAsync(listeners, broker);
        try
        {
            await stopping.WaitAsync(StopTimeout).ConfigureAwait(false);
            log.Event("broker.stopped").Information("Stopped");
        }
        catch (TimeoutException)
        {
            log.Warning("Stopped without a graceful shutdown: timed out waiting for the store");
            await log.DisposeAsync().ConfigureAwait(false);
            Environment.Exit(0);
        }
    }

    private static async Task StopInOrderAsync(KafkaListeners listeners, Broker broker)
    {
        // Leave the cluster first. A client that loses its connection asks another broker at once, and waits for a
        // second if it is sent here again.
        var leaving = broker.Core.Cluster.LeaveAsync(Grace);
        await leaving.WaitAsync(broker.Core.Cluster.Nodes.All.Count > 1 ? HeadStart : TimeSpan.Zero).Settled();
        await Task.WhenAll(leaving, listeners.StopAsync(Grace)).ConfigureAwait(false);
        await broker.DisposeAsync().ConfigureAwait(false);
    }

    // Ends with an exception if a log can no longer be used, which ends the broker. Returns a move or a rollback.
    private static async Task<(StoreMove?, StoreRolledBackException?)> UntilAsync(
        Broker broker, CancellationToken signalled)
    {
        var stop = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var registration = signalled.UnsafeRegister(_ => stop.TrySetResult(), null);
        try
        {
            var first = await Task.WhenAny(stop.Task, broker.Completion).ConfigureAwait(false);
            await first.ConfigureAwait(false);
            return (first == stop.Task ? null : await broker.Core.Cluster.Ended.ConfigureAwait(false), null);
        }
        catch (StoreRolledBackException rollback)
        {
            return (null, rollback);
        }
    }

    // The first signal stops in order; a second one ends the process.
    private static bool OnSignal(CancellationTokenSource signalled)
    {
        var isFirst = !signalled.IsCancellationRequested;
        signalled.Cancel();
        return isFirst;
    }
}
