using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Runtime;
using Tansu.Broker.Settings;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Host.Http;
using Tansu.Host.Network;
using Tansu.Tool.Connecting;

namespace Tansu.Testing.Hosting;

/// <summary>A broker with its listeners, from a start to the next stop.</summary>
internal sealed class RunningBroker(BrokerSetup setup, Endpoint relay, SocketListeners listeners)
    : BrokerObserver, IAsyncDisposable
{
    /// <summary>The heap from which the broker's limits follow. The broker reserves none of it.</summary>
    private const long HeapBytes = 1024 * 1024 * 1024;

    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _serving = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Task _running = Task.CompletedTask;
    private BrokerRuntime? _runtime;

    /// <summary>The port to which the relay leads clients.</summary>
    public int Port => listeners.All[0].Endpoint.Port;

    /// <summary>The broker, for the schema registry.</summary>
    public BrokerCore Broker { get; private set; } = null!;

    /// <summary>The store's contents.</summary>
    public Cluster Cluster => Broker.Cluster;

    /// <summary>A client that goes around the relay and its faults, and needs no login.</summary>
    public KafkaClient Client { get; } =
        new(new ClientOptions { BootstrapServers = [listeners.All[1].Endpoint.ToAddress()] });

    /// <summary>Starts a broker that tells the test's clients the relay's address.</summary>
    public static async Task<RunningBroker> StartAsync(BrokerSetup setup, Endpoint relay)
    {
        // The store shares the process with the tests, and with their other brokers.
        var (options, storeBytes) = (setup.Options, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 4);
        var memory = MemoryPlan.For(options, HeapBytes) with { MemoryStoreBytes = storeBytes };

        // Receiver threads would cost each broker a thread for each processor.
        var network = BrokerWiring.Limit(new NetworkOptions { HasReceiverThreads = false }, options, memory);
        var listeners = new SocketListeners(network, setup.Log);
        listeners.Bind(options.Listeners);
        var (clients, control) = (listeners.All[0].Listener, listeners.All[1].Listener);
        var settings = BrokerSettings.From(options, memory, [Advertise(clients, relay), Advertise(control, control.Address)]);
        var broker = new RunningBroker(setup, relay, listeners);
        broker._runtime = new(new(settings, memory, listeners, setup.Log, setup.Clock)
        {
            OpenStore = setup.OpenStoreAsync,
            Download = KeyDownload.GetAsync,
            FollowsCalendar = false,
            Observer = broker,
        });
        broker._running = broker._runtime.RunAsync(broker._stop.Token);
        if (await Task.WhenAny(broker._serving.Task, broker._running) == broker._running)
        {
            await broker.DisposeAsync();
            await broker._running;
        }

        return broker;
    }

    public override async Task<ApiTable> PrepareAsync(BrokerCore broker)
    {
        await setup.Tasks.RunOnceAsync(broker);
        return RefusingProduceHandler.Into(await base.PrepareAsync(broker), setup.Faults);
    }

    public override void OnServing(BrokerCore broker, ApiTable apis)
    {
        Broker = broker;
        setup.Log.Information("Tansu {Version} listens on {Address}, store {Store}", ProgramVersion.Text, relay.Text, broker.StoreDescription);
        _serving.TrySetResult();
    }

    /// <summary>Stops the listeners and the broker, and closes the store.</summary>
    public async ValueTask DisposeAsync()
    {
        await Client.DisposeAsync();
        await _stop.CancelAsync();
        await _running.Settled();
        await listeners.DisposeAsync();
        await _runtime!.DisposeAsync();
        _stop.Dispose();
    }

    private static Listener Advertise(Listener listener, Endpoint address) =>
        new(listener.Name, listener.Protocol, listener.Address, address, listener.Proxies);
}
