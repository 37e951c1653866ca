using Microsoft.FSharp.Collections;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine.Groups;
using static Tansu.Codec.Messages.StreamsGroupHeartbeatRequest;
using Subtopology = Tansu.Domain.Subtopology;

namespace Tansu.Broker.Handlers;

/// <summary>Checks the parts of StreamsGroupHeartbeat that need no state, and translates them.</summary>
internal static class StreamsRequests
{
    /// <summary>The refusal of an invalid or too large request; null for a valid one.</summary>
    public static Refusal? ProblemOf(StreamsGroupHeartbeatRequest request)
    {
        TaskIds[]?[] roles = [request.ActiveTasks, request.StandbyTasks, request.WarmupTasks];
        var named = roles.SelectMany(static role => role ?? []).ToArray();
        TaskOffset[][] offsets = [request.TaskOffsets ?? [], request.TaskEndOffsets ?? []];
        var ids = named.Select(static one => one.SubtopologyId).Concat(offsets.SelectMany(static all => all, static (_, one) => one.SubtopologyId));
        var reason = request switch
        {
            _ when string.IsNullOrWhiteSpace(request.GroupId) => "GroupId can't be empty.",
            { MemberEpoch: < ConsumerState.AwayEpoch } => $"MemberEpoch is {request.MemberEpoch}, but must be greater than or equal to -2.",
            { MemberEpoch: 0, ActiveTasks: not [] } => "ActiveTasks must be empty when (re-)joining.",
            { MemberEpoch: 0, StandbyTasks: not [] } => "StandbyTasks must be empty when (re-)joining.",
            { MemberEpoch: 0, WarmupTasks: not [] } => "WarmupTasks must be empty when (re-)joining.",
            _ when roles.Count(static role => role is null) is 1 or 2 => "If one task-type is non-null, all must be non-null.",
            _ when request.Topology?.Subtopologies.Any(static part => part.SourceTopicRegex.Length > 0) is true =>
                "Regular expressions for source topics are not supported yet.",
            _ when named.Sum(static one => (long)one.Partitions.Length) > StreamsLayoutModule.MaxTasks
                || Array.Exists(offsets, static all => all.Length > StreamsLayoutModule.MaxTasks) =>
                $"The member reports more tasks than the limit of {StreamsLayoutModule.MaxTasks} per group.",
            _ when ids.Any(static id => id.Length > StreamsLayoutModule.MaxIdLength) =>
                $"A subtopology's id has more than {StreamsLayoutModule.MaxIdLength} characters.",
            _ => null,
        };
        return reason is not null ? Refusal.NewInvalidRequest(reason)
            : request.Topology?.Subtopologies.All(HasItsCopartitions) is false
                ? Refusal.NewInvalidTopology(
                    "A copartition group refers to a topic that its subtopology does not read.")
            : null;
    }

    /// <summary>The refusal of a topology for the names of its topics; null if all are allowed.</summary>
    public static Refusal? NameProblemOf(string[] topics)
    {
        var own = Array.FindAll(topics, InternalTopics.IsInternal);
        var invalid = Array.FindAll(topics, static name => TopicName.validate(name).IsError);
        return own.Length > 0
                ? Refusal.NewInvalidTopology($"Use of Kafka internal topics {string.Join(',', own)} in a Kafka Streams topology is prohibited.")
            : invalid.Length > 0 ? Refusal.NewInvalidTopology($"Topic names {Shorten(string.Join(',', invalid))} are not valid topic names.")
            : null;
    }

    /// <summary>Cuts a text that lists names from a client, so that it fits into a string of the protocol.</summary>
    public static string Shorten(string text) => text.Length <= 8000 ? text : $"{text[..8000]}...";

    /// <summary>Translates a topology and sorts it, since clients list its parts in any order.</summary>
    public static StreamsTopology ToTopology(TopologyData topology) => new(
        topology.Epoch,
        [
            .. topology.Subtopologies.OrderBy(static part => part.SubtopologyId, StringComparer.Ordinal).Select(static part => new Subtopology(
                part.SubtopologyId,
                Sorted(part.SourceTopics),
                ToTopics(part.RepartitionSourceTopics),
                Sorted(part.RepartitionSinkTopics),
                ToTopics(part.StateChangelogTopics),
                Array.ConvertAll(part.CopartitionGroups, group => Sorted(
                    group.SourceTopics.Select(place => part.SourceTopics[place])
                        .Concat(group.RepartitionSourceTopics.Select(place => part.RepartitionSourceTopics[place].Name)))))),
        ]);

    /// <summary>The member's facts after a request. A joining member tells all of them anew.</summary>
    public static StreamsProfile ToProfile(StreamsGroupHeartbeatRequest request, short version, Group group)
    {
        var known = (request.MemberEpoch == 0 ? StreamsState.newcomer : StreamsState.memberOf(request.MemberId, group)).Profile;
        return new StreamsProfile(
            request.Topology?.Epoch ?? known.TopologyEpoch,
            request.ProcessId ?? (request.MemberEpoch == 0 ? request.MemberId : known.ProcessId),
            request.UserEndpoint?.Host ?? known.Host,
            request.UserEndpoint?.Port ?? known.Port,
            request.ClientTags is null ? known.Tags : ToMap(request.ClientTags),
            reportsOffsets: version >= 1);
    }

    /// <summary>The tasks that the member runs; null if the request leaves them out.</summary>
    public static StreamsAssignment? ToOwned(StreamsGroupHeartbeatRequest request) => request.ActiveTasks is null
        ? null
        : new StreamsAssignment(ToTasks(request.ActiveTasks), ToTasks(request.StandbyTasks!), ToTasks(request.WarmupTasks!));

    /// <summary>Translates the offsets of tasks.</summary>
    public static FSharpMap<StreamsTask, long> ToOffsets(TaskOffset[]? offsets) =>
        new((offsets ?? []).Select(static one => Tuple.Create(new StreamsTask(one.SubtopologyId, one.Partition), one.Offset)));

    /// <summary>Lists tasks by subtopology, as responses have them.</summary>
    public static T[] BySubtopology<T>(FSharpSet<StreamsTask> tasks, Func<string, int[], T> make) =>
        [.. tasks.GroupBy(static task => task.Subtopology, static task => task.Number).Select(part => make(part.Key, [.. part]))];

    private static bool HasItsCopartitions(StreamsGroupHeartbeatRequest.Subtopology part) => part.CopartitionGroups.All(group =>
        group.SourceTopics.All(place => place >= 0 && place < part.SourceTopics.Length)
        && group.RepartitionSourceTopics.All(place => place >= 0 && place < part.RepartitionSourceTopics.Length));

    private static string[] Sorted(IEnumerable<string> names) => [.. names.Distinct().Order(StringComparer.Ordinal)];

    private static FSharpMap<string, string> ToMap(KeyValue[] pairs) => new(pairs.Select(static one => Tuple.Create(one.Key, one.Value)));

    private static InternalTopic[] ToTopics(TopicInfo[] topics) =>
    [
        .. topics.OrderBy(static one => one.Name, StringComparer.Ordinal)
            .Select(static one => new InternalTopic(one.Name, one.Partitions, one.ReplicationFactor, ToMap(one.TopicConfigs))),
    ];

    private static FSharpSet<StreamsTask> ToTasks(TaskIds[] parts) =>
        new(parts.SelectMany(static part => part.Partitions, static (part, number) => new StreamsTask(part.SubtopologyId, number)));
}
