using Tansu.Broker.Access;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// OffsetFetch (API key 9). Version 2 brought all topics of a group and an error for the group, 5 leader epochs, 6
/// flexible encoding, 7 stable offsets (KIP-447). Version 8 brought many groups (KIP-709), 9 members of KIP-848's
/// groups, 10 topic ids.
/// </summary>
internal sealed class OffsetFetchHandler(GroupAccess groupAccess, TopicAccess topicAccess)
    : Handler<OffsetFetchRequest, OffsetFetchResponse>
{
    private const short FirstVersionWithGroupError = 2;
    private const short FirstVersionWithManyGroups = 8;
    private const short FirstVersionWithTopicIds = 10;

    public override async ValueTask<OffsetFetchResponse?> HandleAsync(
        RequestContext context,
        OffsetFetchRequest request)
    {
        var wanted = context.Version >= FirstVersionWithManyGroups ? request.Groups : [OnlyGroup(request)];
        var byId = context.Version >= FirstVersionWithTopicIds;
        if (Array.Exists(wanted, group => group.Topics is { } topics && Array.Exists(topics, topic => !topicAccess.Knows(byId, topic.TopicId, topic.Name))))
        {
            await topicAccess.CatchUpCatalogAsync();
        }

        // The new reader of a partition must see the last commit of the previous one, which another broker may have
        // taken.
        var (find, error) = await groupAccess.ReadGroupsAsync(
            context, [.. wanted.Select(static one => one.GroupId)], needsOffsets: true);
        Group Known(OffsetFetchRequest.OffsetFetchRequestGroup group) => find(group.GroupId) ?? GroupModule.initial;
        await groupAccess.Messages.HoldResponseAsync(
            context, wanted.SelectMany(group => BytesOf(context, byId, group, Known(group))));
        if (error == ErrorCode.None && Array.Exists(wanted, group => HasUnknownTopics(group, Known(group))))
        {
            await topicAccess.CatchUpCatalogAsync();
        }

        var groups = Array.ConvertAll(
            wanted, group => Answer(context, byId, request.RequireStable, group, Known(group), error));
        return context.Version >= FirstVersionWithManyGroups
            ? new OffsetFetchResponse { Groups = groups }
            : new OffsetFetchResponse
            {
                ErrorCode = groups[0].ErrorCode,
                Topics = groups[0].ErrorCode != ErrorCode.None && context.Version < FirstVersionWithGroupError
                    ? Failed(request, groups[0].ErrorCode)
                    : Array.ConvertAll(groups[0].Topics, OnlyTopic),
            };
    }

    private static OffsetFetchRequest.OffsetFetchRequestGroup OnlyGroup(OffsetFetchRequest request) => new()
    {
        GroupId = request.GroupId,
        Topics = request.Topics is null
            ? null
            : Array.ConvertAll(request.Topics, static topic => new OffsetFetchRequest.OffsetFetchRequestTopics
            {
                Name = topic.Name,
                PartitionIndexes = topic.PartitionIndexes,
            }),
    };

    private static OffsetFetchResponse.OffsetFetchResponseTopic OnlyTopic(OffsetFetchResponse.OffsetFetchResponseTopics topic) => new()
    {
        Name = topic.Name,
        Partitions = Array.ConvertAll(topic.Partitions, static partition => new OffsetFetchResponse.OffsetFetchResponsePartition
        {
            PartitionIndex = partition.PartitionIndex,
            CommittedOffset = partition.CommittedOffset,
            CommittedLeaderEpoch = partition.CommittedLeaderEpoch,
            Metadata = partition.Metadata,
            ErrorCode = partition.ErrorCode,
        }),
    };

    /// <summary>Writes the group's error into each partition, since version 1 has no other place for it.</summary>
    private static OffsetFetchResponse.OffsetFetchResponseTopic[] Failed(OffsetFetchRequest request, ErrorCode error) => Array.ConvertAll(
        request.Topics ?? [],
        topic => new OffsetFetchResponse.OffsetFetchResponseTopic
        {
            Name = topic.Name,
            Partitions = Array.ConvertAll(topic.PartitionIndexes, partition => new OffsetFetchResponse.OffsetFetchResponsePartition
            {
                PartitionIndex = partition,
                CommittedOffset = Absent.Offset,
                ErrorCode = error,
            }),
        });

    private static OffsetFetchResponse.OffsetFetchResponsePartitions Describe(int partition, CommittedOffset? offset) => new()
    {
        PartitionIndex = partition,
        CommittedOffset = offset?.Offset ?? Absent.Offset,
        CommittedLeaderEpoch = offset?.LeaderEpoch ?? -1,
        Metadata = offset?.Metadata ?? "",
    };

    /// <summary>
    /// Describes an offset. A client that requires stable offsets does not get one that an open transaction is about to
    /// change (KIP-447).
    /// </summary>
    private static OffsetFetchResponse.OffsetFetchResponsePartitions Describe(bool requiresStable, Group group, TopicPartition partition)
    {
        if (requiresStable && GroupModule.isUnstable(partition, group))
        {
            var unstable = Describe(partition.Partition, null);
            unstable.ErrorCode = ErrorCode.UnstableOffsetCommit;
            return unstable;
        }

        return Describe(partition.Partition, group.Offsets.TryGetValue(partition, out var offset) ? offset : null);
    }

    /// <summary>The memory for each offset of a group in the response. Named partitions have been counted.</summary>
    private IEnumerable<long> BytesOf(
        RequestContext context, bool byId, OffsetFetchRequest.OffsetFetchRequestGroup wanted, Group found)
    {
        return wanted.Topics is null
            ? found.Offsets.Values.Select(static offset => MessageBudget.ItemBytes + MessageBudget.BytesOf(offset.Metadata))
            : from named in wanted.Topics
              let topic = topicAccess.FindTopic(context, Operation.Describe, byId, named.TopicId, named.Name).Topic
              where topic is not null
              from partition in named.PartitionIndexes
              select MessageBudget.BytesOf(found.Offsets.GetValueOrDefault(new TopicPartition(topic.Id, partition)).Metadata);
    }

    /// <summary>
    /// Whether the request is about all topics of a group, and another broker may have just created some of them.
    /// </summary>
    private bool HasUnknownTopics(OffsetFetchRequest.OffsetFetchRequestGroup wanted, Group group) =>
        wanted.Topics is null
        && group.Offsets.Keys.Any(partition => !topicAccess.Knows(byId: true, partition.TopicId.Value, name: null));

    private OffsetFetchResponse.OffsetFetchResponseGroup Answer(
        RequestContext context,
        bool byId,
        bool requiresStable,
        OffsetFetchRequest.OffsetFetchRequestGroup wanted,
        Group group,
        ErrorCode error)
    {
        var (shard, denied) = groupAccess.FindGroup(context, Operation.Describe, wanted.GroupId);
        if (shard is null || error != ErrorCode.None)
        {
            return new OffsetFetchResponse.OffsetFetchResponseGroup { GroupId = wanted.GroupId, ErrorCode = shard is null ? denied : error };
        }

        if (ConsumerState.fetchProblem(wanted.MemberId, wanted.MemberEpoch, group) is { IsSome: true } problem)
        {
            return new OffsetFetchResponse.OffsetFetchResponseGroup { GroupId = wanted.GroupId, ErrorCode = Errors.Of(problem.Value) };
        }

        return new OffsetFetchResponse.OffsetFetchResponseGroup
        {
            GroupId = wanted.GroupId,
            Topics = wanted.Topics is null
                ? All(context, requiresStable, group)
                : Array.ConvertAll(wanted.Topics, topic => Some(context, byId, requiresStable, group, topic)),
        };
    }

    private OffsetFetchResponse.OffsetFetchResponseTopics Some(
        RequestContext context,
        bool byId,
        bool requiresStable,
        Group group,
        OffsetFetchRequest.OffsetFetchRequestTopics wanted)
    {
        var (topic, error) = topicAccess.FindTopic(context, Operation.Describe, byId, wanted.TopicId, wanted.Name);
        if (error == ErrorCode.UnknownTopicId && context.Connection.Has(Quirk.KeepsUnknownTopicIds))
        {
            // A restore may have replaced the topic. After its timeout, the client might apply auto.offset.reset.
            context.EndConnection();
        }

        return new OffsetFetchResponse.OffsetFetchResponseTopics
        {
            Name = wanted.Name,
            TopicId = wanted.TopicId,
            Partitions = Array.ConvertAll(wanted.PartitionIndexes, partition =>
            {
                if (topic is not null)
                {
                    return Describe(requiresStable, group, new TopicPartition(topic.Id, partition));
                }

                // A topic that does not exist has no committed offset, which is no error.
                var unknown = Describe(partition, null);
                unknown.ErrorCode = error == ErrorCode.UnknownTopicOrPartition ? ErrorCode.None : error;
                return unknown;
            }),
        };
    }

    /// <summary>All committed offsets of topics that exist and that the client may see.</summary>
    private OffsetFetchResponse.OffsetFetchResponseTopics[] All(RequestContext context, bool requiresStable, Group group)
    {
        var topics = new List<OffsetFetchResponse.OffsetFetchResponseTopics>();
        foreach (var committed in group.Offsets.GroupBy(static item => item.Key.TopicId.Value))
        {
            if (topicAccess.FindTopic(context, Operation.Describe, byId: true, committed.Key, name: null).Topic is { } topic)
            {
                topics.Add(new OffsetFetchResponse.OffsetFetchResponseTopics
                {
                    Name = topic.Name,
                    TopicId = committed.Key,
                    Partitions = [.. committed.OrderBy(static item => item.Key.Partition).Select(item => Describe(requiresStable, group, item.Key))],
                });
            }
        }

        return [.. topics];
    }
}
