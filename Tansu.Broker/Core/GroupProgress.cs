using Tansu.Domain;

namespace Tansu.Broker.Core;

/// <summary>Finds the offsets from which a group has yet to read.</summary>
internal static class GroupProgress
{
    /// <summary>The topics in which a group has offsets.</summary>
    public static IEnumerable<Topic> TopicsOf(Group group, CatalogState catalog) => group.Offsets.Keys
        .Select(static key => key.TopicId)
        .Concat(ShareState.ofGroup(group).Progress.Select(static topic => TopicId.NewTopicId(topic.Key)))
        .Distinct()
        .Select(id => catalog.TopicsById.TryGetValue(id, out var topic) ? topic : null)
        .OfType<Topic>();

    /// <summary>
    /// The group's progress in a topic. A committed offset counts like the start offset of a share group, and a
    /// partition without one is left out.
    /// </summary>
    public static IEnumerable<(TopicPartition Key, SharePartition Progress)> In(Group group, Topic topic) =>
        group.Kind.IsShare
            ? ShareState.progressIn(new(topic.Name, topic.Id.Value, topic.PartitionCount), ShareState.ofGroup(group))
                .Select(partition => (new TopicPartition(topic.Id, partition.Key), partition.Value))
            : Enumerable.Range(0, topic.PartitionCount)
                .Select(index => new TopicPartition(topic.Id, index))
                .Where(key => group.Offsets.TryGetValue(key, out var committed) && committed.Offset >= 0)
                .Select(key => (key, SharePartitionModule.startingAt(group.Offsets[key].Offset)));
}
