using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeGroups (API key 15). Version 3 brought authorized operations, 4 static members (KIP-345), 5 flexible
/// encoding, 6 an error for unknown groups (KIP-1043).
/// </summary>
internal sealed class DescribeGroupsHandler(GroupAccess broker) : Handler<DescribeGroupsRequest, DescribeGroupsResponse>
{
    private const short FirstVersionWithGroupIdNotFound = 6;

    public override async ValueTask<DescribeGroupsResponse?> HandleAsync(
        RequestContext context,
        DescribeGroupsRequest request)
    {
        var (find, error) = await broker.ReadGroupsAsync(context, request.Groups);
        await broker.Messages.HoldResponseAsync(
            context, request.Groups.Select(id => BytesOf(Describe(context, request, id, find(id), error))));
        return new DescribeGroupsResponse
        {
            Groups = Array.ConvertAll(request.Groups, id => Describe(context, request, id, find(id), error)),
        };
    }

    private static long BytesOf(DescribeGroupsResponse.DescribedGroup group)
    {
        // The reply borrows the metadata that members share. Its repetitions count a quarter, to bound the length.
        var seen = new HashSet<ReadOnlyMemory<byte>>();
        return MessageBudget.BytesOf(group.ProtocolType) + MessageBudget.BytesOf(group.ProtocolData)
            + group.Members.Sum(member => MessageBudget.ItemOf(member.MemberId)
                + MessageBudget.BytesOf(member.GroupInstanceId)
                + MessageBudget.BytesOf(member.ClientId)
                + (member.MemberMetadata.Length / (seen.Add(member.MemberMetadata) ? 1 : 4))
                + member.MemberAssignment.Length);
    }

    private static DescribeGroupsResponse.DescribedGroupMember Describe(Group group, GroupMember member) => new()
    {
        MemberId = member.MemberId,
        GroupInstanceId = member.InstanceId,
        ClientId = member.ClientId,
        ClientHost = member.ClientHost,

        // The metadata depends on the protocol, which is open during a rebalance. The assignments stay until the next
        // generation.
        MemberMetadata = group.Classic.Phase.IsStable
            ? Array.Find(member.Protocols, protocol => protocol.Name == group.Classic.ProtocolName)?.Metadata ?? []
            : [],
        MemberAssignment = member.Assignment,
    };

    private DescribeGroupsResponse.DescribedGroup Describe(
        RequestContext context, DescribeGroupsRequest request, string groupId, Group? group, ErrorCode error)
    {
        var (shard, denied) = broker.FindGroup(context, Operation.Describe, groupId);
        if (shard is null || error != ErrorCode.None)
        {
            return new DescribeGroupsResponse.DescribedGroup { GroupId = groupId, ErrorCode = shard is null ? denied : error };
        }

        if (group is null || !GroupModule.isClassic(group))
        {
            return context.Version < FirstVersionWithGroupIdNotFound
                ? new DescribeGroupsResponse.DescribedGroup
                {
                    GroupId = groupId,
                    GroupState = "Dead",
                    AuthorizedOperations = OperationsFor(context, request, groupId),
                }
                : new DescribeGroupsResponse.DescribedGroup
                {
                    GroupId = groupId,
                    GroupState = "Dead",
                    ErrorCode = ErrorCode.GroupIdNotFound,
                    ErrorMessage = group is null ? $"Group {groupId} not found." : $"Group {groupId} is not a classic group.",
                };
        }

        return new DescribeGroupsResponse.DescribedGroup
        {
            GroupId = groupId,
            GroupState = GroupKinds.stateName(group),
            ProtocolType = group.ProtocolType ?? "",
            ProtocolData = group.Classic.Phase.IsStable ? group.Classic.ProtocolName ?? "" : "",
            Members = [.. group.Members.Values.Select(member => Describe(group, member))],
            AuthorizedOperations = OperationsFor(context, request, groupId),
        };
    }

    private int OperationsFor(RequestContext context, DescribeGroupsRequest request, string groupId) => request.IncludeAuthorizedOperations
        ? broker.AllowedOperations(context, ResourceType.Group, groupId)
        : AuthorizedOperations.NotAsked;
}
