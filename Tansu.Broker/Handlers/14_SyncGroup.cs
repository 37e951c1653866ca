using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// SyncGroup (API key 14). Version 3 brought static members (KIP-345), 4 flexible encoding, 5 protocol type and name
/// (KIP-559).
/// </summary>
internal sealed class SyncGroupHandler(GroupAccess broker) : Handler<SyncGroupRequest, SyncGroupResponse>
{
    private const short FirstVersionWithProtocol = 5;

    public override async ValueTask<SyncGroupResponse?> HandleAsync(
        RequestContext context,
        SyncGroupRequest request)
    {
        broker.Messages.CheckGroupData(context);

        // Clients of these versions must fill in both fields.
        if (context.Version >= FirstVersionWithProtocol && (request.ProtocolType is null || request.ProtocolName is null))
        {
            return new SyncGroupResponse { ErrorCode = ErrorCode.InconsistentGroupProtocol };
        }

        var (shard, denied) = broker.Coordinate(context, request.GroupId);
        if (shard is null)
        {
            return new SyncGroupResponse { ErrorCode = denied };
        }

        if (request.GroupId.Length == 0)
        {
            return new SyncGroupResponse { ErrorCode = ErrorCode.InvalidGroupId };
        }

        SyncGroupResponse? response = null;
        var error = await context.GuardWaitAsync(
            async token =>
            {
                var syncing = await shard.Groups.SyncAsync(
                    request.GroupId, ToSync(request), broker.Settings.CoordinatorTimeout, token);
                request.Assignments = [];
                context.ReleaseRequest();
                var progress = await syncing;
                response = progress switch
                {
                    SyncProgress.IsAssigned assigned => new SyncGroupResponse
                    {
                        ProtocolType = assigned.protocolType,
                        ProtocolName = assigned.protocolName,
                        Assignment = assigned.assignment,
                    },
                    SyncProgress.SyncFailed failed => new SyncGroupResponse { ErrorCode = Errors.Of(failed.refusal) },
                    _ => new SyncGroupResponse { ErrorCode = ErrorCode.UnknownServerError },
                };
                return ErrorCode.None;
            });
        return response ?? new SyncGroupResponse { ErrorCode = error };
    }

    private static GroupSync ToSync(SyncGroupRequest request) => new(
        request.MemberId,
        request.GroupInstanceId,
        request.GenerationId,
        request.ProtocolType,
        request.ProtocolName,
        Array.ConvertAll(request.Assignments, static given => (given.MemberId, given.Assignment.ToArray())));
}
