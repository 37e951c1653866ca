using System.Diagnostics;
using Tansu.Adapters.Memory;
using Tansu.Broker.Core;
using Tansu.Broker.Handlers;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Runtime;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Host.Http;
using Tansu.Host.Memory;
using Tansu.Host.Network;
using Tansu.Host.Startup;
using Tansu.Web;
using Tansu.Web.Charts;
using Tansu.Web.Http;
using Tansu.Web.Producing;
using Tansu.Web.Surveys;
using Tansu.Web.Tables;

namespace Tansu.Host;

/// <summary>Connects each opening of the cluster to the process: its heap, startup settings and HTTP sites.</summary>
/// <remarks><c>startedAt</c> is the <see cref="Stopwatch"/> timestamp at which the program began.</remarks>
internal sealed class HostObserver(
    StartupTasks tasks,
    KafkaListeners listeners,
    ServerTls? tls,
    BrokerMetrics metrics,
    MetricsListener? port,
    ProduceSite? posts,
    OutOfMemoryExit outOfMemory,
    long heapBytes,
    long startedAt) : BrokerObserver
{
    private long _startedAt = startedAt;
    private (Surveyor Surveyor, Sampler Sampler) _surveys;
    private IDisposable[] _running = [];

    public override async Task<OpenCluster> OpenAsync(Func<Action<long>?, Task<OpenCluster>> open)
    {
        var heap = new StartHeap(heapBytes);
        heap.Begin();
        try
        {
            return await open(heap.Expect).ConfigureAwait(false);
        }
        finally
        {
            heap.End();
        }
    }

    public override async Task<ApiTable> PrepareAsync(BrokerCore broker)
    {
        var options = broker.Settings.Options;
        outOfMemory.OnStarted(isDurable: !StoreKinds.Of(options.Get(BrokerFlags.StorageEngine)).IsTransient());
        await tasks.RunOnceAsync(broker).ConfigureAwait(false);
        var isProtected = options.Tls.ClientAuth != TlsClientAuth.None
            || options.Get(BrokerFlags.MetricsAuthentication) != MetricsAuth.None;
        if (isProtected && broker.Authorizer is AclAuthorizer { IsOpenToAll: true })
        {
            broker.Log.Warning(
                "Every client that can connect has full access, because there are no ACLs. {Remedy:l}",
                broker.Settings.Acls.RemedyIfOpen);
        }

        _surveys = WebWiring.SurveysOf(
            broker, listeners, metrics, () => tls?.Certificates.EndingSoon(DateTimeOffset.UtcNow));
        return HandlerList.Create(broker, _surveys.Surveyor);
    }

    public override void OnServing(BrokerCore broker, ApiTable apis)
    {
        var (charts, bound) = (WebWiring.ChartsOf(broker, apis), broker.Settings.Listeners);
        var limitBytes = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        broker.Cluster.Cache.MeasureHeap = () => Heap.Measure(limitBytes);
        _running = [_surveys.Sampler.Start(broker.TimeProvider), charts, Heap.Watch(broker.Cluster.Cache.GiveWay)];
        _surveys.Surveyor.Start();
        charts.Start();
        var console = broker.Settings.Get(BrokerFlags.WebConsole) && port is not null
            ? WebWiring.ConsoleOf(broker, apis, listeners.Budget, metrics, _surveys.Surveyor, charts, heapBytes)
            : null;
        port?.Serve(console, CatalogOf(broker));
        posts?.Open(WebWiring.ProducerOf(broker, apis, listeners.Budget));
        metrics.Open(broker, apis);
        broker.Log.Event("broker.started").Information(
            "Tansu {Version} listens on {Listener}, advertised as {Advertised}, store {Store}, cluster {ClusterId}, started in {ElapsedMs} ms",
            ProgramVersion.Text,
            string.Join(',', bound.Select(static listener => listener.Format(listener.Address))),
            string.Join(',', bound.Select(static listener => listener.Format(listener.Told))),
            broker.StoreDescription,
            broker.Cluster.ClusterId,
            (long)Stopwatch.GetElapsedTime(_startedAt).TotalMilliseconds);

        // Other programs wait for these lines, whatever the log's level and format.
        Array.ForEach(tasks.ReadyLines, Console.Out.WriteLine);
    }

    public override void OnLeaving(bool isStopping)
    {
        Array.ForEach(_running, static one => one.Dispose());
        (_running, _surveys, _startedAt) = ([], default, Stopwatch.GetTimestamp());
        posts?.Close(isStopping);
        if (isStopping)
        {
            metrics.Stop();
            return;
        }

        metrics.Close();
        port?.Serve();
    }

    private LakeCatalogSite? CatalogOf(BrokerCore broker)
    {
        if (broker.Cluster.Lake is not { } lake)
        {
            return null;
        }

        var catalog = port is null ? "" : $", and their Iceberg REST catalog at {port.Address.Browsed}{LakeCatalogSite.Root}";
        broker.Log.Information("Tables in the lake {Lake:l}{Catalog:l}", lake.Files.Url, catalog);
        return WebWiring.CatalogOf(broker, lake);
    }
}
