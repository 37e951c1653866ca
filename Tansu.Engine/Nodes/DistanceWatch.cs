using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain.Writers;

namespace Tansu.Engine.Nodes;

/// <summary>
/// Measures and exchanges the round trips by which <see cref="Proximity"/> finds the distant brokers. In one region, it
/// ends after one quick round trip to each peer, and sends no request to the store. Safe to use from any thread.
/// </summary>
/// <param name="peers">The links, which get the ids of the distant brokers.</param>
/// <param name="nodes">The nodes, which get the nearness of each broker.</param>
/// <param name="probeAsync">Writes to the store, since a broker that only forwards has no writes of its own.</param>
/// <param name="recentWrite">Returns the recent time of this broker's small writes; zero if unknown.</param>
/// <param name="clock">The clock.</param>
/// <param name="stopping">Ends the measurements.</param>
internal sealed class DistanceWatch(
    Peers peers,
    ClusterNodes nodes,
    Func<Task<bool>> probeAsync,
    Func<TimeSpan> recentWrite,
    TimeProvider clock,
    CancellationToken stopping)
{
    private const string EchoService = "echo";
    private const string ReportService = "distance";
    private const string ProbeService = "distance-probes";

    /// <summary>Up to this many peers are remembered, so that a reconnect under load changes nothing.</summary>
    private const int MaxKnown = 1024;

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan ProbePause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan EchoInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan EchoTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan MinSeriesInterval = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan FirstRepeat = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LongestRepeat = TimeSpan.FromMinutes(10);

    private readonly Lock _lock = new();
    private readonly Dictionary<Guid, PeerDistance> _known = [];
    private readonly HashSet<Guid> _followed = [];
    private (TimeSpan ToStore, TimeSpan UpperToStore, Nearness Nearness, bool IsIdle) _own;
    private (TimeSpan, TimeSpan, Nearness, bool) _reported;
    private IClientConnections? _clients;
    private long _clientCommandAt;

    /// <summary>The start of the last series of probes, and the time of this broker's writes then.</summary>
    private (long At, TimeSpan RecentWrite) _series;

    /// <summary>The start of the last repeated probe, and the pause after it.</summary>
    private (long At, TimeSpan Pause) _repeat;
    private bool _isProbing;
    private bool _isOutdated;

    /// <summary>The shortest probe of the store; zero if this broker has had no peer in another region.</summary>
    public TimeSpan ToStore => _own.ToStore;

    /// <summary>Follows the links. Call this before the first one opens.</summary>
    public void Start(IClientConnections? clients)
    {
        _clients = clients;
        peers.EndIdleness = EndIdleness;
        peers.Serve(EchoService, static (_, request) => Task.FromResult(request));
        peers.Listen(ReportService, OnReport);
        peers.Listen(ProbeService, (_, _) => _ = ProbeAsync());

        // Two brokers may have two links, and a report may be lost with the first.
        peers.Closed += closed => Report(peers.Find(closed.Card.Id));
        peers.Changed += (card, change) =>
        {
            if (change == PeerChange.Linked)
            {
                Report(peers.Find(card.Id));
                _ = FollowAsync(card.Id);
            }

            Judge();
        };
    }

    /// <summary>Reports at once, so that distant brokers know of the client before this broker claims a log.</summary>
    private bool EndIdleness()
    {
        lock (_lock)
        {
            _clientCommandAt = clock.GetTimestamp();
            if (!_own.IsIdle)
            {
                return false;
            }
        }

        Judge();
        return true;
    }

    /// <summary>Measures the round trip to a peer until that proves to be in this region, or disconnects.</summary>
    private async Task FollowAsync(Guid id)
    {
        lock (_lock)
        {
            if (!_followed.Add(id))
            {
                return;
            }
        }

        await Task.Yield();
        while (FindUnsettled(id) is { } peer)
        {
            var begun = clock.GetTimestamp();
            var echo = peers.CallAsync(peer, EchoService, default, EchoTimeout);
            await echo.Settled();
            var took = clock.GetElapsedTime(begun);
            var known = Change(id, before => echo.IsCompletedSuccessfully ? Proximity.sample(took, before) : before);
            var isElsewhere = Proximity.isInOtherRegion(known);
            if (isElsewhere)
            {
                ProbeIfDue(isNewPeer: known.Samples == Proximity.SamplesForDistance);
            }

            // A fixed pause could keep step with a CPU quota, which would then delay every echo.
            var pause = isElsewhere ? EchoInterval : FirstPause * (0.5 + Random.Shared.NextDouble());
            await Task.Delay(pause, clock, stopping).Settled();
        }
    }

    private Peer? FindUnsettled(Guid id)
    {
        lock (_lock)
        {
            var isSettled = stopping.IsCancellationRequested || Proximity.isInRegion(_known.GetValueOrDefault(id));
            if (!isSettled && peers.Find(id) is { } peer)
            {
                return peer;
            }

            _followed.Remove(id);
            return null;
        }
    }

    private void ProbeIfDue(bool isNewPeer)
    {
        lock (_lock)
        {
            var recent = recentWrite();
            _series.RecentWrite = _series.RecentWrite == TimeSpan.Zero ? recent : _series.RecentWrite;
            if (isNewPeer || _own.ToStore == TimeSpan.Zero)
            {
                _ = ProbeAsync();
            }
            else if (clock.GetElapsedTime(_series.At) >= MinSeriesInterval
                && Proximity.hasChanged(_series.RecentWrite, recent))
            {
                ProbeEverywhere();
            }
            else if (!Proximity.mayBeDistant(_own.ToStore, HealthyPeers()))
            {
                _repeat = (clock.GetTimestamp(), FirstRepeat);
            }
            else if (clock.GetElapsedTime(_repeat.At) >= _repeat.Pause)
            {
                var doubled = Math.Clamp(2 * _repeat.Pause.Ticks, FirstRepeat.Ticks, LongestRepeat.Ticks);
                _repeat = (clock.GetTimestamp(), new(doubled));
                if (_own.Nearness == Nearness.Near)
                {
                    // Jitter has caused the difference, or a slow store has widened the nearer broker's spread.
                    ProbeEverywhere();
                }
                else
                {
                    _ = RepeatAsync();
                }
            }
        }
    }

    private void ProbeEverywhere()
    {
        _ = ProbeAsync();
        peers.Linked.ToList().ForEach(static peer => peer.Send(ProbeService, []));
    }

    /// <summary>Sends a distant broker's next probe, since a slow store may have delayed its whole series.</summary>
    private async Task RepeatAsync()
    {
        await Task.Yield();
        if (await TimeProbeAsync() is { } time)
        {
            lock (_lock)
            {
                _own.ToStore = time < _own.ToStore ? time : _own.ToStore;
            }

            Judge();
        }
    }

    private async Task<TimeSpan?> TimeProbeAsync()
    {
        var begun = clock.GetTimestamp();
        return await probeAsync() ? clock.GetElapsedTime(begun) : null;
    }

    /// <summary>Sends a series of probes, unless one is running.</summary>
    private async Task ProbeAsync()
    {
        lock (_lock)
        {
            if (_isProbing)
            {
                return;
            }

            _isProbing = true;
            _series = (clock.GetTimestamp(), recentWrite());
        }

        await Task.Yield();
        List<TimeSpan> times = [];
        for (var index = 0; index < Proximity.SeriesProbes && !stopping.IsCancellationRequested; index++)
        {
            await Task.Delay(ProbePause, clock, stopping).Settled();
            if (await TimeProbeAsync() is { } time)
            {
                times.Add(time);
            }
        }

        var upper = Proximity.upperOf([.. times]);
        lock (_lock)
        {
            _isProbing = false;
            if (upper > TimeSpan.Zero)
            {
                var replaces = _isOutdated || _own.ToStore == TimeSpan.Zero;
                _own.ToStore = replaces ? times.Min() : times.Append(_own.ToStore).Min();
                _own.UpperToStore = replaces || upper < _own.UpperToStore ? upper : _own.UpperToStore;
                _isOutdated = false;
            }
        }

        Judge();
    }

    private void OnReport(Peer peer, ReadOnlyMemory<byte> body)
    {
        var reader = new KafkaReader(body);
        var toStore = new TimeSpan(reader.ReadInt64());
        var nearness = (Nearness)reader.ReadInt8();
        var isIdle = reader.ReadBoolean();

        // Brokers of 0.10.0 report no spread. Their roles stay as they are during an upgrade.
        var upper = reader.Remaining > 0 ? new TimeSpan(reader.ReadInt64()) : toStore;
        Change(peer.Card.Id, before =>
        {
            if (Proximity.hasCaughtUp(_own.ToStore, toStore, before))
            {
                _isOutdated = true;
                _ = ProbeAsync();
            }

            return new(before.Samples, before.ToPeer, toStore, upper, nearness, isIdle);
        });
    }

    private void Report(Peer? peer)
    {
        // Read and send in one step, so that a link's last message has the newest values.
        lock (_lock)
        {
            if (_own != default)
            {
                using var report = new KafkaWriter();
                report.WriteInt64(_own.ToStore.Ticks);
                report.WriteInt8((sbyte)_own.Nearness);
                report.WriteBoolean(_own.IsIdle);
                report.WriteInt64(_own.UpperToStore.Ticks);
                peer?.Send(ReportService, report);
            }
        }
    }

    private PeerDistance Change(Guid id, Func<PeerDistance, PeerDistance> change)
    {
        PeerDistance changed;
        lock (_lock)
        {
            if (_known.Count >= MaxKnown)
            {
                _known.Keys.Where(old => peers.Find(old) is null).ToList().ForEach(old => _known.Remove(old));
            }

            changed = _known[id] = change(_known.GetValueOrDefault(id));
        }

        Judge();
        return changed;
    }

    /// <summary>Decides this broker's nearness, reports a change, and publishes the nearness of all brokers.</summary>
    private void Judge()
    {
        bool hasChanged;
        lock (_lock)
        {
            _own.Nearness = OwnNearness();
            var healthy = peers.Well.Select(peer => (peer.Card, _known.GetValueOrDefault(peer.Card.Id).Nearness))
                .Concat(peers.IsUnwell ? [] : [(peers.Self, _own.Nearness)])
                .ToLookup(static one => one.Nearness == Nearness.Near);
            nodes.Registry.LearnNearness(
                healthy.SelectMany(static alike => alike).Select(static one => (one.Card.NodeId, one.Nearness)));
            nodes.HasNearerBroker = _own.Nearness != Nearness.Near
                && healthy[true].Any(one => one.Card.NodeId == nodes.Self.Id);
            HashSet<Guid> distant = healthy[true].Any() ? [.. healthy[false].Select(static one => one.Card.Id)] : [];
            hasChanged = !distant.SetEquals(peers.Distant);
            peers.Distant = distant;
            peers.AreNearIdle =
                peers.IsDistant && peers.Near.All(peer => _known.GetValueOrDefault(peer.Card.Id).IsIdle);
            _own.IsIdle = distant.Count > 0
                && Proximity.isIdle(_clients is not { HasAny: false }, clock.GetElapsedTime(_clientCommandAt));
            foreach (var peer in _own == _reported ? [] : peers.Linked)
            {
                Report(peer);
            }

            _reported = _own;
        }

        if (hasChanged)
        {
            peers.AnnounceDistance();
        }
    }

    private PeerDistance[] HealthyPeers() => [.. peers.Well.Select(peer => _known.GetValueOrDefault(peer.Card.Id))];

    private Nearness OwnNearness()
    {
        if (!Proximity.isDistant(_own.ToStore, HealthyPeers()))
        {
            return Nearness.Near;
        }

        var linked = peers.Linked.Select(static peer => peer.Card.NodeId).Append(nodes.Self.Id);
        var unlinked = nodes.Live.All.Select(static node => node.Id).Except(linked);
        return unlinked.Any() ? Nearness.Distant : Nearness.DistantForAll;
    }
}
