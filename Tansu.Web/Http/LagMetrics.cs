using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Web.Http;

/// <summary>
/// Reports the consumer lags in the shards that this broker leads. The offsets of archived groups are kept
/// between scrapes, so their lag grows without reads of the store. Safe to use from any thread.
/// </summary>
internal sealed class LagMetrics(Cluster cluster, TopicDirectory topics, LagWatch watch, TimeProvider clock)
{
    /// <summary>The pause after a scan of the archives is this many times as long as the scan.</summary>
    private const int PauseFactor = 20;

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
        var ranking = new LagRanking(cluster, topics, clock.GetTimestamp());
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

            _known = lags = ranking.Choose();
        }

        text.Gauge("tansu_group_lag", $"Consumer lag in records, for up to {LagRanking.MaxLags} groups and topics.");
        foreach (var one in lags)
        {
            text.Sample(one.Lag, ("group", one.Group), ("topic", one.Topic.Name));
        }

        text.Gauge("tansu_group_lag_seconds", "Time that the oldest unread record has waited, by group and topic.");
        var expired = new long[lags.Length];
        for (var index = 0; index < lags.Length; index++)
        {
            // A zero for an unknown lag would end an alert.
            var one = lags[index];
            if (LagMsOf(one, out expired[index]) is { } lagMs)
            {
                text.Sample(lagMs / 1000, ("group", one.Group), ("topic", one.Topic.Name));
            }
        }

        text.Gauge("tansu_group_expired_records", "Records that were deleted before a group's members read them.");
        for (var index = 0; index < lags.Length; index++)
        {
            if (expired[index] > 0)
            {
                text.Sample(expired[index], ("group", lags[index].Group), ("topic", lags[index].Topic.Name));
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
            .Where(static one => one.Value.Generation > 0 && one.Key.Length <= LagRanking.MaxGroupIdLength)
            .Where(static one => !GroupModule.isForgotten(one.Value))
            .OrderByDescending(static one => TimeLag.rankOf(one.Value, 0))
            .ThenByDescending(static one => one.Value.Generation);
        text.Counter(
            "tansu_group_rebalances_total", $"A group's generation or epoch, for up to {LagRanking.MaxLags} groups.");
        foreach (var (groupId, group) in groups.Take(LagRanking.MaxLags))
        {
            text.Sample(group.Generation, ("group", groupId));
        }
    }

    private long? LagMsOf(TopicLag one, out long expiredRecords)
    {
        var group = one.Shard.Replica.Current.State.Groups.GetValueOrDefault(one.Group);
        if (one.Lag == 0 && group is not { Members.IsEmpty: false, Kind.IsShare: false })
        {
            expiredRecords = 0;
            return 0;
        }

        var positions = group is { Kind.IsShare: true }
            ? GroupProgress.PositionsIn(group, one.Topic)
            : one.PositionsIn(one.Topic);
        var measured = watch.Measure(one.Group, group, positions);
        expiredRecords = measured.Sum(static lag => lag.ExpiredRecords);
        return one.Lag == 0 ? 0 : PartitionLag.LongestMs(measured);
    }

    private async Task ScanAsync(string[] runs)
    {
        var begunAt = clock.GetTimestamp();
        var ranking = new LagRanking(cluster, topics, begunAt);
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
                _known = [.. newer, .. ranking.Choose().Where(one => !groups.Contains(one.Group))];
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
}
