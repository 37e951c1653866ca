using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Engine.Background;
using Tansu.Engine.Nodes;

namespace Tansu.Engine.Health;

/// <summary>
/// Says whether this broker is unwell, so that it leaves its roles and its clients to the others. See
/// docs/internals/health.md. Safe to use from any thread.
/// </summary>
public sealed class BrokerHealth
{
    private const int MostSteps = 10;

    /// <summary>
    /// Clients are sent away again and again, at pauses that grow by this time. A broker that has no news yet, or a
    /// load balancer, may bring them back.
    /// </summary>
    private static readonly TimeSpan DismissalStep = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(250);

    private readonly Peers _peers;
    private readonly NodeRegistry _registry;
    private readonly IClientConnections? _clients;
    private readonly CommonOptions _options;
    private readonly StoredKeys _probes;
    private readonly StoreWay _reads;
    private readonly StoreComparison _comparison;
    private readonly Isolation _isolation;
    private readonly Job _job;
    private string? _told;
    private int _steps;

    internal BrokerHealth(
        IStore store,
        Peers peers,
        CatalogLog catalog,
        ClusterNodes nodes,
        NodeLease lease,
        TimeSpan leaseTime,
        IClientConnections? clients,
        CommonOptions options)
    {
        (_peers, _registry, _clients, _options) = (peers, nodes.Registry, clients, options);
        var clock = options.TimeProvider;
        _probes = new StoredKeys(store.FirstBlobs, store.FirstBlobs, clock);
        var writes = new StoreWay("writes to the store", _probes, isWrite: true, peers, clock);
        _reads = new StoreWay("reads from the store", _probes, isWrite: false, peers, clock);
        List<StoreWay> ways = [_reads, writes];
        store.Measures?.Watches = (_reads, writes);
        if (store.Data is { } data)
        {
            ways.Add(new StoreWay("requests to the data store", new(data, data, clock), isWrite: false, peers, clock));
            data.Measures.Watches = (ways[^1], ways[^1]);
        }

        peers.OwnWriteTime = () => writes.Recent;
        _job = new Job("health", _ => Task.FromResult(Report())) { FirstPause = Pause.UntilWoken };
        _comparison = new StoreComparison([.. ways], peers, clock);
        _isolation = new Isolation(peers, catalog, nodes, lease, leaseTime, options) { OnChanged = _job.Wake };
    }

    /// <summary>The reason why this broker leaves its work to others, in a few words; null if it does not.</summary>
    public string? Problem =>
        _isolation.HasLostStore ? "cut off from the store and the other brokers"
        : _registry.IsWithdrawn ? "cut off from the other brokers"
        : _peers.IsUnwell && _peers.Well.Any() ? $"{_comparison.Doubted} are failing or slow on this broker, but not "
            + "on others"
        : null;

    /// <summary>Completes when the store has answered a read of this broker itself.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public async Task ReachStoreAsync(TimeSpan timeout)
    {
        using var late = new CancellationTokenSource(timeout, _options.TimeProvider);
        try
        {
            while (!await _reads.ProbeAsync(late.Token).WaitAsync(late.Token))
            {
                await Task.Delay(RetryPause, _options.TimeProvider, late.Token);
            }
        }
        catch (OperationCanceledException)
        {
            throw new TimeoutException("The request to the store timed out.");
        }
    }

    /// <summary>Starts the jobs. Call this before the first link opens.</summary>
    internal void Start(JobRunner runner, LeaseCuts leases)
    {
        runner.Start(Stage.Lease, _comparison.Job, _isolation.Job, _job);
        _comparison.Start(runner.Stopping(Stage.Lease));
        runner.Stopping(Stage.Lease).Register(_probes.Stop);
        leases.OnRenewal = _isolation.OnRenewal;
        _peers.Changed += (_, change) =>
        {
            _isolation.OnLinks(change);
            _job.Wake();
        };
    }

    private Pause Report()
    {
        var problem = Problem;
        if (problem != _told)
        {
            (_told, _steps) = (problem, 0);
            _options.OnNotice?.Invoke(problem is null
                ? "this broker is healthy again and resumes leadership"
                : $"this broker is unhealthy: {problem}. Leadership and clients move to the other brokers until it "
                    + "recovers. Check this machine's network, load and credentials");
        }

        if (problem is null)
        {
            return Pause.UntilWoken;
        }

        _clients?.Dismiss();
        _steps = Math.Min(_steps + 1, MostSteps);
        return Pause.AtMost(DismissalStep * _steps);
    }
}
