using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Engine.Background;
using Tansu.Engine.Nodes;

namespace Tansu.Engine.Health;

/// <summary>
/// Withdraws this broker's node while it is cut off from brokers that are still linked with each other. Its appends
/// would race with theirs, and slow all clients down.
/// </summary>
/// <remarks>
/// The catalog has the proof: an entry in which a former peer renews the lease of another node than its own. If all
/// links are cut, there is no such entry, and all brokers go on. A broker that has also lost its store can read no
/// proof, and needs none: it cannot serve any client.
/// </remarks>
internal sealed class Isolation(
    Peers peers, CatalogLog catalog, ClusterNodes nodes, NodeLease lease, TimeSpan leaseTime, CommonOptions options)
{
    /// <summary>The time for new links, which a broker needs after it was suspended.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(1);

    /// <summary>The catalog is read often for this long after the last link is lost.</summary>
    private static readonly TimeSpan Alert = TimeSpan.FromSeconds(4);

    /// <summary>The store counts as lost when a read of the catalog takes longer than this.</summary>
    private static readonly TimeSpan StorePatience = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private readonly TimeProvider _clock = options.TimeProvider;
    private long? _aloneSince;
    private long? _provenAt;
    private volatile bool _hasLostStore;

    /// <summary>The value of <see cref="_aloneSince"/> after which the catalog has been read.</summary>
    private long? _readAfter;

    /// <summary>Is called when the node has withdrawn, has lost its store, or is back.</summary>
    public required Action OnChanged { get; init; }

    /// <summary>Whether the broker has lost all its links, and cannot read the store either.</summary>
    public bool HasLostStore => _hasLostStore && peers.Linked.Count == 0;

    public Job Job => field ??= new("isolation", RunAsync) { FirstPause = Pause.UntilWoken };

    /// <summary>Notes a change of the links.</summary>
    public void OnLinks(PeerChange change)
    {
        lock (_lock)
        {
            if (peers.Linked.Count > 0)
            {
                (_aloneSince, _provenAt) = (null, null);
            }
            else if (change == PeerChange.Silent)
            {
                _aloneSince = _clock.GetTimestamp();
            }
        }

        Job.Wake();
    }

    /// <summary>Notes that the catalog's newest entry renews a node's lease.</summary>
    public void OnRenewal(int nodeId)
    {
        if (peers.Linked.Count == 0 && nodeId != nodes.Self.Id
            && peers.FindLost(catalog.Replica.WriterId) is { } writer && writer.NodeId != nodeId)
        {
            lock (_lock)
            {
                // The first read may bring a renewal that was forwarded just before all links were cut.
                _provenAt = _readAfter == _aloneSince ? _clock.GetTimestamp() : null;
            }

            Job.Wake();
        }
    }

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        TimeSpan? alone, proven;
        long? aloneSince;
        lock (_lock)
        {
            (aloneSince, alone, proven) = (_aloneSince, Since(_aloneSince), Since(_provenAt));
        }

        nodes.Learn();
        var isCutOff = alone >= Grace && proven < leaseTime && nodes.Registry.HasLiveOthers;
        if (isCutOff != nodes.Registry.IsWithdrawn)
        {
            nodes.Registry.IsWithdrawn = isCutOff;
            OnChanged();

            // After a failure the lease ends by itself, or the next look at the catalog renews it.
            _ = (isCutOff ? lease.CutAsync(nodes.Self.Id) : lease.RenewAsync()).Settled();
        }

        // The lease job reads the catalog regularly, so a store that works gets no further request after the alert.
        var isOverdue = _hasLostStore || catalog.Replica.Age > nodes.Registry.LookInterval + Grace;
        if ((!isCutOff && alone < Alert) || (alone is not null && isOverdue))
        {
            var begunAt = _clock.GetTimestamp();
            var reading = catalog.CatchUpAsync(StorePatience);
            await reading.WaitAsync(stopping).Settled();

            // A read that fails at once has met a switchover or a rollback, which must not disconnect the clients.
            NoteStore(isLost: reading.IsFaulted && Since(begunAt) > StorePatience / 2);
            lock (_lock)
            {
                _readAfter = aloneSince;
            }

            return Pause.AtMost(LookEvery);
        }

        NoteStore(isLost: false);
        return isCutOff || (alone is not null && nodes.Registry.HasLiveOthers) ? Pause.AtMost(Grace) : Pause.UntilWoken;
    }

    private void NoteStore(bool isLost)
    {
        if (_hasLostStore != isLost)
        {
            _hasLostStore = isLost;
            OnChanged();
        }
    }

    private TimeSpan? Since(long? timestamp) => timestamp is { } at ? _clock.GetElapsedTime(at) : null;
}
