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

    /// <summary>
    /// A broker that reaches neither the store nor a peer cannot know whether all others have failed too. Its ports are
    /// closed and open for this long in turn, so that clients move away but an operator is not locked out.
    /// </summary>
    private static readonly TimeSpan PortTurn = TimeSpan.FromSeconds(20);

    private readonly Peers _peers;
    private readonly NodeRegistry _registry;
    private readonly CatalogLog _catalog;
    private readonly IClientConnections? _clients;
    private readonly CommonOptions _options;
    private readonly StoredKeys _probes;
    private readonly StoredKeys? _dataProbes;
    private readonly StoreWay _reads;
    private readonly StoreComparison _comparison;
    private readonly Isolation _isolation;
    private readonly Job _job;
    private string? _told;
    private int _steps;
    private long _toldAt;
    private volatile bool _hasSharedNode;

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
        _catalog = catalog;
        var clock = options.TimeProvider;
        _probes = new StoredKeys(store.FirstBlobs, clock);
        var writes = new StoreWay("writes to the store", _probes, isWrite: true, peers, clock);
        _reads = new StoreWay("reads from the store", _probes, isWrite: false, peers, clock);
        store.Measures?.Watches = (_reads, writes);
        LargeTransfers large = new("large transfers with the store", _probes, store.Measures, [_reads, writes], clock);
        IComparedRequests?[] ways = [_reads, writes, null, large, null];
        if (store.Data is { } data)
        {
            _dataProbes = new StoredKeys(data, clock);
            var both = new StoreWay("requests to the data store", _dataProbes, isWrite: false, peers, clock);
            data.Measures.Watches = (both, both);
            large = new("large transfers with the data store", _dataProbes, data.Measures, [both], clock);
            (ways[2], ways[4]) = (both, large);
        }

        peers.OwnWriteTime = () => writes.Recent;
        _job = new Job("health", _ => Task.FromResult(Report())) { FirstPause = Pause.UntilWoken };
        _comparison = new StoreComparison(ways, peers, clock);
        _isolation = new Isolation(peers, catalog, nodes, lease, leaseTime, options) { OnChanged = _job.Wake };
    }

    /// <summary>The reason why this broker leaves its work to others, in a few words; null if it does not.</summary>
    public string? Problem =>
        _isolation.HasLostStore ? "cut off from the store and the other brokers"
        : _registry.IsWithdrawn ? "cut off from the other brokers"
        : _peers.IsUnwell && _peers.Well.Any() ? $"{_comparison.Doubted} are failing or slow on this broker, but not "
            + "on others"
        : null;

    /// <summary>The further listeners of all nodes.</summary>
    internal NodeListeners? Listeners { get; init; }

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
        runner.Stopping(Stage.Lease).Register(() => _dataProbes?.Stop());
        leases.OnRenewal = _isolation.OnRenewal;
        _peers.Changed += (peer, change) =>
        {
            if (change == PeerChange.Linked && IsOwnNode(peer))
            {
                _hasSharedNode = true;
            }

            _isolation.OnLinks(change);
            _job.Wake();
        };
    }

    private bool IsOwnNode(PeerCard peer) => peer.NodeId == _peers.Self.NodeId;

    /// <summary>
    /// Whether a load balancer can send a listener's clients to a healthy broker. A listener with its own address stays
    /// open, because its Metadata responses direct clients to the other nodes.
    /// </summary>
    private bool IsServedByOthers(string listener)
    {
        if (_isolation.HasLostStore && (int)(_options.TimeProvider.GetElapsedTime(_toldAt) / PortTurn) % 2 == 1)
        {
            return false;
        }

        var sharesNode = _peers.Linked.Count == 0 ? _hasSharedNode : _peers.Well.Any(peer => IsOwnNode(peer.Card));
        return sharesNode || Listeners?.IsShared(listener, _registry.Live(), _catalog.State) == true;
    }

    private Pause Report()
    {
        var problem = Problem;
        if (problem != _told)
        {
            (_told, _steps) = (problem, 0);
            _toldAt = _options.TimeProvider.GetTimestamp();
            _options.OnNotice?.Invoke(problem is null
                ? "this broker is healthy again and resumes leadership"
                : $"this broker is unhealthy: {problem}. Leadership and clients move to the other brokers until it "
                    + "recovers. Check this machine's network, load and credentials");
        }

        _clients?.ClosePorts(listener => problem is not null && IsServedByOthers(listener));
        if (problem is null)
        {
            return Pause.UntilWoken;
        }

        _clients?.Dismiss();
        _steps = Math.Min(_steps + 1, MostSteps);
        return Pause.AtMost(DismissalStep * _steps);
    }
}
