using Tansu.Domain;

namespace Tansu.Broker.Core;

/// <summary>The offset from which a group has yet to read a partition. A share group's commit time is -1.</summary>
internal readonly record struct GroupPosition(Topic Topic, int Partition, long Offset, long CommitTimeMs)
{
    /// <summary>A share group's progress, which includes the finished records after the offset.</summary>
    public SharePartition? Share { get; init; }

    /// <summary>The partition's key.</summary>
    public TopicPartition Key => new(Topic.Id, Partition);

    /// <summary>The lag in records. Deleted records do not count.</summary>
    public long LagIn(Partition partition) => Share is null
        ? Math.Max(0, partition.HighWatermark - Math.Max(Offset, partition.LogStartOffset))
        : SharePartitionModule.lag(partition.LogStartOffset, partition.HighWatermark, Share);
}

/// <summary>Finds a group's positions. A partition without an offset, or with a negative one, has none.</summary>
internal static class GroupProgress
{
    /// <summary>The topics in which a group has offsets.</summary>
    public static IEnumerable<Topic> TopicsOf(Group group, CatalogState catalog) =>
        TopicsOf(group, catalog.TopicsById.GetValueOrDefault);

    /// <summary>The group's positions in all topics.</summary>
    public static IEnumerable<GroupPosition> PositionsOf(Group group, CatalogState catalog) =>
        PositionsOf(group, catalog.TopicsById.GetValueOrDefault);

    /// <summary>The group's positions in the topics that a lookup finds.</summary>
    public static IEnumerable<GroupPosition> PositionsOf(Group group, Func<TopicId, Topic?> find) => group.Kind.IsShare
        ? TopicsOf(group, find).SelectMany(topic => PositionsIn(group, topic))
        : from one in @group.Offsets
          where one.Value.Offset >= 0
          let topic = find(one.Key.TopicId)
          where topic is not null && topic.Has(one.Key.Partition)
          select new GroupPosition(topic, one.Key.Partition, one.Value.Offset, one.Value.CommitTimeMs);

    /// <summary>The group's positions in one topic.</summary>
    public static IEnumerable<GroupPosition> PositionsIn(Group group, Topic topic) => group.Kind.IsShare
        ? ShareState.progressIn(new(topic.Name, topic.Id.Value, topic.PartitionCount), ShareState.ofGroup(group))
            .Where(one => topic.Has(one.Key))
            .Select(one => new GroupPosition(topic, one.Key, one.Value.ShareStartOffset, -1) { Share = one.Value })
        : Enumerable.Range(0, topic.PartitionCount)
            .Select(index => group.Offsets.TryGetValue(new(topic.Id, index), out var committed)
                ? new GroupPosition(topic, index, committed.Offset, committed.CommitTimeMs)
                : new GroupPosition(topic, index, -1, -1))
            .Where(static one => one.Offset >= 0);

    /// <summary>A group's rank in a full table, by some of its positions. An archived group is null.</summary>
    public static long RankOf(Group? group, IEnumerable<GroupPosition> positions) =>
        TimeLag.rankOf(group, positions.Select(static one => one.CommitTimeMs).DefaultIfEmpty().Max());

    private static IEnumerable<Topic> TopicsOf(Group group, Func<TopicId, Topic?> find) => group.Offsets.Keys
        .Select(static key => key.TopicId)
        .Concat(ShareState.ofGroup(group).Progress.Select(static topic => TopicId.NewTopicId(topic.Key)))
        .Distinct()
        .Select(find)
        .OfType<Topic>();
}
