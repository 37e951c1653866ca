using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DeleteGroups (API key 42). Version 2 is flexible, 3 brought a message. It stays null, so that clients write their
/// own.
/// </summary>
internal sealed class DeleteGroupsHandler(GroupAccess broker) : Handler<DeleteGroupsRequest, DeleteGroupsResponse>
{
    public override async ValueTask<DeleteGroupsResponse?> HandleAsync(
        RequestContext context,
        DeleteGroupsRequest request)
    {
        var begunAtMs = broker.NowMs;
        var results = await SideBySide.RunAsync(request.GroupsNames, async groupId => new DeleteGroupsResponse.DeletableGroupResult
        {
            GroupId = groupId,
            ErrorCode = (await broker.AskGroupAsync(context, Operation.Delete, groupId, GroupCommand.DeleteGroup)).Error,
        });
        await broker.AuditAsync(
            context,
            "delete group",
            results.Where(static one => one.ErrorCode == ErrorCode.None).Select(static one => (one.GroupId, "")),
            begunAtMs);
        return new DeleteGroupsResponse { Results = results };
    }
}
