using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Broker.Shares;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>ShareGroupDescribe (API key 77, KIP-932).</summary>
internal sealed class ShareGroupDescribeHandler(GroupAccess broker) : Handler<ShareGroupDescribeRequest, ShareGroupDescribeResponse>
{
    /// <summary>A shared item of an assignment: its reference, and its id and lengths in the reply.</summary>
    private const int TopicBytes = 28;

    public override async ValueTask<ShareGroupDescribeResponse?> HandleAsync(
        RequestContext context,
        ShareGroupDescribeRequest request)
    {
        var error = await broker.CatchUpCoordinatorsAsync(request.GroupIds);
        await broker.Messages.HoldResponseAsync(
            context, request.GroupIds.Select(groupId => BytesOf(Describe(context, request, groupId, error))));
        return new ShareGroupDescribeResponse { Groups = Array.ConvertAll(request.GroupIds, groupId => Describe(context, request, groupId, error)) };
    }

    private static long BytesOf(ShareGroupDescribeResponse.Group group)
    {
        var seen = new HashSet<ShareGroupDescribeResponse.TopicPartition>();
        return group.Members.Sum(member =>
            MessageBudget.ItemOf(member.ClientId) + MessageBudget.BytesOf(member.RackId)
            + member.SubscribedTopicNames.Sum(static name => 1 + MessageBudget.BytesOf(name))
            + member.Assignment.TopicPartitions.Sum(topic => (seen.Add(topic) ? MessageBudget.ItemBytes : TopicBytes)
                + MessageBudget.BytesOf(topic.TopicName) + (4L * topic.Partitions.Length)));
    }

    private static ShareGroupDescribeResponse.Member[] DescribeMembers(ShareGroup share, Group group)
    {
        // Members that share a partition also share its item, since a large group has one for each member and topic.
        var items = new Dictionary<(Guid, int[]), ShareGroupDescribeResponse.TopicPartition>();
        return [.. share.Sharers.Select(one => Describe(share, group.Members[one.Key], one.Value, ItemOf))];

        ShareGroupDescribeResponse.TopicPartition ItemOf(ShareTopic topic, int[] partitions)
        {
            if (!items.TryGetValue((topic.SharedId, partitions), out var item))
            {
                item = new() { TopicId = topic.SharedId, TopicName = topic.SharedName, Partitions = partitions };
                items.Add((topic.SharedId, partitions), item);
            }

            return item;
        }
    }

    private static ShareGroupDescribeResponse.Member Describe(
        ShareGroup share,
        GroupMember session,
        ShareMember member,
        Func<ShareTopic, int[], ShareGroupDescribeResponse.TopicPartition> itemOf) => new()
        {
            MemberId = session.MemberId,
            RackId = member.ShareRackId,
            MemberEpoch = share.SharedAtEpoch,
            ClientId = session.ClientId,
            ClientHost = session.ClientHost,
            SubscribedTopicNames = member.ShareSubscription,
            Assignment = new()
            {
                TopicPartitions =
                [
                    .. from topic in share.SharedTopics.Values
                       where member.ShareAssignment.ContainsKey(topic.SharedId)
                       select itemOf(topic, member.ShareAssignment[topic.SharedId]),
                ],
            },
        };

    private ShareGroupDescribeResponse.Group Describe(RequestContext context, ShareGroupDescribeRequest request, string groupId, ErrorCode code)
    {
        var (shard, denied) = broker.FindGroup(context, Operation.Describe, groupId);
        var group = shard?.Groups.Find(groupId);
        var share = ShareState.ofGroup(group ?? GroupModule.initial);
        var error = shard is null ? new ShareError(denied)
            : code != ErrorCode.None ? new ShareError(code)
            : groupId.Length == 0 ? new ShareError(ErrorCode.InvalidGroupId)
            : group is not { Kind.IsShare: true } ? ShareRequests.ErrorOf(group is null ? Refusal.GroupIdNotFound : ShareRules.otherKind, groupId)
            : share.Sharers.Count > 0
                && share.SharedTopics.Keys.Any(name => broker.Check(context, Operation.Describe, ResourceType.Topic, name) != ErrorCode.None)
                ? new ShareError(ErrorCode.TopicAuthorizationFailed, "The group has described topic(s) that the client is not authorized to describe.")
            : default;
        return group is null || error.Code != ErrorCode.None
            ? new ShareGroupDescribeResponse.Group { GroupId = groupId, ErrorCode = error.Code, ErrorMessage = error.Message }
            : new ShareGroupDescribeResponse.Group
            {
                GroupId = groupId,
                GroupState = GroupKinds.stateName(group),
                GroupEpoch = group.Generation,
                AssignmentEpoch = share.SharedAtEpoch,
                AssignorName = "simple",
                Members = DescribeMembers(share, group),
                AuthorizedOperations = request.IncludeAuthorizedOperations
                    ? broker.AllowedOperations(context, ResourceType.Group, groupId)
                    : AuthorizedOperations.NotAsked,
            };
    }
}
