using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Broker.Shares;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>ShareGroupHeartbeat (API key 76, KIP-932).</summary>
internal sealed class ShareGroupHeartbeatHandler(ShareAccess broker, GroupAccess groups)
    : Handler<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>
{
    public override async ValueTask<ShareGroupHeartbeatResponse?> HandleAsync(
        RequestContext context,
        ShareGroupHeartbeatRequest request)
    {
        var error = Judge(context, request);
        if (error.Code != ErrorCode.None)
        {
            return new ShareGroupHeartbeatResponse { ErrorCode = error.Code, ErrorMessage = error.Message };
        }

        var (shard, denied) = groups.Coordinate(context, request.GroupId);
        if (shard is null)
        {
            return new ShareGroupHeartbeatResponse { ErrorCode = denied };
        }

        broker.Messages.CheckGroupData(context);
        var settings = broker.SettingsOf(request.GroupId);
        var session = GroupMemberModule.create(
            request.MemberId, null, context.ClientId ?? "", Groups.HostOf(context), settings.ShareSessionMs, 0);
        string[]? named = request.SubscribedTopicNames is { } names ? [.. names.Distinct().Order(StringComparer.Ordinal)] : null;
        ShareHeartbeat BeatIn(Group group)
        {
            var subscription = named ?? ShareState.subscriptionOf(request.MemberId, ShareState.ofGroup(group));
            return new(session, request.MemberEpoch, request.RackId, named is not null, subscription, broker.TopicsOf(subscription));
        }

        // A broker with an old catalog must not take partitions away that another broker has assigned.
        var known = shard.Groups.Find(request.GroupId) ?? GroupModule.initial;
        await (named is null && ShareRules.knowsTopics(BeatIn(known), ShareState.ofGroup(known))
            ? broker.RenewCatalogAsync()
            : broker.CatchUpCatalogAsync());
        (var reply, error) = await ShareRequests.AskAsync(request.GroupId, () => shard.Groups.HeartbeatAsync(
            request.GroupId, request.MemberId, group => ShareRules.judge(BeatIn(group), group), broker.Settings.CoordinatorTimeout));
        return reply is not GroupReply.ShareAnswered { reply: ShareReply.Beaten beaten }
            ? new ShareGroupHeartbeatResponse { ErrorCode = error.Code, ErrorMessage = error.Message }
            : new ShareGroupHeartbeatResponse
            {
                MemberId = request.MemberId,
                MemberEpoch = beaten.memberEpoch,
                HeartbeatIntervalMs = settings.ShareHeartbeatMs,
                Assignment = beaten.assignment.IsNone ? null : new()
                {
                    TopicPartitions = [.. beaten.assignment.Value.Select(static topic =>
                        new ShareGroupHeartbeatResponse.TopicPartition { TopicId = topic.Key, Partitions = topic.Value })],
                },
            };
    }

    private ShareError Judge(RequestContext context, ShareGroupHeartbeatRequest request) =>
        broker.JudgeMember(context, request.GroupId, request.MemberId) is { Code: not ErrorCode.None } refused ? refused
        : request.MemberEpoch < -1 ? new(ErrorCode.InvalidRequest, "MemberEpoch is invalid.")
        : request.RackId is "" ? new(ErrorCode.InvalidRequest, "RackId can't be empty.")
        : request.MemberEpoch == 0 && request.SubscribedTopicNames is null or []
            ? new(ErrorCode.InvalidRequest, "SubscribedTopicNames must be set in first request.")
        : Array.Exists(request.SubscribedTopicNames ?? [], name => broker.Check(context, Operation.Describe, ResourceType.Topic, name) != ErrorCode.None)
            ? new(ErrorCode.TopicAuthorizationFailed)
        : default;
}
