using Tansu.Broker.Core;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Web.Http;

/// <summary>Metrics of the store's content: topics, groups and their lag, transactions.</summary>
/// <remarks>
/// Every broker knows the whole content. Each reports only the shards that it leads, so that sums over brokers are
/// right.
/// </remarks>
internal static class ContentMetrics
{
    /// <summary>
    /// The most pairs of group and topic whose lag is reported. If there are more, only their number is reported.
    /// </summary>
    public const int MaxLags = 2_000;

    /// <summary>The longest group id whose lag is reported. Each line of a lag repeats the id.</summary>
    public const int MaxGroupIdLength = 512;

    /// <summary>The most topics whose size is reported: the largest.</summary>
    public const int MaxTopicSizes = 2_000;

    /// <summary>A shard that a group reads is read for the lag if this broker's state of it is older.</summary>
    private static readonly TimeSpan MaxLagAge = TimeSpan.FromSeconds(10);

    /// <summary>Writes the metrics.</summary>
    public static void Write(PrometheusText text, Cluster cluster, TopicDirectory topics)
    {
        var nodes = cluster.Nodes;
        var led = cluster.LedShards.ToArray();
        text.Gauge("tansu_brokers", "Live brokers known to this broker.").Sample(nodes.All.Count);
        text.Gauge("tansu_topics", "Topics in the cluster.").Sample(cluster.Catalog.TopicsById.Count);
        text.Gauge("tansu_partitions", "Partitions with records, in the shards that this broker leads.")
            .Sample(led.Sum(static shard => shard.Replica.Current.State.Partitions.Count));
        WriteSizes(text, cluster.Catalog, led);
        WriteGroups(text, cluster.Catalog, new Ends(cluster, topics), led);
        text.Gauge("tansu_transactional_ids", "Transactional ids, in the shards that this broker leads.")
            .Sample(led.Sum(static shard => shard.Replica.Current.State.Transactions.Count));
        text.Gauge("tansu_transactions_open", "Open transactions, in the shards that this broker leads.")
            .Sample(led.Sum(static shard => shard.Replica.Current.State.Transactions.Values
                .Count(static transaction => TransactionModule.isOngoing(transaction) || TransactionModule.isPrepared(transaction))));
    }

    private static void WriteSizes(PrometheusText text, CatalogState catalog, ClusterShard[] led)
    {
        var sizes = new Dictionary<string, long>(StringComparer.Ordinal);
        foreach (var shard in led)
        {
            foreach (var (key, partition) in shard.Replica.Current.State.Partitions)
            {
                if (catalog.TopicsById.TryGetValue(key.TopicId, out var topic))
                {
                    sizes[topic.Name] = sizes.GetValueOrDefault(topic.Name) + PartitionModule.sizeBytes(partition);
                }
            }
        }

        text.Gauge("tansu_topic_bytes", $"Bytes of a topic's record batches, in the shards that this broker leads; the {MaxTopicSizes} largest are reported.");
        foreach (var topic in sizes.Keys.OrderByDescending(topic => sizes[topic]).Take(MaxTopicSizes))
        {
            text.Sample(sizes[topic], ("topic", topic));
        }

        text.Gauge("tansu_all_topics_bytes", "Bytes of all topics, in the shards that this broker leads.").Sample(sizes.Values.Sum());
    }

    private static void WriteGroups(PrometheusText text, CatalogState catalog, Ends ends, ClusterShard[] led)
    {
        var states = new SortedDictionary<string, int>(StringComparer.Ordinal);
        var lags = new List<TopicLag>();
        var (members, pairs) = (0, 0);
        foreach (var shard in led)
        {
            foreach (var (groupId, group) in shard.Replica.Current.State.Groups)
            {
                if (GroupModule.isForgotten(group))
                {
                    continue;
                }

                var state = GroupKinds.stateName(group);
                states[state] = states.GetValueOrDefault(state) + 1;
                members += group.Members.Count;
                pairs += AddLags(catalog, groupId, group, lags, ends);
            }
        }

        text.Gauge("tansu_groups", "Consumer groups by state, in the shards that this broker leads.");
        foreach (var (state, count) in states)
        {
            text.Sample(count, ("state", state));
        }

        text.Gauge("tansu_group_members", "Group members, in the shards that this broker leads.").Sample(members);
        text.Gauge("tansu_group_lag", $"Consumer lag in records, by group and topic; at most {MaxLags} series.");
        foreach (var (group, topic, lag, _) in lags)
        {
            text.Sample(lag, ("group", group), ("topic", topic));
        }

        text.Gauge("tansu_group_records_without_commit", "Records in partitions where a group has committed nothing.");
        foreach (var (group, topic, _, records) in lags.Where(static one => one.RecordsWithoutCommit > 0))
        {
            text.Sample(records, ("group", group), ("topic", topic));
        }

        text.Gauge("tansu_group_lags",
            "Group and topic pairs with committed offsets, including those omitted from tansu_group_lag.").Sample(pairs);
    }

    /// <summary>Adds the lags of a group while there is room. Returns the number of its topics.</summary>
    private static int AddLags(CatalogState catalog, string groupId, Group group, List<TopicLag> lags, Ends ends)
    {
        var committed = group.Offsets.ToLookup(static one => one.Key.TopicId);
        Topic[] topics = [.. GroupProgress.TopicsOf(group, catalog)];
        foreach (var topic in topics.Take(groupId.Length > MaxGroupIdLength ? 0 : MaxLags - lags.Count))
        {
            var (partitions, size) = ends.Of(topic);
            var lag = 0L;
            if (group.Kind.IsShare)
            {
                lag = GroupProgress.In(group, topic).Sum(one =>
                    partitions.ElementAtOrDefault(one.Key.Partition) is { } it
                        ? SharePartitionModule.lag(it.LogStartOffset, it.HighWatermark, one.Progress)
                        : 0);
                lags.Add(new(groupId, topic.Name, lag, 0));
                continue;
            }

            foreach (var (key, offset) in committed[topic.Id])
            {
                if (offset.Offset >= 0 && partitions.ElementAtOrDefault(key.Partition) is { } partition)
                {
                    lag += Math.Max(0, partition.HighWatermark - offset.Offset);
                    size -= partition.HighWatermark - partition.LogStartOffset;
                }
            }

            lags.Add(new(groupId, topic.Name, lag, RecordsWithoutCommit: size));
        }

        return topics.Length;
    }

    private readonly record struct TopicLag(string Group, string Topic, long Lag, long RecordsWithoutCommit);

    /// <summary>Looks at each topic once, since thousands of groups may each read one of its partitions.</summary>
    private sealed class Ends(Cluster cluster, TopicDirectory topics)
    {
        private readonly Dictionary<Guid, (Partition[] Partitions, long Size)> _topics = [];
        private readonly HashSet<int> _read = [];

        public (Partition[] Partitions, long Size) Of(Topic topic)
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
