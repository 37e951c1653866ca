using Serilog;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Core;

/// <summary>A group's time lag in a partition, or <see cref="TimeLag.Unknown"/>.</summary>
internal readonly record struct PartitionLag(Topic Topic, int Partition, long LagMs, bool IsStalled)
{
    /// <summary>The records that were deleted before the group's members read them.</summary>
    public long ExpiredRecords { get; init; }

    /// <summary>Whether the broker cannot tell yet if the group is delayed or stalled here.</summary>
    public bool IsUndecided { get; init; }

    /// <summary>The longest of the known lags; null if that is 0 while others are unknown.</summary>
    public static long? LongestMs(IReadOnlyCollection<PartitionLag> lags) =>
        lags.Any(static one => one.LagMs > 0) ? lags.Max(static one => one.LagMs)
        : lags.Any(static one => one.LagMs == TimeLag.Unknown) ? null
        : 0;
}

/// <summary>
/// Drives <see cref="TimeLag"/>, <see cref="Stall"/> and <see cref="Expiry"/> for the metrics, the command line and the
/// console. It samples the groups from memory. <see cref="LagSearch"/> reads the store, only for lags that have been
/// asked for. Safe for any thread.
/// </summary>
internal sealed class LagWatch
{
    private const int MaxPositions = 40_000;

    /// <summary>A request searches only the partitions with the most lag itself.</summary>
    private const int SearchesPerRequest = 100;

    private const int TicksPerSample = 5;

    private const long ForgetAfterMs = 600_000;

    private readonly Cluster _cluster;
    private readonly ILogger _log;
    private readonly TimeProvider _clock;
    private readonly Lock _lock = new();
    private readonly RankedTable<(string Group, TopicPartition Key), WatchedPosition> _positions = new(MaxPositions);
    private readonly PartitionEnds _ends;
    private readonly LagSearch _search;
    private Dictionary<string, GroupRuns> _runs = [];
    private long _sampledAtMs;
    private int _ticks;

    /// <summary>Creates the watch, which samples nothing before its first tick.</summary>
    public LagWatch(Cluster cluster, ILogger log, TimeProvider clock)
    {
        _cluster = cluster;
        _log = log;
        _clock = clock;
        _ends = new(cluster);
        _search = new(cluster.Work.Lookups, _lock, SightOf, clock);
    }

    /// <summary>Samples the groups and starts searches, if either is due. Call it once per second.</summary>
    public void Tick()
    {
        try
        {
            lock (_lock)
            {
                if (_ticks++ % TicksPerSample == 0)
                {
                    Sample(_clock.NowMs());
                }

                _search.StartQueued(_positions.Values);
            }
        }
#pragma warning disable CA1031 // A timer calls this, and a bug in monitoring must not crash the broker.
        catch (Exception bug)
#pragma warning restore CA1031
        {
            _log.Error(bug, "Sampling consumer lag failed and will be retried");
        }
    }

    /// <summary>Returns the lags of unfinished partitions at once. Later calls get the results of searches.</summary>
    /// <param name="groupId">The group's id.</param>
    /// <param name="group">The group; null if it is archived.</param>
    /// <param name="positions">The positions whose lags are wanted.</param>
    public List<PartitionLag> Measure(string groupId, Group? group, IEnumerable<GroupPosition> positions)
    {
        lock (_lock)
        {
            var nowMs = _clock.NowMs();
            return LagsOf(groupId, group, Observe(groupId, group, positions, nowMs), nowMs);
        }
    }

    /// <summary>Like <see cref="Measure"/>, but first searches for unknown records until a deadline.</summary>
    public async Task<List<PartitionLag>> ReadAsync(
        string groupId, Group group, IEnumerable<GroupPosition> positions, CancellationToken deadline)
    {
        List<WatchedPosition> watched;
        WatchedPosition[] unknown;
        lock (_lock)
        {
            var nowMs = _clock.NowMs();
            watched = Observe(groupId, group, positions, nowMs);
            var canStall = !group.Members.IsEmpty || _runs.ContainsKey(groupId);
            unknown = [.. watched.Where(static one => one.HasRecords)
                .Where(one => TimeLag.needsSearch(canStall, SightOf(one, nowMs), one.Position))
                .OrderByDescending(static one => one.Shard.Partition(one.Key).HighWatermark - one.Position.Next)
                .Take(SearchesPerRequest)];
        }

        await _search.SearchNowAsync(unknown, deadline);
        lock (_lock)
        {
            return LagsOf(groupId, group, watched, _clock.NowMs());
        }
    }

    private void Sample(long nowMs)
    {
        // Members could not commit while the broker was frozen, or while the store was failing.
        var couldCommit = nowMs - _sampledAtMs <= Stall.MaxSampleGapMs
            && _cluster.LogStoreMonitor is not { IsFailing: true };
        var earlier = couldCommit ? _runs : [];
        _runs = [];
        _sampledAtMs = nowMs;
        var stopped = new List<Group>();
        foreach (var shard in _cluster.Shards)
        {
            var asOfMs = PartitionEnds.AsOfMs(shard, nowMs);
            foreach (var (groupId, group) in shard.Replica.Current.State.Groups)
            {
                if (Stall.observe(nowMs, asOfMs, group, earlier.GetValueOrDefault(groupId)) is { } runs)
                {
                    _runs[groupId] = runs;
                    Observe(groupId, group, GroupProgress.PositionsOf(group, _cluster.Catalog), nowMs);
                }
                else
                {
                    stopped.Add(group);
                }
            }
        }

        _ends.Sample(stopped, nowMs);
        _ends.ForgetBefore(nowMs - ForgetAfterMs);
        _positions.ForgetBefore(nowMs - ForgetAfterMs);
        _search.ForgetEntryTimes();
    }

    /// <summary>Updates a group's positions, and returns those that have a lag or a recent loss.</summary>
    private List<WatchedPosition> Observe(
        string groupId, Group? group, IEnumerable<GroupPosition> positions, long nowMs)
    {
        var watched = new List<WatchedPosition>();
        GroupPosition[] all = [.. positions];
        var rank = GroupProgress.RankOf(group, all);
        var isRunning = group is { Members.IsEmpty: false } || _runs.ContainsKey(groupId);
        foreach (var (topic, index, offset, commitMs) in all)
        {
            var key = new TopicPartition(topic.Id, index);
            var shard = _cluster.ShardOf(topic, index);
            var partition = shard.Partition(key);
            var next = Math.Max(offset, partition.LogStartOffset);
            var one = _positions.Find((groupId, key));
            if ((isRunning ? offset : next) >= partition.HighWatermark && !Expiry.outlastsLag(one?.Unread))
            {
                _positions.Remove((groupId, key));
                continue;
            }

            var hasRecords = next < partition.HighWatermark;
            var position = TimeLag.observe(nowMs, next, commitMs, hasRecords ? one?.Position : null);
            one ??= new(topic, shard, key) { Position = position, Committed = offset };
            one.Position = one.Committed != offset && one.Position.Next == next
                ? TimeLag.passedDeleted(nowMs, position)
                : position;
            one.Committed = offset;
            one.Rank = rank;
            one.HasRecords = hasRecords;
            one.Due = hasRecords ? one.Due : null;
            one.Unread = isRunning && group is not null
                ? Expiry.observe(() => CleanupOf(topic), group, offset, commitMs, SightOf(one, nowMs), one.Unread)
                : null;
            one.IsKept = _positions.TryKeep((groupId, key), one, rank, nowMs);
            watched.Add(one);
        }

        return watched;
    }

    private PartitionSight SightOf(WatchedPosition one, long nowMs) => _ends.See(one.Shard, one.Key, one.Rank, nowMs);

    private List<PartitionLag> LagsOf(string groupId, Group? group, List<WatchedPosition> watched, long nowMs)
    {
        var runs = group is null ? null : Stall.observe(nowMs, nowMs, group, _runs.GetValueOrDefault(groupId));
        var sights = watched.ConvertAll(one => SightOf(one, nowMs));
        foreach (var (one, sight) in watched.Zip(sights))
        {
            if (!one.HasRecords)
            {
                continue;
            }

            one.Position = TimeLag.estimate(sight, one.Position);
            one.CanStall = runs is not null;
            _search.QueueIfDue(one, sight);
        }

        var isBusy = runs is not null && watched.Exists(one => Stall.isWorkedOn(runs, one.Position));
        var isNewRun = group is { Members.IsEmpty: false } && runs?.SinceMs > nowMs - Stall.AfterMs;
        return [.. watched.Zip(sights, LagOf)];

        PartitionLag LagOf(WatchedPosition one, PartitionSight sight)
        {
            var lagMs = one.HasRecords ? TimeLag.lagMs(sight, one.Position) : 0;
            var isStalled = runs is not null
                && Stall.isStalled(nowMs, runs, isBusy, one.Topic.Id, one.Topic.Name, one.Position);
            var expired = group is null || one.Unread is null
                ? 0
                : Expiry.count(() => CleanupOf(one.Topic), group, lagMs, sight, one.Unread);
            return new(one.Topic, one.Key.Partition, lagMs, isStalled)
            {
                ExpiredRecords = expired > 0 && runs!.Reads.Value(one.Topic.Id, one.Topic.Name) ? expired : 0,
                IsUndecided = one is { IsKept: true, HasRecords: true }
                    && TimeLag.isUndecided(one.CanStall, isNewRun, sight, one.Position),
            };
        }
    }

    private Cleanup CleanupOf(Topic topic) => CleanupModule.ofConfigs(Catalog.configsOf(_cluster.Catalog, topic));
}
