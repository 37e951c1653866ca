using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using static Tansu.Codec.Messages.ConsumerGroupDescribeResponse;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ConsumerGroupDescribe (API key 69, KIP-848). Version 1 brought the type of a member (KIP-1099). For a classic group
/// clients ask again with DescribeGroups.
/// </summary>
internal sealed class ConsumerGroupDescribeHandler(GroupAccess groupAccess, TopicAccess topicAccess)
    : Handler<ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse>
{
    public override async ValueTask<ConsumerGroupDescribeResponse?> HandleAsync(
        RequestContext context,
        ConsumerGroupDescribeRequest request)
    {
        var (find, error) = await groupAccess.ReadGroupsAsync(context, request.GroupIds);
        await groupAccess.Messages.HoldResponseAsync(
            context, request.GroupIds.SelectMany(id => BytesOf(find(id) ?? GroupModule.initial)));
        return new ConsumerGroupDescribeResponse
        {
            Groups = Array.ConvertAll(request.GroupIds, id => Describe(context, request, id, find(id), error)),
        };
    }

    private static DescribedGroup Refuse(string groupId, ErrorCode error, string? message = null) =>
        new() { GroupId = groupId, ErrorCode = error, ErrorMessage = message };

    private static Assignment Describe(IEnumerable<TopicPartition> partitions, Dictionary<TopicId, string> names) => new()
    {
        TopicPartitions =
        [
            .. from key in partitions
               where names.ContainsKey(key.TopicId)
               group key.Partition by key.TopicId into topic
               select new TopicPartitions { TopicId = topic.Key.Value, TopicName = names[topic.Key], Partitions = [.. topic.Order()] },
        ],
    };

    private static Member Describe(GroupMember session, ConsumerMember member, Dictionary<TopicId, string> names) => new()
    {
        MemberId = session.MemberId,
        InstanceId = session.InstanceId,
        RackId = member.Subscription.RackId,
        MemberEpoch = member.Progress.Epoch,
        ClientId = session.ClientId,
        ClientHost = session.ClientHost,
        SubscribedTopicNames = member.Subscription.Names,
        SubscribedTopicRegex = member.Subscription.Regex,
        Assignment = Describe(member.Progress.Assigned.Select(static held => held.Key), names),
        TargetAssignment = Describe(member.Target, names),
        MemberType = (sbyte)(GroupMemberModule.isClassic(session) ? 0 : 1),
    };

    /// <summary>The memory of each member in the response, as if each partition had a topic of its own.</summary>
    private static IEnumerable<long> BytesOf(Group group)
    {
        var consumers = ConsumerState.ofGroup(group);
        var topicBytes = MessageBudget.ItemBytes + consumers.Topics.Keys.Select(MessageBudget.BytesOf).DefaultIfEmpty().Max();
        return from one in consumers.Members
               let session = @group.Members[one.Key]
               let wishes = one.Value.Subscription
               let partitions = one.Value.Progress.Assigned.Length + one.Value.Target.Length
               select (3 * MessageBudget.ItemBytes) + (8L * partitions) + (topicBytes * Math.Min(partitions, 2 * consumers.Topics.Count))
                   + wishes.Names.Concat([one.Key, session.InstanceId, session.ClientId, wishes.Regex, wishes.RackId]).Sum(MessageBudget.BytesOf);
    }

    private DescribedGroup Describe(
        RequestContext context, ConsumerGroupDescribeRequest request, string groupId, Group? group, ErrorCode error)
    {
        var (shard, denied) = groupAccess.FindGroup(context, Operation.Describe, groupId);
        if (shard is null || error != ErrorCode.None)
        {
            return Refuse(groupId, shard is null ? denied : error);
        }

        if (group?.Kind is not GroupKind.Consumers { consumers: var consumers })
        {
            return Refuse(
                groupId, ErrorCode.GroupIdNotFound, group is null ? $"Group {groupId} not found." : $"Group {groupId} is not a consumer group.");
        }

        var names = consumers.Topics.Values.Where(static topic => topic.PartitionCount > 0).ToDictionary(static topic => topic.Id, static topic => topic.Name);
        if (names.Values.Any(name => topicAccess.Check(context, Operation.Describe, ResourceType.Topic, name) != ErrorCode.None))
        {
            return Refuse(groupId, ErrorCode.TopicAuthorizationFailed, "The group has topics that the client is not authorized to describe.");
        }

        return new DescribedGroup
        {
            GroupId = groupId,
            GroupState = GroupKinds.stateName(group),
            GroupEpoch = group.Generation,
            AssignmentEpoch = group.Members.IsEmpty ? group.Generation : consumers.AssignmentEpoch,
            AssignorName = ConsumerState.assignorOf(consumers),
            Members = [.. consumers.Members.Select(one => Describe(group.Members[one.Key], one.Value, names))],
            AuthorizedOperations = request.IncludeAuthorizedOperations
                ? groupAccess.AllowedOperations(context, ResourceType.Group, groupId)
                : AuthorizedOperations.NotAsked,
        };
    }
}
