using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>The steps that follow the deletion of topics in the catalog. Any broker may repeat them.</summary>
internal static class TopicRemoval
{
    /// <summary>The most topics that one command removes from a shard.</summary>
    private const int TopicsAtOnce = 4096;

    /// <summary>The numbers of the shards that may have records or committed offsets of topics, in order.</summary>
    public static IEnumerable<int> ShardsOf(CatalogSettings settings, IEnumerable<Topic> topics) => topics
        .SelectMany(
            static topic => Enumerable.Range(0, topic.PartitionCount),
            (topic, partition) => Catalog.shardOf(settings, topic, partition))
        .Union(Enumerable.Range(0, settings.ShardCount))
        .Order();

    /// <summary>
    /// Drops the records of deleted topics from these shards, and then tells the catalog. The commands are
    /// submitted together, so that they share commits.
    /// </summary>
    public static async Task FinishAsync(
        Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply> catalog,
        IEnumerable<Replica<ShardState, ShardCommand, ShardEvent, ShardReply>> shards,
        IEnumerable<Topic> topics,
        TimeSpan timeout)
    {
        RequestTicket.Exempt();
        TopicId[] removed = [.. topics.Select(static topic => topic.Id)];

        // Each command is awaited by itself, so that the simulation's brokers stay on their thread.
        await Task.WhenAll(shards.SelectMany(
            _ => removed.Chunk(TopicsAtOnce),
            async (shard, ids) => await shard.SubmitAsync(ShardCommand.NewRemoveTopics(ids), Payload.None, timeout)));
        await Task.WhenAll(removed.Select(
            async id => await catalog.SubmitAsync(CatalogCommand.NewConfirmTopicRemoved(id), Payload.None, timeout)));
    }
}
