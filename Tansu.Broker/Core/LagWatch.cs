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
    /// <summary>The longest of the known lags; null if that is 0 while others are unknown.</summary>
    public static long? LongestMs(IReadOnlyCollection<PartitionLag> lags) =>
        lags.Any(static one => one.LagMs > 0) ? lags.Max(static one => one.LagMs)
        : lags.Any(static one => one.LagMs == TimeLag.Unknown) ? null
        : 0;
}

/// <summary>
/// Drives <see cref="TimeLag"/> for the metric, the command line and the console. It samples the groups from
/// memory, and reads the store only for lags that have been asked for. Safe for any thread.
/// </summary>
internal sealed class LagWatch(Cluster cluster, ILogger log, TimeProvider clock)
{
    /// <summary>Stopped groups get only half of these, so that they cannot displace running ones.</summary>
    private const int MaxPositions = 40_000;

    /// <summary>The ends of a partition take up to 2 KiB.</summary>
    private const int MaxPartitions = 2_000;

    private const int SearchesPerTick = 20;

    /// <summary>A request searches only the partitions with the most lag itself.</summary>
    private const int SearchesPerRequest = 100;

    private const int TicksPerSample = 5;

    /// <summary>A longer pause between samples means that the broker was frozen, so members could not commit.</summary>
    private const long MaxSampleGapMs = 30_000;

    private const long ForgetAfterMs = 600_000;

    private static readonly TimeSpan SearchTimeout = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly Dictionary<(string Group, TopicPartition Key), Watched> _positions = [];
    private readonly Dictionary<TopicPartition, (DatedEnds Seen, long UsedMs)> _ends = [];
    private readonly Dictionary<int, (PartitionTable Partitions, long ByMs, long AsOfMs)> _sampledShards = [];
    private readonly OrderedDictionary<(TopicPartition Key, long From), HashSet<Watched>> _due = [];
    private Dictionary<string, Running> _running = [];
    private Task _searching = Task.CompletedTask;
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

                if (_due.Count > 0 && _searching.IsCompleted)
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

    /// <summary>Returns the known lags of unfinished partitions at once. Later calls get what was unknown.</summary>
    /// <param name="groupId">The group's id.</param>
    /// <param name="group">The group; null if it is archived.</param>
    /// <param name="positions">The positions whose lags are wanted.</param>
    public List<PartitionLag> Measure(string groupId, Group? group, IEnumerable<GroupPosition> positions)
    {
        lock (_lock)
        {
            var nowMs = clock.NowMs();
            return Judge(groupId, group, Observe(groupId, positions, nowMs), nowMs);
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
            watched = Observe(groupId, positions, nowMs);
            unknown = [.. watched.Where(one => TimeLag.needsSearch(SightOf(one, nowMs), one.Position))
                .OrderByDescending(static one => one.Shard.Partition(one.Key).HighWatermark - one.Position.Next)
                .Take(SearchesPerRequest)];
        }

        try
        {
            await cluster.Work.Lookups.ForEachAsync(unknown, SearchToEndAsync, deadline);
        }
        catch (OperationCanceledException)
        {
            // The remaining searches continue in the background.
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
                await SearchAsync([one], TimeLag.searchFrom(one.Position), isExact: true, deadline);
            }
            while (one.Position.First is FirstUnread.NoneBefore none && none.endOffset < end);
        }
    }

    /// <summary>The last time at which the replica was known to have the whole log; 0 for never.</summary>
    private static long AsOfMs(ClusterShard shard, long nowMs) =>
        !shard.Replica.IsRead ? 0
        : shard.Replica.IsStale ? Math.Max(0, nowMs - (long)shard.Replica.Age.TotalMilliseconds)
        : nowMs;

    private static long NamedAtMs(ClusterShard shard, string name) =>
        DataObjectName.TryGetTime(ClusterShard.LogName(shard.Index), name, out var timeMs) ? timeMs : long.MaxValue;

    private void Sample(long nowMs)
    {
        var couldCommit = nowMs - _sampledAtMs <= MaxSampleGapMs && cluster.LogStoreMonitor is not { IsFailing: true };
        var earlier = couldCommit ? _running : [];
        _running = [];
        _sampledAtMs = nowMs;
        var hasChanged = cluster.Shards.Any(shard => _sampledShards.TryGetValue(shard.Index, out var sampled)
            && !ReferenceEquals(sampled.Partitions, shard.Replica.Current.State.Partitions));
        foreach (var shard in cluster.Shards)
        {
            foreach (var (groupId, group) in shard.Replica.Current.State.Groups)
            {
                if (!group.Members.IsEmpty)
                {
                    var sinceMs = earlier.GetValueOrDefault(groupId)?.SinceMsOf(group, nowMs) ?? nowMs;
                    _running[groupId] = new(sinceMs, group.Generation, AsOfMs(shard, nowMs));
                }

                // Records for a stopped group must be dated too, before merging erases their time of arrival.
                if (!group.Members.IsEmpty || hasChanged)
                {
                    Observe(groupId, GroupProgress.PositionsOf(group, cluster.Catalog), nowMs);
                }
            }
        }

        // The next sample compares with these states, and so dates the records of partitions that had no lag.
        foreach (var shard in cluster.Shards)
        {
            var asOfMs = AsOfMs(shard, nowMs);
            var current = shard.Replica.Current;
            _sampledShards[shard.Index] = (current.State.Partitions, Math.Min(nowMs, current.TimeMs), asOfMs);
        }

        foreach (var (key, _) in _positions.Where(one => nowMs - one.Value.UsedMs > ForgetAfterMs))
        {
            _positions.Remove(key);
        }

        foreach (var (key, _) in _ends.Where(one => nowMs - one.Value.UsedMs > ForgetAfterMs))
        {
            _ends.Remove(key);
        }
    }

    /// <summary>Updates a group's positions, and returns those that are before the end of their partition.</summary>
    private List<Watched> Observe(string groupId, IEnumerable<GroupPosition> positions, long nowMs)
    {
        var watched = new List<Watched>();
        var limit = _running.ContainsKey(groupId) ? MaxPositions : MaxPositions / 2;
        foreach (var (topic, index, offset, commitMs) in positions)
        {
            var key = new TopicPartition(topic.Id, index);
            var shard = cluster.ShardOf(topic, index);
            var partition = shard.Partition(key);
            var next = Math.Max(offset, partition.LogStartOffset);
            if (next >= partition.HighWatermark)
            {
                _positions.Remove((groupId, key));
                continue;
            }

            var one = _positions.GetValueOrDefault((groupId, key));
            var position = TimeLag.observe(nowMs, next, commitMs, one?.Position);
            one ??= new(topic, shard, key) { Position = position };
            one.Position = position;
            one.UsedMs = nowMs;
            one.IsKept |= _positions.Count < limit && _positions.TryAdd((groupId, key), one);
            See(one, nowMs);
            watched.Add(one);
        }

        return watched;
    }

    private (Partition Partition, DatedEnds Seen) See(Watched one, long nowMs)
    {
        var isKnown = _ends.TryGetValue(one.Key, out var known);
        var seen = isKnown ? known.Seen : TimeLag.unseen;
        if (_sampledShards.TryGetValue(one.Shard.Index, out var sampled) && sampled.AsOfMs > seen.AsOfMs)
        {
            var earlier = sampled.Partitions.TryGetValue(one.Key, out var found) ? found : PartitionModule.empty;
            seen = TimeLag.see(sampled.ByMs, sampled.AsOfMs, earlier, seen);
        }

        // The state is read between the two times, so each of them holds for it.
        var asOfMs = AsOfMs(one.Shard, nowMs);
        var partition = one.Shard.Partition(one.Key);
        seen = TimeLag.see(Math.Min(nowMs, one.Shard.Replica.Current.TimeMs), asOfMs, partition, seen);
        if (isKnown || _ends.Count < MaxPartitions)
        {
            _ends[one.Key] = (seen, nowMs);
        }

        return (partition, seen);
    }

    private PartitionSight SightOf(Watched one, long nowMs)
    {
        var (partition, seen) = See(one, nowMs);
        return new(nowMs, partition, seen, name => NamedAtMs(one.Shard, name));
    }

    private List<PartitionLag> Judge(string groupId, Group? group, List<Watched> watched, long nowMs)
    {
        var runningSinceMs = group is { Members.IsEmpty: false }
            ? _running.GetValueOrDefault(groupId)?.SinceMsOf(group, nowMs) ?? nowMs
            : long.MaxValue;
        Predicate<string>? canStallIn = null;
        return watched.ConvertAll(one =>
        {
            var sight = SightOf(one, nowMs);
            if (one.IsKept && _due.Count < MaxPositions && TimeLag.isSearchDue(sight, one.Position))
            {
                var place = (one.Key, TimeLag.searchFrom(one.Position));
                _due.TryAdd(place, []);
                _due[place].Add(one);
            }

            var isStalled = TimeLag.isStalled(nowMs, runningSinceMs, one.Position)
                && (canStallIn ??= TimeLag.canStallIn(group!))(one.Topic.Name);
            return new PartitionLag(one.Topic, one.Key.Partition, TimeLag.lagMs(sight, one.Position), isStalled);
        });
    }

    /// <summary>Takes the oldest searches that are still needed. Groups at the same offset share one.</summary>
    private List<(Watched[] Waiting, long From)> TakeDue()
    {
        var taken = new List<(Watched[], long)>();
        for (var count = 0; count < SearchesPerTick && _due.Count > 0; count++)
        {
            var ((_, from), all) = _due.GetAt(0);
            _due.RemoveAt(0);
            Watched[] waiting = [.. all.Where(one => TimeLag.searchFrom(one.Position) == from
                && TimeLag.needsSearch(SightOf(one, clock.NowMs()), one.Position))];
            if (waiting.Length > 0)
            {
                taken.Add((waiting, from));
            }
        }

        return taken;
    }

    private async Task SearchInBackgroundAsync(List<(Watched[] Waiting, long From)> searches)
    {
        // The caller holds the lock.
        await Task.Yield();
        using var deadline = new CancellationTokenSource(SearchTimeout, clock);
        try
        {
            await cluster.Work.Lookups.ForEachAsync(
                searches, one => SearchAsync(one.Waiting, one.From, isExact: false, deadline.Token), deadline.Token);
        }
        catch (Exception failure) when (failure is OperationCanceledException or ObjectDisposedException)
        {
            // The store is slow or closed. The next measurement asks for these searches again.
        }
    }

    private async Task SearchAsync(Watched[] waiting, long from, bool isExact, CancellationToken token)
    {
        PartitionSight sight;
        lock (_lock)
        {
            sight = SightOf(waiting[0], clock.NowMs());
        }

        Func<LagPosition, LagPosition> note;
        try
        {
            var search = new UnreadSearch(
                cluster.Work.Lookups,
                waiting[0].Shard,
                sight.Partition,
                offset => isExact || !TimeLag.sawArrival(offset, sight));
            var (record, endOffset) = await search.RunAsync(from, token);
            note = position => record is null
                ? TimeLag.foundNone(endOffset, position)
                : TimeLag.found(sight, record, position);
        }
        catch (Exception failure) when (failure is StoreException or RecordFormatException)
        {
            note = position => TimeLag.failed(clock.NowMs(), position);
        }

        lock (_lock)
        {
            foreach (var one in waiting.Where(one => TimeLag.searchFrom(one.Position) == from))
            {
                one.Position = note(one.Position);
            }
        }
    }

    /// <summary>A group that has had members in all samples since a time.</summary>
    private sealed record Running(long SinceMs, int Generation, long AsOfMs)
    {
        /// <summary>A group may have stopped and started again while this broker was not reading its shard.</summary>
        public long SinceMsOf(Group group, long nowMs) =>
            group.Generation == Generation || nowMs - AsOfMs <= MaxSampleGapMs ? SinceMs : nowMs;
    }

    /// <summary>A group's position in a partition. It changes only under the lock.</summary>
    private sealed class Watched(Topic topic, ClusterShard shard, TopicPartition key)
    {
        public Topic Topic => topic;

        public ClusterShard Shard => shard;

        public TopicPartition Key => key;

        public required LagPosition Position { get; set; }

        public long UsedMs { get; set; }

        /// <summary>Whether later calls find this object, so that a search in the background is of use.</summary>
        public bool IsKept { get; set; }
    }
}
