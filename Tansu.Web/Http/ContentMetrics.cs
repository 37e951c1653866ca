using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Web.Http;

/// <summary>Metrics of the store's content: topics, groups and transactions.</summary>
/// <remarks>
/// Every broker knows the whole content. Each reports only the shards that it leads, so that sums over brokers are
/// right.
/// </remarks>
internal static class ContentMetrics
{
    /// <summary>The most topics whose size is reported: the largest.</summary>
    public const int MaxTopicSizes = 2_000;

    /// <summary>Writes the metrics.</summary>
    public static void Write(PrometheusText text, Cluster cluster)
    {
        var led = cluster.ReportedShards();
        text.Gauge("tansu_brokers", "Live brokers known to this broker.").Sample(cluster.CountBrokers());
        text.Gauge("tansu_topics", "Topics in the cluster.").Sample(cluster.Catalog.TopicsById.Count);
        text.Gauge("tansu_partitions", "Partitions with records, in the shards that this broker leads.")
            .Sample(led.Sum(static shard => shard.Replica.Current.State.Partitions.Count));
        WriteSizes(text, cluster.Catalog, led);
        WriteGroups(text, led);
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

    private static void WriteGroups(PrometheusText text, ClusterShard[] led)
    {
        var states = new SortedDictionary<string, int>(StringComparer.Ordinal);
        var members = 0;
        foreach (var shard in led)
        {
            foreach (var (_, group) in shard.Replica.Current.State.Groups)
            {
                if (GroupModule.isForgotten(group))
                {
                    continue;
                }

                var state = GroupKinds.stateName(group);
                states[state] = states.GetValueOrDefault(state) + 1;
                members += group.Members.Count;
            }
        }

        text.Gauge("tansu_groups", "Consumer groups by state, in the shards that this broker leads.");
        foreach (var (state, count) in states)
        {
            text.Sample(count, ("state", state));
        }

        text.Gauge("tansu_group_members", "Group members, in the shards that this broker leads.").Sample(members);
    }
}
