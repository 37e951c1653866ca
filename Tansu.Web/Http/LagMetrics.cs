using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Web.Http;

/// <summary>
/// Reports the largest consumer lags in the shards that this broker leads. The offsets of archived groups are kept
/// between scrapes, so their lag grows without reads of the store. Safe to use from any thread.
/// </summary>
internal sealed class LagMetrics(Cluster cluster, TopicDirectory topics, LagWatch watch, TimeProvider clock)
{
    /// <summary>The most pairs of group and topic whose lag is reported.</summary>
    private const int MaxLags = 2_000;

    /// <summary>The longest group id whose lag is reported. Each line of a lag repeats the id.</summary>
    private const int MaxGroupIdLength = 512;

    /// <summary>The pause after a scan of the archives is this many times as long as the scan.</summary>
    private const int PauseFactor = 20;

    /// <summary>A shard that a group reads is read for the lag if this broker's state of it is older.</summary>
    private static readonly TimeSpan MaxLagAge = TimeSpan.FromSeconds(10);

    /// <summary>Unchanged archives are scanned again after this time, since offsets expire and ranks change.</summary>
    private static readonly TimeSpan MaxScanAge = TimeSpan.FromMinutes(10);

    private static readonly TimeSpan MaxScrapeDelay = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private TopicLag[] _known = [];
    private Task _scan = Task.CompletedTask;
    private string[] _scannedRuns = [];
    private long _scannedAt;
    private TimeSpan _pause;
    private int _archivedPairs;

    /// <summary>Scans the archives if that is due. A slow scan serves a later scrape. Never fails.</summary>
    public async Task RefreshAsync()
    {
        string[] runs = [.. cluster.ReportedShards()
            .SelectMany(static shard => ArchiveRules.runsOf(ArchiveKind.Groups, shard.Replica.Current.State))
            .Select(static run => run.Index.ObjectName)];
        lock (_lock)
        {
            var age = clock.GetElapsedTime(_scannedAt);
            var isDue = !runs.SequenceEqual(_scannedRuns) || (runs.Length > 0 && age >= MaxScanAge);
            if (!isDue || !_scan.IsCompleted || age < _pause)
            {
                return;
            }

            _scan = ScanAsync(runs);
        }

        // The archive logs its failures, and the known offsets stay in use.
        await _scan.WaitAsync(MaxScrapeDelay, clock).Settled();
    }

    /// <summary>Writes the metrics.</summary>
    public void Write(PrometheusText text)
    {
        var ranking = new Ranking(cluster, topics, clock.GetTimestamp());
        var shards = cluster.ReportedShards();
        TopicLag[] lags;
        lock (_lock)
        {
            var known = _known.ToLookup(static one => one.Shard);
            foreach (var shard in shards)
            {
                var state = shard.Replica.Current.State;
                foreach (var (groupId, group) in state.Groups)
                {
                    ranking.Add(shard, groupId, group);
                }

                if (ArchiveRules.has(ArchiveKind.Groups, state))
                {
                    ranking.AddKnown(known[shard].Where(one => !state.Groups.ContainsKey(one.Group)));
                }
            }

            _known = lags = [.. ranking.Largest];
        }

        text.Gauge("tansu_group_lag", $"Consumer lag in records, by group and topic; the {MaxLags} largest.");
        foreach (var one in lags)
        {
            text.Sample(one.Lag, ("group", one.Group), ("topic", one.Topic.Name));
        }

        text.Gauge("tansu_group_lag_seconds", "Time that the oldest unread record has waited, by group and topic.");
        foreach (var one in lags)
        {
            // A zero for an unknown lag would end an alert.
            if (LagMsOf(one) is { } lagMs)
            {
                text.Sample(lagMs / 1000, ("group", one.Group), ("topic", one.Topic.Name));
            }
        }

        WriteRebalances(text, shards);
        text.Gauge("tansu_group_records_without_commit", "Records in partitions where a group has committed nothing.");
        foreach (var one in lags.Where(static one => one.RecordsWithoutCommit > 0))
        {
            text.Sample(one.RecordsWithoutCommit, ("group", one.Group), ("topic", one.Topic.Name));
        }

        text.Gauge("tansu_group_lags",
            "Group and topic pairs with committed offsets, including those omitted from tansu_group_lag.")
            .Sample(ranking.Pairs + _archivedPairs);
    }

    private static void WriteRebalances(PrometheusText text, ClusterShard[] shards)
    {
        var groups = shards.SelectMany(static shard => shard.Replica.Current.State.Groups)
            .Where(static one => one.Value.Generation > 0 && one.Key.Length <= MaxGroupIdLength)
            .Where(static one => !GroupModule.isForgotten(one.Value))
            .OrderBy(static one => one.Value.Members.IsEmpty)
            .ThenByDescending(static one => one.Value.Generation);
        text.Counter("tansu_group_rebalances_total", $"A group's generation or epoch, for up to {MaxLags} groups.");
        foreach (var (groupId, group) in groups.Take(MaxLags))
        {
            text.Sample(group.Generation, ("group", groupId));
        }
    }

    private long? LagMsOf(TopicLag one)
    {
        if (one.Lag == 0)
        {
            return 0;
        }

        var group = one.Shard.Replica.Current.State.Groups.GetValueOrDefault(one.Group);
        var positions = group is { Kind.IsShare: true }
            ? GroupProgress.PositionsIn(group, one.Topic)
            : one.Partitions.Zip(one.Offsets, (index, last) =>
                new GroupPosition(one.Topic, index, last.Offset, last.CommitTimeMs));
        return PartitionLag.LongestMs(
            watch.Measure(one.Group, group, positions.Where(at => at.Offset >= 0 && one.Topic.Has(at.Partition))));
    }

    private async Task ScanAsync(string[] runs)
    {
        var begunAt = clock.GetTimestamp();
        var ranking = new Ranking(cluster, topics, begunAt);
        using var deadline = new CancellationTokenSource(MaxScanAge, clock);
        try
        {
            var resident = new HashSet<string>(StringComparer.Ordinal);
            foreach (var shard in cluster.ReportedShards())
            {
                var state = shard.Replica.Current.State;
                resident.UnionWith(_known.Select(static one => one.Group).Where(state.Groups.ContainsKey));
                await shard.Archive.ScanAsync(state, ArchiveKind.Groups, shard.Replica.NowMs, Add, deadline.Token);

                void Add(ArchiveRow row)
                {
                    var archived = (ArchiveRow.OfGroup)row;
                    ranking.Add(shard, archived.groupId, archived.group);
                }
            }

            lock (_lock)
            {
                // The scan lacks the groups that were archived while it ran. A gap in their series would end an alert.
                var newer = Array.FindAll(_known, one => one.ReadAt > begunAt || resident.Contains(one.Group));
                var groups = newer.Select(static one => one.Group).ToHashSet(StringComparer.Ordinal);
                _known = [.. newer, .. ranking.Largest.Where(one => !groups.Contains(one.Group))];
                _scannedRuns = runs;
                _archivedPairs = ranking.Pairs;
            }
        }
        finally
        {
            var pause = clock.GetElapsedTime(begunAt) * PauseFactor;
            _pause = pause < MaxScanAge ? pause : MaxScanAge;
            _scannedAt = clock.GetTimestamp();
        }
    }

    private readonly record struct Commit(long Offset, long CommitTimeMs);

    /// <summary>A group's committed offsets in a topic, as read at a timestamp of the clock.</summary>
    private sealed record TopicLag(
        ClusterShard Shard, string Group, Topic Topic, int[] Partitions, Commit[] Offsets, long ReadAt)
    {
        public long Lag { get; init; }

        public long RecordsWithoutCommit { get; init; }
    }

    /// <summary>Computes lags, and keeps the largest.</summary>
    private sealed class Ranking(Cluster cluster, TopicDirectory topics, long readAt)
    {
        /// <summary>An offset takes more in the state, so only archived groups can exceed the derived limit.</summary>
        private const int StateBytesPerOffset = 128;

        private readonly CatalogState _catalog = cluster.Catalog;
        private readonly Dictionary<Guid, (Partition[] Partitions, long Size)> _topics = [];
        private readonly HashSet<int> _read = [];
        private long _offsets;

        public SortedSet<TopicLag> Largest { get; } = new(Comparer<TopicLag>.Create(Compare));

        /// <summary>The pairs of group and topic that <see cref="Add"/> has seen.</summary>
        public int Pairs { get; private set; }

        public void Add(ClusterShard shard, string groupId, Group group)
        {
            var committed = group.Offsets.ToLookup(static one => one.Key.TopicId);
            foreach (var topic in GroupProgress.TopicsOf(group, _catalog))
            {
                Pairs++;
                var (partitions, offsets) = (new List<int>(), new List<Commit>());
                foreach (var (key, offset) in committed[topic.Id])
                {
                    partitions.Add(key.Partition);
                    offsets.Add(new(offset.Offset, offset.CommitTimeMs));
                }

                var one = new TopicLag(shard, groupId, topic, [.. partitions], [.. offsets], readAt);
                Keep(group.Kind.IsShare ? one with { Lag = ShareLag(group, topic) } : Measure(one, topic));
            }
        }

        /// <summary>Adds the current lags of offsets that were read earlier. Share groups are never archived.</summary>
        public void AddKnown(IEnumerable<TopicLag> known)
        {
            foreach (var one in known)
            {
                if (one.Offsets.Length > 0 && _catalog.TopicsById.TryGetValue(one.Topic.Id, out var topic))
                {
                    Keep(Measure(one, topic));
                }
            }
        }

        private static int Compare(TopicLag left, TopicLag right) =>
            left.Lag != right.Lag ? right.Lag.CompareTo(left.Lag)
            : left.Group != right.Group ? string.CompareOrdinal(left.Group, right.Group)
            : string.CompareOrdinal(left.Topic.Name, right.Topic.Name);

        private void Keep(TopicLag one)
        {
            if (one.Group.Length <= MaxGroupIdLength && Largest.Add(one))
            {
                _offsets += one.Offsets.Length;
            }

            while (Largest.Count > MaxLags || _offsets > cluster.StateBudget.CapacityBytes / StateBytesPerOffset)
            {
                var smallest = Largest.Max!;
                _offsets -= smallest.Offsets.Length;
                Largest.Remove(smallest);
            }
        }

        private TopicLag Measure(TopicLag one, Topic topic)
        {
            var (partitions, size) = EndsOf(topic);
            var lag = 0L;
            for (var index = 0; index < one.Offsets.Length; index++)
            {
                var offset = one.Offsets[index].Offset;
                if (offset >= 0 && partitions.ElementAtOrDefault(one.Partitions[index]) is { } partition)
                {
                    var next = Math.Max(partition.LogStartOffset, offset);
                    lag += Math.Max(0, partition.HighWatermark - next);
                    size -= partition.HighWatermark - partition.LogStartOffset;
                }
            }

            return one with { Lag = lag, RecordsWithoutCommit = size };
        }

        private long ShareLag(Group group, Topic topic) => GroupProgress.In(group, topic).Sum(one =>
            EndsOf(topic).Partitions.ElementAtOrDefault(one.Key.Partition) is { } partition
                ? SharePartitionModule.lag(partition.LogStartOffset, partition.HighWatermark, one.Progress)
                : 0);

        /// <summary>Looks at each topic once, since thousands of groups may each read one of its partitions.</summary>
        private (Partition[] Partitions, long Size) EndsOf(Topic topic)
        {
            if (!_topics.TryGetValue(topic.Id.Value, out var known))
            {
                Partition[] all = [.. Enumerable.Range(0, topic.PartitionCount).Select(index => Find(topic, index))];
                _topics[topic.Id.Value] = known = (all, all.Sum(static one => one.HighWatermark - one.LogStartOffset));
            }

            return known;
        }

        private Partition Find(Topic topic, int index)
        {
            var shard = cluster.ShardOf(topic, index);
            if (_read.Add(shard.Index))
            {
                // The broker may have no other reason to read the shard. The next request gets the result.
                _ = topics.CatchUpAsync(MaxLagAge, [shard]).AsTask();
            }

            return shard.Partition(new(topic.Id, index));
        }
    }
}
