using Tansu.Broker.Core;
using Tansu.Broker.Handlers;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Settings;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Host;
using Tansu.Host.Network;
using Tansu.Tool.Connecting;

namespace Tansu.Testing.Hosting;

/// <summary>A broker with its listeners, from a start to the next stop.</summary>
internal sealed class RunningBroker(Host.Broker broker, KafkaListeners listeners) : IAsyncDisposable
{
    /// <summary>The heap from which the broker's limits follow. The broker reserves none of it.</summary>
    private const long HeapBytes = 1024 * 1024 * 1024;

    /// <summary>The port to which the relay leads clients.</summary>
    public int Port => listeners.All[0].Endpoint.Port;

    /// <summary>The broker, for the schema registry.</summary>
    public BrokerCore Broker => broker.Core;

    /// <summary>The store's contents.</summary>
    public Cluster Cluster => broker.Core.Cluster;

    /// <summary>A client that goes around the relay and its faults, and needs no login.</summary>
    public KafkaClient Client { get; } =
        new(new ClientOptions { BootstrapServers = [listeners.All[1].Endpoint.ToAddress()] });

    /// <summary>Starts a broker that tells the test's clients the relay's address.</summary>
    public static async Task<RunningBroker> StartAsync(BrokerSetup setup, Endpoint relay)
    {
        var options = setup.Options;

        // The store shares the process with the tests, and with their other brokers.
        var storeBytes = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 4;
        var memory = MemoryPlan.For(options, HeapBytes) with { MemoryStoreBytes = storeBytes };

        // Receiver threads would cost each broker a thread for each processor.
        var listeners = new SocketListeners(BrokerWiring.NetworkOf(options, memory) with { HasReceiverThreads = false }, setup.Log);
        Host.Broker? broker = null;
        try
        {
            listeners.Bind(options.Listeners);
            var (clients, control) = (listeners.All[0].Listener, listeners.All[1].Listener);
            Listener[] told = [Advertise(clients, relay), Advertise(control, control.Address)];
            broker = await Host.Broker.StartAsync(
                options, memory, told, setup.Log, setup.Clock, null, CancellationToken.None, setup.OpenStoreAsync);
            await BrokerWiring.PrepareLoginsAsync(broker.Core);
            await setup.Tasks.RunOnceAsync(broker.Core);
            var apis = RefusingProduceHandler.Into(HandlerList.Create(broker.Core), setup.Faults);
            listeners.Start(BrokerWiring.DispatcherOf(broker.Core, apis));
            setup.Log.Information("Tansu {Version} listens on {Address}, store {Store}", ProgramVersion.Text, relay.Text, broker.Core.StoreDescription);
            return new RunningBroker(broker, listeners);
        }
        catch
        {
            await listeners.DisposeAsync();
            if (broker is not null)
            {
                await broker.DisposeAsync();
            }

            throw;
        }
    }

    /// <summary>Stops the listeners and the broker, and closes the store.</summary>
    public async ValueTask DisposeAsync()
    {
        await Client.DisposeAsync();
        await listeners.StopAsync(BrokerCommand.Grace);
        await listeners.DisposeAsync();
        await broker.DisposeAsync();
    }

    private static Listener Advertise(Listener listener, Endpoint address) =>
        new(listener.Name, listener.Protocol, listener.Address, address, listener.Proxies);
}
