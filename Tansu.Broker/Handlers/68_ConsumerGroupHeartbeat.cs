using Microsoft.FSharp.Core;
using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Log;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ConsumerGroupHeartbeat (API key 68, KIP-848). Version 1 brought regular expressions, and member ids that the client
/// makes (KIP-1082).
/// </summary>
internal sealed class ConsumerGroupHeartbeatHandler(GroupAccess groupAccess, SubscriptionAccess subscriptions)
    : Handler<ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse>
{
    /// <summary>The interval for a member that waits for partitions, which nobody reads until it asks again.</summary>
    private const int WaitingIntervalMs = 500;

    public override async ValueTask<ConsumerGroupHeartbeatResponse?> HandleAsync(
        RequestContext context,
        ConsumerGroupHeartbeatRequest request)
    {
        groupAccess.Messages.CheckGroupData(context);
        var (shard, denied) = groupAccess.Coordinate(context, request.GroupId, mayMove: true);
        if (shard is null)
        {
            return Refuse(denied, null);
        }

        if (context.Version == 0 && request is { MemberEpoch: 0, MemberId: "" })
        {
            request.MemberId = RandomGuid.Next().ToString("N");
        }

        var known = ConsumerState.memberOf(request.MemberId, shard.Groups.Find(request.GroupId) ?? GroupModule.initial);

        // A client whose broker was paused may have got further partitions over another connection.
        if (request.TopicPartitions is not null && request.MemberEpoch >= 0 && context.Connection.IsClientGone())
        {
            return null;
        }

        var mayBeNew = request.SubscribedTopicRegex is { Length: > 0 }
            || Array.Exists(request.SubscribedTopicNames ?? [], name => !subscriptions.Knows(byId: false, default, name));
        await (mayBeNew ? subscriptions.CatchUpCatalogAsync() : subscriptions.RenewConfigsAndAclsAsync());
        try
        {
            return Check(context, request) ?? await AskAsync(context, request, shard, known.ProgressEntry);
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Heartbeat) is var (error, message))
        {
            return Refuse(error, message);
        }
    }

    private static ConsumerGroupHeartbeatResponse Refuse(ErrorCode error, string? message) =>
        new() { ErrorCode = error, ErrorMessage = message };

    private static ConsumerGroupHeartbeatResponse.AssignmentData Describe(TopicPartition[] assignment) => new()
    {
        TopicPartitions =
        [
            .. assignment.GroupBy(static key => key.TopicId.Value).Select(static topic => new ConsumerGroupHeartbeatResponse.TopicPartitionsData
            {
                TopicId = topic.Key,
                Partitions = [.. topic.Select(static key => key.Partition)],
            }),
        ],
    };

    private ConsumerGroupHeartbeatResponse? Check(RequestContext context, ConsumerGroupHeartbeatRequest request)
    {
        if (Array.Exists(
            request.SubscribedTopicNames ?? [],
            name => subscriptions.Check(context, Operation.Describe, ResourceType.Topic, name) != ErrorCode.None))
        {
            return Refuse(ErrorCode.TopicAuthorizationFailed, null);
        }

        if (string.IsNullOrWhiteSpace(request.GroupId))
        {
            return Refuse(ErrorCode.InvalidRequest, "GroupId can't be empty.");
        }

        return request.SubscribedTopicRegex is { Length: > 0 } regex && subscriptions.Match(context, regex).Problem is { } problem
            ? Refuse(ErrorCode.InvalidRegularExpression, $"SubscribedTopicRegex is not a valid regular expression: {problem}.")
            : null;
    }

    private async Task<ConsumerGroupHeartbeatResponse> AskAsync(
        RequestContext context, ConsumerGroupHeartbeatRequest request, ClusterShard shard, long knownEntry)
    {
        var reply = await shard.Groups.HeartbeatAsync(
            request.GroupId,
            request.MemberId,
            group => ConsumerRules.judge(
                groupAccess.Settings.Groups, shard.Replica.NowMs, ToHeartbeat(context, request, group, knownEntry), group),
            groupAccess.Settings.CoordinatorTimeout,
            context.EndConnection);
        if (reply is GroupReply.GroupRefused refused)
        {
            return Refuse(Errors.Of(refused.refusal), Errors.Describe(refused.refusal));
        }

        var answer = ((GroupReply.ConsumersAnswered)reply).consumers;
        var intervalMs = answer.Epoch < 0 ? 0 : subscriptions.SettingOf(request.GroupId, "consumer.heartbeat.interval.ms");
        return new ConsumerGroupHeartbeatResponse
        {
            MemberId = request.MemberId,
            MemberEpoch = answer.Epoch,
            HeartbeatIntervalMs = answer.IsWaiting ? Math.Min(intervalMs, WaitingIntervalMs) : intervalMs,
            Assignment = answer.Assignment is null ? null : Describe(answer.Assignment.Value),
        };
    }

    private ConsumerHeartbeat ToHeartbeat(RequestContext context, ConsumerGroupHeartbeatRequest request, Group group, long knownEntry)
    {
        var regex = ConsumerRules.regexOf(request.MemberId, request.SubscribedTopicRegex, group);
        var (matched, problem) = regex.Length > 0 ? subscriptions.Match(context, regex) : ([], null);
        var owned = request.TopicPartitions?.SelectMany(
            static topic => topic.Partitions.Select(number => new TopicPartition(TopicId.NewTopicId(topic.TopicId), number)));
        var names = ConsumerRules.topicsToFind([.. request.SubscribedTopicNames ?? [], .. matched], group);
        return new ConsumerHeartbeat(
            request.MemberId,
            request.MemberEpoch,
            request.InstanceId,
            request.RackId,
            context.ClientId ?? "",
            Groups.HostOf(context),
            request.RebalanceTimeoutMs,
            request.SubscribedTopicNames is null ? null : FSharpOption<string[]>.Some(request.SubscribedTopicNames),
            request.SubscribedTopicRegex,
            request.ServerAssignor,
            owned is null ? null : FSharpOption<TopicPartition[]>.Some([.. owned]),

            // If new topics have made the expression too costly, the member keeps the topics that it has.
            Tuple.Create(problem is null ? regex : "", matched),
            Array.ConvertAll(names, subscriptions.FindSubscribed),
            knownEntry,
            subscriptions.SettingOf(request.GroupId, "consumer.session.timeout.ms"),
            subscriptions.SettingOf(request.GroupId, "consumer.assignment.interval.ms"));
    }
}
