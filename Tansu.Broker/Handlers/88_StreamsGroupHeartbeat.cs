using System.Globalization;
using Microsoft.FSharp.Collections;
using Microsoft.FSharp.Core;
using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Log;
using static Tansu.Codec.Messages.StreamsGroupHeartbeatResponse;

namespace Tansu.Broker.Handlers;

/// <summary>
/// StreamsGroupHeartbeat (API key 88, KIP-1071). Version 1 brought the offsets by which warm-up tasks end, the request
/// for the topology's description, and the status for missing tags.
/// </summary>
internal sealed class StreamsGroupHeartbeatHandler(GroupAccess groupAccess, SubscriptionAccess topicAccess)
    : Handler<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse>
{
    /// <summary>The interval for a member that waits for tasks, which nobody runs until it asks again.</summary>
    private const int WaitingIntervalMs = 500;

    /// <summary>The interval of offsets from a member with warm-up tasks. Each report of progress is stored.</summary>
    private const int WarmupIntervalMs = 2000;

    /// <summary>The greatest age of the known end of a changelog that needs no read.</summary>
    private static readonly TimeSpan MaxEndAge = TimeSpan.FromSeconds(1);

    public override async ValueTask<StreamsGroupHeartbeatResponse?> HandleAsync(
        RequestContext context,
        StreamsGroupHeartbeatRequest request)
    {
        groupAccess.Messages.CheckGroupData(context);
        var (shard, denied) = groupAccess.Coordinate(context, request.GroupId, mayMove: true);
        if (shard is null)
        {
            return Refuse(denied, null);
        }

        var known = shard.Groups.Find(request.GroupId) ?? GroupModule.initial;
        if (StreamsRequests.ProblemOf(request) is { } problem)
        {
            return Refuse(problem);
        }

        // A client whose broker was paused may have got further tasks over another connection.
        if (request.ActiveTasks is not null && request.MemberEpoch >= 0 && context.Connection.IsClientGone())
        {
            return null;
        }

        // Streams gives up after two heartbeats without its source topics, so look for missing ones at the log's end.
        var topology = request.Topology is null ? null : StreamsRequests.ToTopology(request.Topology);
        var mayBeNew = Array.Exists(TopicsOf(topology, known), name => !topicAccess.Knows(byId: false, default, name));
        await (mayBeNew ? topicAccess.CatchUpCatalogAsync() : topicAccess.RenewConfigsAndAclsAsync());
        if (topology is not null && Check(context, topology) is { } refused)
        {
            return refused;
        }

        // A failed read is ignored, since an older end only lets a task move sooner.
        if (NeedsEnds(request, known, shard.Replica.NowMs))
        {
            await topicAccess.CatchUpAsync(MaxEndAge, ChangelogShardsOf(known));
        }

        try
        {
            var knownEntry = ConsumerState.memberOf(request.MemberId, known).ProgressEntry;
            var reply = await shard.Groups.HeartbeatAsync(
                request.GroupId,
                request.MemberId,
                group =>
                {
                    var nowMs = shard.Replica.NowMs;
                    var beat = ToHeartbeat(context, request, topology, group, knownEntry);
                    beat = NeedsEnds(request, group, nowMs) ? StreamsRules.withEnds(EndsOf, beat, group) : beat;
                    return StreamsRules.judge(groupAccess.Settings.Groups, nowMs, beat, group);
                },
                groupAccess.Settings.CoordinatorTimeout,
                context.EndConnection);
            return reply is GroupReply.StreamsAnswered answered
                ? await AnswerAsync(context, request, answered.streams, shard)
                : Refuse(((GroupReply.GroupRefused)reply).refusal);
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Heartbeat) is var (error, message))
        {
            return Refuse(error, message);
        }
    }

    private static StreamsGroupHeartbeatResponse Refuse(ErrorCode error, string? message) =>
        new() { ErrorCode = error, ErrorMessage = message is null ? null : StreamsRequests.Shorten(message) };

    private static StreamsGroupHeartbeatResponse Refuse(Refusal refusal) => Refuse(Errors.Of(refusal), Errors.Describe(refusal));

    /// <summary>The topics of the group's topology, or of the one that is to become the group's.</summary>
    private static string[] TopicsOf(StreamsTopology? brought, Group group) => brought is null || group.Kind.IsStreams
        ? [.. StreamsState.ofGroup(group).Active.Topics.Keys]
        : StreamsLayoutModule.topicsOf(brought);

    private static StatusData StatusOf(StreamsStatusCode code, string detail) =>
        new() { StatusCode = (sbyte)code, StatusDetail = StreamsRequests.Shorten(detail) };

    private static TaskIds[]? Describe(FSharpSet<StreamsTask>? tasks) => tasks is null
        ? null
        : StreamsRequests.BySubtopology(tasks, static (id, numbers) => new TaskIds { SubtopologyId = id, Partitions = numbers });

    private static TopicPartitions[] PartitionsOf(Group group, IEnumerable<StreamsTask> tasks) => Array.ConvertAll(
        StreamsState.partitionsOf(StreamsState.ofGroup(group), tasks),
        static topic => new TopicPartitions { Topic = topic.Item1, Partitions = topic.Item2 });

    /// <summary>The partitions that each endpoint answers interactive queries for.</summary>
    private static IEnumerable<EndpointPartitions> EndpointsOf(Group known) =>
        from one in StreamsState.ofGroup(known).Members
        where one.Value.Profile.Host is not null
        group StreamsState.assignmentOf(one.Key, known) by (one.Value.Profile.Host, one.Value.Profile.Port) into endpoint
        select new EndpointPartitions
        {
            UserEndpoint = new UserEndpointData { Host = endpoint.Key.Host, Port = (ushort)endpoint.Key.Port },
            ActivePartitions = PartitionsOf(known, endpoint.SelectMany(static tasks => tasks.Active)),
            StandbyPartitions = PartitionsOf(known, endpoint.SelectMany(static tasks => tasks.Standby.Concat(tasks.Warmup))),
        };

    private static long BytesOf(EndpointPartitions endpoint) => MessageBudget.ItemBytes + MessageBudget.BytesOf(endpoint.UserEndpoint.Host)
        + endpoint.ActivePartitions.Concat(endpoint.StandbyPartitions)
            .Sum(static topic => MessageBudget.ItemBytes + MessageBudget.BytesOf(topic.Topic) + (8L * topic.Partitions.Length));

    private StreamsGroupHeartbeatResponse? Check(RequestContext context, StreamsTopology topology)
    {
        var topics = StreamsLayoutModule.topicsOf(topology);
        var problem = StreamsRules.topologyProblem(topology);
        if ((StreamsRequests.NameProblemOf(topics) ?? (problem.IsSome ? problem.Value : null)) is { } refusal)
        {
            return Refuse(refusal);
        }

        return Array.Exists(topics, name => topicAccess.Check(context, Operation.Describe, ResourceType.Topic, name) != ErrorCode.None)
            ? Refuse(ErrorCode.TopicAuthorizationFailed, null)
            : null;
    }

    private bool NeedsEnds(StreamsGroupHeartbeatRequest request, Group group, long nowMs) => StreamsRules.needsEnds(
        nowMs,
        topicAccess.SettingOf(request.GroupId, "streams.assignment.interval.ms"),
        request.MemberId,
        request.MemberEpoch,
        group);

    private IEnumerable<ClusterShard> ChangelogShardsOf(Group group) =>
        from part in StreamsState.ofGroup(@group).Topology.Subtopologies
        from topic in part.Changelogs.Select(changelog => topicAccess.FindOfGroup(changelog.Name)).OfType<Topic>()
        from shard in topicAccess.ShardsOf(topic)
        select shard;

    /// <summary>The offsets that tasks reach by restoring a changelog. Without records, a task stays at 0.</summary>
    private long[] EndsOf(string changelog) => topicAccess.FindOfGroup(changelog) is { } topic
        ? [.. Enumerable.Range(0, topic.PartitionCount)
            .Select(index => topicAccess.ShardOf(topic, index).Partition(new TopicPartition(topic.Id, index)))
            .Select(static one => one.HighWatermark > one.LogStartOffset ? one.HighWatermark : 0)]
        : [];

    private long AcceptableLagOf(string groupId) =>
        long.Parse(topicAccess.TextOf(groupId, "streams.acceptable.recovery.lag"), CultureInfo.InvariantCulture);

    private StreamsHeartbeat ToHeartbeat(
        RequestContext context, StreamsGroupHeartbeatRequest request, StreamsTopology? topology, Group group, long knownEntry)
    {
        var common = new ConsumerHeartbeat(
            request.MemberId,
            request.MemberEpoch,
            request.InstanceId,
            request.RackId,
            context.ClientId ?? "",
            Groups.HostOf(context),
            request.RebalanceTimeoutMs,
            names: FSharpOption<string[]>.Some([]),
            regex: null,
            assignor: null,
            owned: null,
            matched: Tuple.Create("", Array.Empty<string>()),
            Array.ConvertAll(TopicsOf(topology, group), topicAccess.FindSubscribed),
            knownEntry,
            SettingOf("session.timeout.ms"),
            SettingOf("assignment.interval.ms"));
        return new StreamsHeartbeat(
            common,
            topology is null ? null : FSharpOption<StreamsTopology>.Some(topology),
            StreamsRequests.ToProfile(request, context.Version, group),
            StreamsRequests.ToOwned(request) is { } owned ? FSharpOption<StreamsAssignment>.Some(owned) : null,
            StreamsRequests.ToOffsets(request.TaskOffsets),
            StreamsRequests.ToOffsets(request.TaskEndOffsets),
            request.ShutdownApplication,
            new StreamsSettings(
                SettingOf("num.standby.replicas"),
                SettingOf("num.warmup.replicas"),
                AcceptableLagOf(request.GroupId),
                SettingOf("initial.rebalance.delay.ms")),
            new([]));

        int SettingOf(string name) => topicAccess.SettingOf(request.GroupId, $"streams.{name}");
    }

    private async Task<StreamsGroupHeartbeatResponse> AnswerAsync(
        RequestContext context, StreamsGroupHeartbeatRequest request, StreamsReply reply, ClusterShard shard)
    {
        var response = new StreamsGroupHeartbeatResponse { MemberId = request.MemberId, MemberEpoch = reply.Epoch };
        if (reply.Epoch < 0)
        {
            return response;
        }

        var group = shard.Groups.Find(request.GroupId) ?? GroupModule.initial;
        var streams = StreamsState.ofGroup(group);
        var isWaiting = reply.IsWaiting;
        var statuses = new List<StatusData>();
        foreach (var status in reply.Statuses)
        {
            var isMissing = status.Code == StreamsStatusCode.MissingInternalTopics;
            var failure = isMissing ? await CreateAsync(context, StreamsState.layoutOf(streams).Missing) : null;
            isWaiting |= isMissing && failure is null;
            statuses.Add(StatusOf(status.Code, failure is null ? status.Detail : $"{status.Detail}; {failure}."));
        }

        var profile = StreamsState.memberOf(request.MemberId, group).Profile;
        var required = topicAccess.TextOf(request.GroupId, "streams.rack.aware.assignment.tags")
            .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        if (context.Version >= 1 && Array.FindAll(required, tag => !profile.Tags.ContainsKey(tag)) is { Length: > 0 } lacking)
        {
            statuses.Add(StatusOf(
                StreamsStatusCode.MissingClientTags,
                $"Missing required client tags for rack-aware standby assignment: [{string.Join(", ", lacking)}]. "
                + "Configure them via 'client.tag.<tagKey>' in your Streams config."));
        }

        var intervalMs = topicAccess.SettingOf(request.GroupId, "streams.heartbeat.interval.ms");
        response.Status = [.. statuses];
        response.HeartbeatIntervalMs = isWaiting || reply.IsWarmingUp ? Math.Min(intervalMs, WaitingIntervalMs) : intervalMs;
        response.TaskOffsetIntervalMs =
            reply.IsWarmingUp ? WarmupIntervalMs : topicAccess.SettingOf(request.GroupId, "streams.task.offset.interval.ms");
        response.AcceptableRecoveryLag = AcceptableLagOf(request.GroupId);
        response.ActiveTasks = Describe(reply.Assignment?.Value.Active);
        response.StandbyTasks = Describe(reply.Assignment?.Value.Standby);
        response.WarmupTasks = Describe(reply.Assignment?.Value.Warmup);

        // Ask only a joining member, so that a description which is too large does not come with every heartbeat.
        response.TopologyDescriptionRequired = streams.Description.Length == 0 && request.Topology?.Epoch == streams.Topology.Epoch;
        response.EndpointInformationEpoch = StreamsState.endpointEpoch(group);
        if (response.EndpointInformationEpoch != request.EndpointInformationEpoch)
        {
            await groupAccess.Messages.HoldResponseAsync(context, EndpointsOf(group).Select(BytesOf));
            response.PartitionsByUserEndpoint = [.. EndpointsOf(group)];
        }

        return response;
    }

    /// <summary>Creates internal topics with the member's ACLs and quota. The next heartbeat finds them.</summary>
    /// <returns>The reason why some were not created; null if all exist.</returns>
    private async Task<string?> CreateAsync(RequestContext context, InternalTopic[] missing)
    {
        var wanted = Array.FindAll(missing, topic => !topicAccess.Knows(byId: false, default, topic.Name));
        var denied = Array.FindAll(wanted, topic => topicAccess.Check(context, Operation.Create, ResourceType.Topic, topic.Name) != ErrorCode.None);
        if (denied.Length > 0)
        {
            return $"Unauthorized to CREATE on topics {string.Join(',', denied.Select(static topic => topic.Name))}";
        }

        var denials = wanted.Select(topic => topicAccess.DenyTopicSettings(context, topic.Name, topic.Configs));
        if (denials.OfType<string>().FirstOrDefault() is { } denial)
        {
            return $"Creation failed: {denial}";
        }

        NewTopic[] topics =
        [
            .. wanted.TakeWhile(topic => context.TryMutate(topic.PartitionCount, isRefusable: true)).Select(static topic => new NewTopic(
                topic.Name,
                TopicId.NewTopicId(RandomGuid.Next()),
                topic.PartitionCount,
                topic.ReplicationFactor > 0 ? topic.ReplicationFactor : BrokerSettings.DefaultReplicationFactor,
                topic.Configs)),
        ];
        var outcomes = await topicAccess.JudgeTopicsAsync(context, CatalogCommand.NewCreateTopics(topics, false), topics.Length, 0);
        string[] failures =
        [
            .. topics.Zip(outcomes).Where(static one => one.Second.Error is not (ErrorCode.None or ErrorCode.TopicAlreadyExists))
                .Select(static one => $"{one.First.Name} ({one.Second.Message ?? one.Second.Error.ToString()})"),
            .. wanted.Skip(topics.Length).Select(static topic => $"{topic.Name} ({Errors.QuotaExceeded})"),
        ];
        return failures.Length == 0 ? null : $"Creation failed: {string.Join(", ", failures.Take(3))}";
    }
}
