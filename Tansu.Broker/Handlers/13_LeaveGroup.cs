using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// LeaveGroup (API key 13). Version 3 brought many members in one request, also by instance id (KIP-345), 4 flexible
/// encoding, 5 reasons (KIP-800).
/// </summary>
internal sealed class LeaveGroupHandler(GroupAccess broker) : Handler<LeaveGroupRequest, LeaveGroupResponse>
{
    private const short FirstVersionWithManyMembers = 3;

    public override async ValueTask<LeaveGroupResponse?> HandleAsync(
        RequestContext context,
        LeaveGroupRequest request)
    {
        if (broker.Check(context, Operation.Read, ResourceType.Group, request.GroupId) is var denied and not ErrorCode.None)
        {
            return new LeaveGroupResponse { ErrorCode = denied };
        }

        if (request.GroupId.Length == 0)
        {
            return new LeaveGroupResponse { ErrorCode = ErrorCode.InvalidGroupId };
        }

        var isMany = context.Version >= FirstVersionWithManyMembers;
        LeavingMember[] leaving = isMany
            ? Array.ConvertAll(request.Members, static member => new LeavingMember(member.MemberId, member.GroupInstanceId))
            : [new LeavingMember(request.MemberId, null)];
        var (reply, error) = await broker.AskGroupAsync(context, Operation.Read, request.GroupId, GroupCommand.NewLeave(leaving));
        if (reply is not GroupReply.MembersLeft left)
        {
            return new LeaveGroupResponse { ErrorCode = error };
        }

        if (!isMany)
        {
            return new LeaveGroupResponse { ErrorCode = Groups.ErrorOf(left.refusals[0]) };
        }

        var members = leaving.Zip(left.refusals, static (member, refusal) => new LeaveGroupResponse.MemberResponse
        {
            MemberId = member.MemberId,
            GroupInstanceId = member.InstanceId,
            ErrorCode = Groups.ErrorOf(refusal),
        });
        return new LeaveGroupResponse { Members = [.. members] };
    }
}
