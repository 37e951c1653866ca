using Microsoft.FSharp.Collections;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using static Tansu.Codec.Messages.StreamsGroupDescribeResponse;
using DescribedGroup = Tansu.Codec.Messages.StreamsGroupDescribeResponse.Group;
using Group = Tansu.Domain.Group;

namespace Tansu.Broker.Handlers;

/// <summary>
/// StreamsGroupDescribe (API key 89, KIP-1071). Version 1 brought the topology's description and the assignor's name.
/// </summary>
internal sealed class StreamsGroupDescribeHandler(GroupAccess groupAccess, TopicAccess topicAccess)
    : Handler<StreamsGroupDescribeRequest, StreamsGroupDescribeResponse>
{
    private const sbyte DescriptionNotStored = 1;
    private const sbyte DescriptionAvailable = 3;

    /// <summary>The most memory that one byte of a stored description takes as objects and in the reply.</summary>
    private const int DescriptionWeight = 16;

    public override async ValueTask<StreamsGroupDescribeResponse?> HandleAsync(
        RequestContext context,
        StreamsGroupDescribeRequest request)
    {
        var (find, error) = await groupAccess.ReadGroupsAsync(context, request.GroupIds);
        await groupAccess.Messages.HoldResponseAsync(
            context, request.GroupIds.Select(id => BytesOf(request, find(id) ?? GroupModule.initial)));
        return new StreamsGroupDescribeResponse
        {
            Groups = Array.ConvertAll(request.GroupIds, id => Describe(context, request, id, find(id), error)),
        };
    }

    private static DescribedGroup Refuse(string groupId, ErrorCode error, string? message = null) =>
        new() { GroupId = groupId, ErrorCode = error, ErrorMessage = message };

    private static KeyValue[] Describe(FSharpMap<string, string> pairs) =>
        [.. pairs.Select(static one => new KeyValue { Key = one.Key, Value = one.Value })];

    private static TaskIds[] Describe(FSharpSet<StreamsTask> tasks) =>
        StreamsRequests.BySubtopology(tasks, static (id, numbers) => new TaskIds { SubtopologyId = id, Partitions = numbers });

    private static TaskOffset[] Describe(FSharpMap<StreamsTask, long> offsets) =>
        [.. offsets.Select(static one => new TaskOffset { SubtopologyId = one.Key.Subtopology, Partition = one.Key.Number, Offset = one.Value })];

    private static Assignment Describe(StreamsAssignment tasks) =>
        new() { ActiveTasks = Describe(tasks.Active), StandbyTasks = Describe(tasks.Standby), WarmupTasks = Describe(tasks.Warmup) };

    private static Member Describe(GroupMember session, Group group)
    {
        var member = StreamsState.memberOf(session.MemberId, group);
        var active = ConsumerState.memberOf(session.MemberId, group);
        return new Member
        {
            MemberId = session.MemberId,
            MemberEpoch = active.Progress.Epoch,
            InstanceId = session.InstanceId,
            RackId = active.Subscription.RackId,
            ClientId = session.ClientId,
            ClientHost = session.ClientHost,
            TopologyEpoch = member.Profile.TopologyEpoch,
            ProcessId = member.Profile.ProcessId,
            UserEndpoint = member.Profile.Host is { } host ? new UserEndpointData { Host = host, Port = (ushort)member.Profile.Port } : null,
            ClientTags = Describe(member.Profile.Tags),
            TaskOffsets = Describe(member.Offsets),
            TaskEndOffsets = Describe(member.EndOffsets),
            Assignment = Describe(StreamsState.assignmentOf(session.MemberId, group)),
            TargetAssignment = Describe(StreamsState.targetOf(session.MemberId, group)),
        };
    }

    private static TopologyData Describe(StreamsGroup streams)
    {
        var counts = StreamsState.layoutOf(streams).PartitionCounts;
        return new TopologyData
        {
            Epoch = streams.Topology.Epoch,
            Subtopologies = Array.ConvertAll(streams.Topology.Subtopologies, part => new StreamsGroupDescribeResponse.Subtopology
            {
                SubtopologyId = part.Id,
                SourceTopics = part.Sources,
                RepartitionSinkTopics = part.Sinks,
                StateChangelogTopics = Array.ConvertAll(part.Changelogs, InfoOf),
                RepartitionSourceTopics = Array.ConvertAll(part.Repartitions, InfoOf),
            }),
        };

        TopicInfo InfoOf(InternalTopic topic) => new()
        {
            Name = topic.Name,
            Partitions = counts.TryGetValue(topic.Name, out var count) ? count : topic.PartitionCount,
            ReplicationFactor = topic.ReplicationFactor,
            TopicConfigs = Describe(topic.Configs),
        };
    }

    private static TopologyDescriptionData ReadDescription(byte[] stored)
    {
        var reader = new KafkaReader(stored);
        var description = StreamsGroupTopologyDescriptionUpdateRequest.Read(ref reader, 0).TopologyDescription;
        return new TopologyDescriptionData
        {
            Subtopologies = Array.ConvertAll(description.Subtopologies, static part =>
                new TopologyDescriptionSubtopology { SubtopologyId = part.SubtopologyId, Nodes = Array.ConvertAll(part.Nodes, NodeOf) }),
            GlobalStores = Array.ConvertAll(
                description.GlobalStores, static store => new GlobalStore { Source = NodeOf(store.Source), Processor = NodeOf(store.Processor) }),
        };

        static StreamsGroupDescribeResponse.Node NodeOf(StreamsGroupTopologyDescriptionUpdateRequest.Node node) => new()
        {
            Name = node.Name,
            NodeType = node.NodeType,
            SourceTopics = node.SourceTopics,
            SinkTopic = node.SinkTopic,
            Stores = node.Stores,
            Successors = node.Successors,
        };
    }

    /// <summary>The memory of a group in the response: its objects and its bytes are each at most its state.</summary>
    private static long BytesOf(StreamsGroupDescribeRequest request, Group group)
    {
        var streams = StreamsState.ofGroup(group);
        return (2 * StreamsSize.whole(streams))
            + (request.IncludeTopologyDescription ? (long)DescriptionWeight * streams.Description.Length : 0)
            + group.Members.Values.Sum(static one => MessageBudget.BytesOf(one.MemberId) + MessageBudget.BytesOf(one.InstanceId) + MessageBudget.BytesOf(one.ClientId));
    }

    private DescribedGroup Describe(
        RequestContext context, StreamsGroupDescribeRequest request, string groupId, Group? group, ErrorCode error)
    {
        var (shard, denied) = groupAccess.FindGroup(context, Operation.Describe, groupId);
        if (shard is null || error != ErrorCode.None)
        {
            return Refuse(groupId, shard is null ? denied : error);
        }

        if (group?.Kind is not GroupKind.Streams { streams: var streams })
        {
            return Refuse(
                groupId, ErrorCode.GroupIdNotFound, group is null ? $"Group {groupId} not found." : $"Group {groupId} is not a streams group.");
        }

        if (streams.Active.Topics.Keys.Any(name => topicAccess.Check(context, Operation.Describe, ResourceType.Topic, name) != ErrorCode.None))
        {
            return Refuse(groupId, ErrorCode.TopicAuthorizationFailed, "The group has topics that the client is not authorized to describe.");
        }

        var isDescribed = request.IncludeTopologyDescription && streams.Description.Length > 0;
        return new DescribedGroup
        {
            GroupId = groupId,
            GroupState = GroupKinds.stateName(group),
            GroupEpoch = group.Generation,
            AssignmentEpoch = group.Members.IsEmpty ? group.Generation : streams.Active.AssignmentEpoch,
            Topology = Describe(streams),
            Members = [.. group.Members.Values.Select(session => Describe(session, group))],
            AuthorizedOperations = request.IncludeAuthorizedOperations
                ? groupAccess.AllowedOperations(context, ResourceType.Group, groupId)
                : AuthorizedOperations.NotAsked,
            TopologyDescription = isDescribed ? ReadDescription(streams.Description) : null,
            TopologyDescriptionStatus = isDescribed ? DescriptionAvailable : request.IncludeTopologyDescription ? DescriptionNotStored : default,
            AssignorName = "sticky",
        };
    }
}
