using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>Heartbeat (API key 12). Version 3 brought static members (KIP-345), 4 flexible encoding.</summary>
internal sealed class HeartbeatHandler(GroupAccess broker) : Handler<HeartbeatRequest, HeartbeatResponse>
{
    public override async ValueTask<HeartbeatResponse?> HandleAsync(
        RequestContext context,
        HeartbeatRequest request)
    {
        var (shard, denied) = broker.Coordinate(context, request.GroupId, mayMove: true);
        if (shard is not null && request.GroupId.Length == 0)
        {
            return new HeartbeatResponse { ErrorCode = ErrorCode.InvalidGroupId };
        }

        return new HeartbeatResponse
        {
            ErrorCode = shard is null ? denied : await CoordinatorCalls.GuardAsync(async () =>
            {
                var refusal = await shard.Groups.HeartbeatAsync(
                    request.GroupId,
                    request.MemberId,
                    request.GroupInstanceId,
                    request.GenerationId,
                    broker.Settings.CatchUpTimeout);
                return refusal is null ? ErrorCode.None : Errors.Of(refusal);
            }),
        };
    }
}
