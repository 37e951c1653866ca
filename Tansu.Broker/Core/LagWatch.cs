using System.Collections.Concurrent;
using Serilog;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Lag;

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

    /// <summary>Adds up the records that expired unread.</summary>
    public static long TotalExpired(IEnumerable<PartitionLag> lags)
    {
        var total = 0L;
        foreach (var lag in lags)
        {
            total += lag.ExpiredRecords;
        }

        return total;
    }
}

/// <summary>
/// Drives <see cref="TimeLag"/>, <see cref="Stall"/> and <see cref="Expiry"/> for the metrics, the command line and the
/// console. It samples the groups from memory, and reads the store only for lags that have been asked for. Safe for any
/// thread.
/// </summary>
internal sealed class LagWatch(Cluster cluster, ILogger log, TimeProvider clock)
{
    private const int MaxPositions = 40_000;

    /// <summary>Half of them serve the groups of the highest rank, and half those that have waited longest.</summary>
    private const int SearchesPerTick = 20;

    /// <summary>A request searches only the partitions with the most lag itself.</summary>
    private const int SearchesPerRequest = 100;

    private const int TicksPerSample = 5;

    private const long ForgetAfterMs = 600_000;

    private static readonly TimeSpan SearchTimeout = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly RankedTable<(string Group, TopicPartition Key), Watched> _positions = new(MaxPositions);
    private readonly PartitionEnds _ends = new(cluster);
    private readonly ConcurrentDictionary<(int Shard, long Entry), long> _entryTimes = [];
    private Dictionary<string, GroupRuns> _runs = [];
    private Task _searching = Task.CompletedTask;
    private bool _hasDue;
    private long _sampledAtMs;
    private int _ticks;

    /// <summary>Samples the groups and starts searches, if either is due. Call it once per second.</summary>
    public void Tick()
    {
        try
        {
            lock (_lock)
            {
                if (_ticks++ % TicksPerSample == 0)
                {
                    Sample(clock.NowMs());
                }

                if (_hasDue && _searching.IsCompleted)
                {
                    _searching = SearchInBackgroundAsync(TakeDue());
                }
            }
        }
#pragma warning disable CA1031 // A timer calls this, and a bug in monitoring must not crash the broker.
        catch (Exception bug)
#pragma warning restore CA1031
        {
            log.Error(bug, "Sampling consumer lag failed and will be retried");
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
            var nowMs = clock.NowMs();
            return Judge(groupId, group, Observe(groupId, group, positions, nowMs), nowMs);
        }
    }

    /// <summary>Like <see cref="Measure"/>, but first searches for unknown records until a deadline.</summary>
    public async Task<List<PartitionLag>> ReadAsync(
        string groupId, Group group, IEnumerable<GroupPosition> positions, CancellationToken deadline)
    {
        List<Watched> watched;
        Watched[] unknown;
        lock (_lock)
        {
            var nowMs = clock.NowMs();
            watched = Observe(groupId, group, positions, nowMs);
            var canStall = !group.Members.IsEmpty || _runs.ContainsKey(groupId);
            unknown = [.. watched.Where(static one => one.HasRecords)
                .Where(one => TimeLag.needsSearch(canStall, SightOf(one, nowMs), one.Position))
                .OrderByDescending(static one => one.Shard.Partition(one.Key).HighWatermark - one.Position.Next)
                .Take(SearchesPerRequest)];
        }

        try
        {
            await cluster.Work.Lookups.ForEachAsync(unknown, SearchToEndAsync, deadline);
        }
        catch (OperationCanceledException)
        {
            // The remaining lags are estimates.
        }

        lock (_lock)
        {
            return Judge(groupId, group, watched, clock.NowMs());
        }

        async Task SearchToEndAsync(Watched one)
        {
            var end = one.Shard.Partition(one.Key).HighWatermark;
            do
            {
                await SearchAsync([one], deadline);
            }
            while (one.Position.First is FirstUnread.NoneBefore none && none.endOffset < end);
        }
    }

    private void Sample(long nowMs)
    {
        // Members could not commit while the broker was frozen, or while the store was failing.
        var couldCommit = nowMs - _sampledAtMs <= Stall.MaxSampleGapMs
            && cluster.LogStoreMonitor is not { IsFailing: true };
        var earlier = couldCommit ? _runs : [];
        _runs = [];
        _sampledAtMs = nowMs;
        var stopped = new List<Group>();
        foreach (var shard in cluster.Shards)
        {
            var asOfMs = PartitionEnds.AsOfMs(shard, nowMs);
            foreach (var (groupId, group) in shard.Replica.Current.State.Groups)
            {
                if (Stall.observe(nowMs, asOfMs, group, earlier.GetValueOrDefault(groupId)) is { } runs)
                {
                    _runs[groupId] = runs;
                    Observe(groupId, group, GroupProgress.PositionsOf(group, cluster.Catalog), nowMs);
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
        _entryTimes.Clear();
    }

    /// <summary>Updates a group's positions, and returns those that have a lag or a recent loss.</summary>
    private List<Watched> Observe(string groupId, Group? group, IEnumerable<GroupPosition> positions, long nowMs)
    {
        var watched = new List<Watched>();
        GroupPosition[] all = [.. positions];
        var rank = GroupProgress.RankOf(group, all);
        var isRunning = group is { Members.IsEmpty: false } || _runs.ContainsKey(groupId);
        foreach (var (topic, index, offset, commitMs) in all)
        {
            var key = new TopicPartition(topic.Id, index);
            var shard = cluster.ShardOf(topic, index);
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
            one ??= new(topic, shard, key) { Position = position };
            one.Position = position;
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

    private PartitionSight SightOf(Watched one, long nowMs) => _ends.See(one.Shard, one.Key, one.Rank, nowMs);

    private List<PartitionLag> Judge(string groupId, Group? group, List<Watched> watched, long nowMs)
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
            if (one.IsKept && one.Due is null && TimeLag.isSearchDue(one.CanStall, sight, one.Position))
            {
                one.Due = (ArrivalTimes.placeOf(TimeLag.searchFrom(one.Position), sight.Partition), nowMs);
                _hasDue = true;
            }
        }

        var isBusy = runs is not null && watched.Exists(one => Stall.isWorkedOn(runs, one.Position));
        var isNewRun = group is { Members.IsEmpty: false } && runs?.SinceMs > nowMs - Stall.AfterMs;
        return [.. watched.Zip(sights, LagOf)];

        PartitionLag LagOf(Watched one, PartitionSight sight)
        {
            var lagMs = one.HasRecords ? TimeLag.lagMs(sight, one.Position) : 0;
            var isStalled = runs is not null && Stall.isStalled(nowMs, runs, isBusy, one.Topic.Name, one.Position);
            var expired = group is null || one.Unread is null
                ? 0
                : Expiry.count(() => CleanupOf(one.Topic), group, lagMs, sight, one.Unread);
            return new(one.Topic, one.Key.Partition, lagMs, isStalled)
            {
                ExpiredRecords = expired > 0 && runs!.Reads.Value(one.Topic.Name) ? expired : 0,
                IsUndecided = one is { IsKept: true, HasRecords: true }
                    && TimeLag.isUndecided(one.CanStall, isNewRun, sight, one.Position),
            };
        }
    }

    private Cleanup CleanupOf(Topic topic) => CleanupModule.ofConfigs(Catalog.configsOf(cluster.Catalog, topic));

    /// <summary>Takes the next searches that are still needed. Positions in the same chunk share one.</summary>
    private List<Watched[]> TakeDue()
    {
        var nowMs = clock.NowMs();
        var byAge = _positions.Values.Where(static one => one.Due is not null)
            .OrderBy(static one => one.Due!.Value.AtMs)
            .GroupBy(static one => (one.Key, one.Due!.Value.Place))
            .ToList();
        var byRank = byAge.OrderByDescending(static search => search.Max(static one => one.Rank));
        var taken = new List<Watched[]>();
        foreach (var search in byRank.Take(SearchesPerTick / 2).Union(byAge).Take(SearchesPerTick))
        {
            foreach (var one in search)
            {
                one.Due = null;
            }

            taken.Add([.. search.Where(one => TimeLag.isSearchDue(one.CanStall, SightOf(one, nowMs), one.Position))]);
        }

        _hasDue = byAge.Count > taken.Count;
        return taken.FindAll(static waiting => waiting.Length > 0);
    }

    private async Task SearchInBackgroundAsync(List<Watched[]> searches)
    {
        // The caller holds the lock.
        await Task.Yield();
        using var deadline = new CancellationTokenSource(SearchTimeout, clock);
        try
        {
            await cluster.Work.Lookups.ForEachAsync(searches, one => SearchAsync(one, deadline.Token), deadline.Token);
        }
        catch (Exception failure) when (failure is OperationCanceledException or ObjectDisposedException)
        {
            // The store is slow or closed. The next measurement asks for these searches again.
        }
    }

    /// <summary>Searches for positions of one partition.</summary>
    private async Task SearchAsync(Watched[] waiting, CancellationToken token)
    {
        PartitionSight sight;
        long[] offsets;
        lock (_lock)
        {
            sight = SightOf(waiting[0], clock.NowMs());
            offsets = Array.ConvertAll(waiting, static one => TimeLag.searchFrom(one.Position));
        }

        Dictionary<long, SearchResult>? results = null;
        try
        {
            results = await new UnreadSearch(cluster.Work.Lookups, waiting[0].Shard, sight, _entryTimes)
                .RunAsync(offsets, token);
        }
        catch (Exception failure) when (failure is StoreException or RecordFormatException)
        {
            // The positions keep their estimates, and are searched again later.
        }

        lock (_lock)
        {
            foreach (var (one, from) in waiting.Zip(offsets))
            {
                if (TimeLag.searchFrom(one.Position) == from)
                {
                    one.Position = results?[from] switch
                    {
                        null => TimeLag.failed(clock.NowMs(), one.Position),
                        { Record: { } record } => TimeLag.found(sight, record, one.Position),
                        { EndOffset: var end } => TimeLag.foundNone(end, one.Position),
                    };
                }
            }
        }
    }

    /// <summary>A group's position in a partition. It changes only under the lock.</summary>
    private sealed class Watched(Topic topic, ClusterShard shard, TopicPartition key)
    {
        public Topic Topic => topic;

        public ClusterShard Shard => shard;

        public TopicPartition Key => key;

        public required LagPosition Position { get; set; }

        /// <summary>The committed offset of a running group; null for a stopped one.</summary>
        public ExpiryPosition? Unread { get; set; }

        /// <summary>Whether any of the unread offsets is left. Retention may have deleted them all.</summary>
        public bool HasRecords { get; set; }

        public long Rank { get; set; }

        /// <summary>Whether the group has members, or has lately had some.</summary>
        public bool CanStall { get; set; }

        /// <summary>Whether later calls find this object, so that a search in the background is of use.</summary>
        public bool IsKept { get; set; }

        /// <summary>The chunk that awaits a search, and since when; null if no search is due.</summary>
        public (long Place, long AtMs)? Due { get; set; }
    }
}
