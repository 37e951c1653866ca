using Serilog;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Handlers;
using Tansu.Broker.Login;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Lake.Storage;

namespace Tansu.Broker.Runtime;

/// <summary>All that differs between brokers in the binary, in <c>Tansu.Testing</c> and in the simulation.</summary>
internal sealed record BrokerPorts(
    BrokerSettings Settings, MemoryPlan Memory, KafkaListeners Listeners, ILogger Log, TimeProvider Clock)
{
    public StoreOpener OpenStore { get; init; } = StoreUrl.OpenAsync;

    public Func<BrokerOptions, StoreOptions, LakeConnection?> OpenLake { get; init; } = LakeWiring.Open;

    /// <summary>Opens the port for inter-broker connections; null for none.</summary>
    public Func<IStore, ILinkNetwork?>? OpenLinks { get; init; }

    public Downloader? Download { get; init; }

    /// <summary>Changes the limits that no flag sets.</summary>
    public Func<ClusterOptions, ClusterOptions> Tune { get; init; } = static options => options;

    /// <summary>False if the owner moves the clock, and runs the work that becomes due itself.</summary>
    public bool FollowsCalendar { get; init; } = true;

    public BrokerObserver Observer { get; init; } = new();
}

/// <summary>Takes part in each opening of the cluster. The members are in the order of their calls.</summary>
internal class BrokerObserver
{
    /// <summary>Runs the reading of the state. Its argument is <see cref="ClusterOptions.OnSnapshot"/>.</summary>
    public virtual Task<OpenCluster> OpenAsync(Func<Action<long>?, Task<OpenCluster>> open) => open(null);

    /// <summary>Makes changes before clients are served, and creates the handlers.</summary>
    public virtual Task<ApiTable> PrepareAsync(BrokerCore broker) => Task.FromResult(HandlerList.Create(broker));

    public virtual void OnServing(BrokerCore broker, ApiTable apis)
    {
    }

    /// <summary>Called before an open cluster is closed, for a shutdown or to be reopened.</summary>
    public virtual void OnLeaving(bool isStopping)
    {
    }
}
