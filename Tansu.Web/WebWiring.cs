using Tansu.Broker.Core;
using Tansu.Broker.Handlers;
using Tansu.Broker.Network;
using Tansu.Broker.Operations;
using Tansu.Broker.Requests;
using Tansu.Broker.Runtime;
using Tansu.CommandLine;
using Tansu.Lake.Storage;
using Tansu.Web.Charts;
using Tansu.Web.Http;
using Tansu.Web.Producing;
using Tansu.Web.SchemaApi;
using Tansu.Web.Surveys;
using Tansu.Web.Tables;
using Tansu.Web.WebConsole;

namespace Tansu.Web;

/// <summary>Connects the HTTP sites and the surveys to a broker's services.</summary>
internal static class WebWiring
{
    private const int MiB = 1024 * 1024;

    /// <summary>Creates the surveyor, and the sampler of its counters. The caller starts both.</summary>
    public static (Surveyor Surveyor, Sampler Sampler) SurveysOf(
        BrokerCore broker, KafkaListeners listeners, BrokerMetrics metrics, Func<DateTime?> certificateExpiry)
    {
        var (cluster, settings, clock) = (broker.Cluster, broker.Settings, broker.TimeProvider);
        KnownProblems.AddTo(broker.Problems, cluster, settings, listeners.All, certificateExpiry, clock);
        var problems = new ProblemWatch(cluster, broker.Problems, broker.Log);
        var traffic = new TrafficCosts(cluster, settings, broker.Usage, broker.Bucket, broker.StoreMeasures, clock);
        var storage = new StorageCosts(
            cluster, broker.Topics, broker.Bucket?.Description ?? broker.StoreDescription, clock);
        var support = new SupportFacts(cluster, settings, broker.StoreDescription, metrics);
        var local = new LocalReports(
            broker.Problems, broker.Advice, broker.Usage, cluster.StateBudget, listeners, traffic, support)
        {
            FailedLogins = broker.Logins.Failures,
        };
        var load = new LoadMeter(
            cluster,
            settings.Get(BrokerFlags.Rack),
            () => new(clock.GetTimestamp(), broker.Produced.Bytes, broker.Fetched.Bytes, metrics.RequestCount),
            clock);
        return (new Surveyor(cluster, local, load, storage, clock), new Sampler(load, problems, traffic, broker.Lags));
    }

    /// <summary>Begins to record the counters for the charts, which the console of any broker may show.</summary>
    public static ClusterCharts ChartsOf(BrokerCore broker, ApiTable apis) => new(
        new History(broker.Cluster, broker.Produced, broker.Fetched, broker.StoreMeasures, broker.TimeProvider, apis),
        broker.Cluster.Peers);

    /// <summary>Creates the console.</summary>
    public static ConsoleSite ConsoleOf(
        BrokerCore broker,
        ApiTable apis,
        RequestBudget budget,
        BrokerMetrics metrics,
        ISurveyor surveyor,
        ClusterCharts charts,
        long heapBytes)
    {
        var (cluster, settings, clock) = (broker.Cluster, broker.Settings, broker.TimeProvider);
        var token = ConsoleToken.Of(settings.Options, broker.Log, clock);
        var logouts = new ConsoleLogouts(cluster.LogStoreBlobs, cluster.Peers, cluster.IsReadOnly, broker.ExpiryClock);
        logouts.Start();
        var access = new ConsoleAccess(
            cluster, settings, broker.Authorizer, broker.Logins, token, logouts, broker.Log, broker.ExpiryClock);
        access.WarnIfTokenIsUseless();

        var maxBytes = (int)Math.Clamp(heapBytes / 128, MiB, 16 * MiB);
        var dispatcher = new RequestDispatcher(apis, broker.Log)
        {
            Quotas = broker.Quotas,
            Usage = broker.Usage,
            CountsErrors = false,
            DefersFetches = false,
        };
        var clusterAccess = AccessWiring.ClusterOf(broker);
        var operations = AccessWiring.OperationsOf(broker, surveyor);
        var delays = new GroupDelays(cluster, broker.Topics, broker.Lags, broker.Authorizer, clock);
        return new ConsoleSite(
            access,
            new Overview(cluster, metrics, charts, surveyor, delays, clock),
            new ClusterCalls(
                cluster,
                broker.Topics,
                settings,
                broker.Authorizer,
                broker.Auditor,
                RegistryApiOf(broker),
                delays,
                clock),
            user => new(cluster, clusterAccess, operations, broker.Quotas, dispatcher, budget, user, maxBytes),
            broker.HttpMemory,
            maxBytes,
            clock);
    }

    /// <summary>Creates the schema registry's site, which outlasts a reload of the broker.</summary>
    public static RegistrySite RegistryOf(Func<BrokerCore?> brokerOf, BrokerOptions options, bool isLoopback)
    {
        return new RegistrySite(BackendOf, options, isLoopback);

        RegistryBackend? BackendOf() => brokerOf() is { } broker
            ? new(
                RegistryApiOf(broker),
                broker.Logins,
                broker.Settings.Acls,
                broker.HttpMemory,
                UsageOf(broker, "schema-registry"))
            : null;
    }

    /// <summary>Creates the way from the HTTP listener to the Produce handler.</summary>
    public static HttpProducer ProducerOf(BrokerCore broker, ApiTable apis, RequestBudget budget) => new(
        broker.Cluster,
        broker.Settings,
        broker.Topics,
        broker.Authorizer,
        broker.Quotas,
        BrokerWiring.DispatcherOf(broker, apis),
        budget)
    {
        Logins = broker.Logins,
        Clock = broker.TimeProvider,
    };

    /// <summary>Creates the schema registry's API, which has no state of its own.</summary>
    public static RegistryApi RegistryApiOf(BrokerCore broker) =>
        new(broker.Cluster, broker.Authorizer, broker.Auditor, broker.Refusals, broker.TimeProvider);

    /// <summary>Creates the Iceberg REST catalog.</summary>
    public static LakeCatalogSite CatalogOf(BrokerCore broker, LakeConnection lake)
    {
        var login = new CatalogLogin(broker.Settings, broker.Logins, broker.ExpiryClock);
        var usage = UsageOf(broker, "iceberg-catalog");
        return new(broker.Cluster, lake, login, broker.Authorizer, broker.HttpMemory, usage, broker.TimeProvider);
    }

    private static HttpUsage UsageOf(BrokerCore broker, string clientId) =>
        new(clientId, broker.Quotas, broker.Usage, broker.TimeProvider);
}
