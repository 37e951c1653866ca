using Microsoft.FSharp.Collections;
using Tansu.Domain;
using Tansu.Domain.Writers;

namespace Tansu.Engine.Nodes;

/// <summary>Keeps a <see cref="NodeWatch"/>, and gives it this broker's clock. Safe to use from any thread.</summary>
public sealed class NodeRegistry(NodeWatch initial, TimeProvider clock)
{
    private readonly Lock _lock = new();
    private volatile NodeWatch _watch = initial;
    private bool _standsAlone;

    /// <summary>Number of shards of the cluster, which grows when an operator adds some.</summary>
    public int ShardCount { get; set; }

    /// <summary>The rack of this broker; null if it has none.</summary>
    public string? Rack { get; init; }

    /// <summary>Whether this broker has given up its lease, because it is cut off from linked brokers.</summary>
    public bool IsWithdrawn { get; set; }

    /// <summary>Whether this broker is shutting down. Its node then has no role while its lease is revoked.</summary>
    public bool IsLeaving { get; set; }

    /// <inheritdoc cref="NodeWatchModule.unconfirmed"/>
    public IEnumerable<int> Unconfirmed => NodeWatchModule.unconfirmed(Now, _watch).Select(static node => node.Id);

    /// <inheritdoc cref="NodeWatchModule.readInterval"/>
    public TimeSpan LookInterval => NodeWatchModule.readInterval(Now, _watch);

    /// <inheritdoc cref="NodeWatchModule.isLeaseShortened"/>
    public bool IsAnswerDue => NodeWatchModule.isLeaseShortened(_watch);

    /// <inheritdoc cref="NodeWatchModule.hasLiveOthers"/>
    public bool HasLiveOthers => NodeWatchModule.hasLiveOthers(Now, _watch);

    /// <inheritdoc cref="NodeWatchModule.registration"/>
    public CatalogCommand Registration => NodeWatchModule.registration(Now, _watch);

    /// <inheritdoc cref="NodeWatchModule.isRegistrationDue"/>
    public bool IsRegistrationDue => NodeWatchModule.isRegistrationDue(Now, _watch);

    private TimeSpan Now => clock.GetElapsedTime(0);

    /// <inheritdoc cref="NodeWatchModule.learn"/>
    public void Learn(FSharpMap<int, Node> nodes, long writtenAtMs = long.MaxValue)
    {
        if (!_standsAlone)
        {
            var wallClockMs = clock.GetUtcNow().ToUnixTimeMilliseconds();
            Change(watch => NodeWatchModule.learn(Now, wallClockMs, writtenAtMs, IsLeaving, nodes, watch));
        }
    }

    /// <inheritdoc cref="NodeWatchModule.learnConnections"/>
    public void LearnLinks(IEnumerable<(int NodeId, string? Rack)> brokers) =>
        Change(watch => NodeWatchModule.learnConnections([.. brokers], watch));

    /// <inheritdoc cref="NodeWatchModule.learnUnconnectedWrite"/>
    public void LearnUnconnectedWrite() => Change(watch => NodeWatchModule.learnUnconnectedWrite(Now, watch));

    /// <inheritdoc cref="NodeWatchModule.learnHealth"/>
    public void LearnHealth(IEnumerable<(int NodeId, bool IsUnwell)> brokers) =>
        Change(watch => NodeWatchModule.learnHealth(Now, [.. brokers], watch));

    /// <inheritdoc cref="NodeWatchModule.learnNearness"/>
    public void LearnNearness(IEnumerable<(int NodeId, Nearness Nearness)> brokers) =>
        Change(watch => NodeWatchModule.learnNearness([.. brokers], watch));

    /// <inheritdoc cref="NodeWatchModule.leftBeside"/>
    public IEnumerable<Node> LeftBeside(int nodeId) => NodeWatchModule.leftBeside(Now, nodeId, _watch);

    /// <summary>Makes this broker the only node for good, because a broker on a standby cannot register.</summary>
    public Node StandAlone(string host, int port)
    {
        var self = new Node(0, host, port, Lease.WithoutEnd);
        Learn(MapModule.Empty<int, Node>().Add(self.Id, self));
        _standsAlone = true;
        return self;
    }

    /// <inheritdoc cref="NodeWatchModule.roles"/>
    public LiveNodes Live()
    {
        var watch = _watch;
        var now = Now;
        var roles = NodeWatchModule.roles(now, IsWithdrawn, IsLeaving, watch);
        return new LiveNodes(roles.Advertised, roles.Candidates, ShardCount, roles.Maintainers)
        {
            Serving = roles.Serving,
            NearMaintainers = roles.NearMaintainers,
            IsSpread = roles.IsSpread,
            JustLeft = NodeWatchModule.justLeft(now, roles.Advertised, watch),
            Racks = NodeWatchModule.racks(Rack, watch),
        };
    }

    private void Change(Func<NodeWatch, NodeWatch> change)
    {
        lock (_lock)
        {
            _watch = change(_watch);
        }
    }
}
