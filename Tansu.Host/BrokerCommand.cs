using System.Diagnostics;
using Serilog.Core;
using Tansu.Adapters.Stores;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Runtime;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Codec.Platform;
using Tansu.CommandLine;
using Tansu.Host.Health;
using Tansu.Host.Http;
using Tansu.Host.KafkaConfig;
using Tansu.Host.Memory;
using Tansu.Host.Network;
using Tansu.Host.Startup;
using Tansu.Log;
using Tansu.Tool.Applying;
using Tansu.Tool.Connecting;
using Tansu.Web;
using Tansu.Web.Http;

namespace Tansu.Host;

/// <summary>The command `tansu broker`: gives a <see cref="BrokerRuntime"/> real sockets, clocks and signals.</summary>
public static class BrokerCommand
{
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
        catch (Exception error) when (error is ListenException or StoreException or ClusterFileException)
        {
            var remedy = error is StoreException { InnerException: UnauthorizedAccessException }
                ? kafka.AccessRemedy
                : "";
            log.Event("broker.failed").Fatal("{Reason:l}", error.Message + remedy);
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
        var tasks = new StartupTasks(StartupTasks.ReadFile(options), kafka);
        var limitBytes = MemoryLimit.OfProcess(options.Get(BrokerFlags.MemoryLimit));
        var heapBytes = MemoryLimit.Apply(
            options.Get(BrokerFlags.MemoryLimit) ?? 0,
            options.Get(BrokerFlags.CompactionMemory) ?? -1,
            hasStore: StoreKinds.Of(options.Get(BrokerFlags.StorageEngine)) == StoreKind.Memory);
        using var outOfMemory = new OutOfMemoryExit(heapBytes);
        var memory = MemoryPlan.For(options, heapBytes, Environment.ProcessorCount);
        var hosts = options.Listeners
            .Where(listener => listener.Encrypts || options.EncryptsHttp)
            .Select(static listener => listener.Told.Host);
        using var tls = ServerTls.From(options.Tls, hosts, log, TimeProvider.System, kafka.KeystorePasswords);
        using var disruptions = new Disruptions(TimeProvider.System);
        var network = BrokerWiring.Limit(new NetworkOptions { Tls = tls, Disruptions = disruptions }, options, memory);

        // Bind the addresses first, so that a second broker started by mistake fails before it touches the store.
        var listeners = new SocketListeners(network, log);
        await using var listenersScope = listeners.ConfigureAwait(false);
        listeners.Bind(options.Listeners);
        if (!options.Has(BrokerFlags.ListenerUrl) && options.Listeners[0].Address.Host != Endpoint.AllAddresses)
        {
            log.Information(
                "Only this machine can connect. For others, set --advertised-listener-url tcp://HOST:9092. "
                + "In a container, set LISTEN_ON_ALL_ADDRESSES=true");
        }

        var began = TimeProvider.System.GetUtcNow() - Stopwatch.GetElapsedTime(startedAt);
        var metrics = new BrokerMetrics(version, began, listeners.All) { MemoryLimitBytes = limitBytes };
        using var health = HealthCheck.TryServe(metrics.ProblemAsync);
        await using var metricsListener = StartMetrics(options, tls, metrics, disruptions, heapBytes, log);
        await using var registryPort = StartRegistry(options, tls, metrics, disruptions, heapBytes, log);
        await using var posts = ProduceListener.TryStart(options, tls, memory, disruptions, log);

        Listener[] bound = [.. listeners.All.Select(static listener => listener.Listener)];
        using var forTools = kafka.IsImage ? LocalListeners.TryServe(bound, kafka.ListenersOnLocalhost) : null;
        var settings = BrokerSettings.From(options, memory, bound);
        var older = new OlderBrokers(bound[0].Protocol is ListenerProtocol.Tls or ListenerProtocol.SaslTls);
        var ports = new BrokerPorts(settings, memory, listeners, log, TimeProvider.System)
        {
            OpenLinks = store => LinkPort.Open(options, bound[0].Address, store, log),
            Tune = cluster => cluster with { IsTooOldAsync = older.IsTooOldAsync },
            Download = KeyDownload.GetAsync,
            Observer = new HostObserver(
                tasks, listeners, tls, metrics, metricsListener, posts?.Site, outOfMemory, heapBytes, startedAt),
        };
        log.Debug("The heap may grow to {HeapBytes} bytes: {Memory}", heapBytes, memory);
        if (!await new BrokerRuntime(ports).RunAsync(signalled).ConfigureAwait(false))
        {
            await log.DisposeAsync().ConfigureAwait(false);
            Environment.Exit(0);
        }
    }

    // Another broker on this machine may have the default port. The broker then runs without metrics.
    private static MetricsListener? StartMetrics(
        BrokerOptions options,
        ServerTls? tls,
        BrokerMetrics metrics,
        Disruptions disruptions,
        long heapBytes,
        Logger log)
    {
        if (options.MetricsAddress is not { } address)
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
                disruptions,
                HttpSlots.LimitFor(heapBytes));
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
        BrokerOptions options,
        ServerTls? tls,
        BrokerMetrics metrics,
        Disruptions disruptions,
        long heapBytes,
        Logger log)
    {
        if (options.Get(BrokerFlags.SchemaRegistryListenerUrl) is not { } address)
        {
            return null;
        }

        var perAddress = options.Get(BrokerFlags.MaxConnectionsPerIp);
        var port = new HttpPort(address, "--schema-registry-listener-url", tls, perAddress, log, TimeProvider.System)
        {
            Disruptions = disruptions,
            Limits = new(HttpSlots.LimitFor(heapBytes)),
        };
        var site = WebWiring.RegistryOf(() => metrics.Broker, options, port.IsLoopback);
        port.Start(_ => site);
        log.Information("Schema registry on {RegistryListener}, at {RegistryUrl:l}", port.Address.Url, port.Address.Browsed);
        return port;
    }

    // The first signal stops in order; a second one ends the process.
    private static bool OnSignal(CancellationTokenSource signalled)
    {
        var isFirst = !signalled.IsCancellationRequested;
        signalled.Cancel();
        return isFirst;
    }
}
