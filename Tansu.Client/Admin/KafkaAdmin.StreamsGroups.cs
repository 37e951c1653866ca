using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Streams groups (KIP-1071). A member is shown with the partitions that its active tasks read.</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>The type of streams groups.</summary>
    public const string StreamsType = "streams";

    // Returns null if the broker does not know this protocol, or the group does not use it.
    private async Task<GroupDescription?> TryDescribeStreamsGroupAsync(
        KafkaConnection connection, string groupId, CancellationToken cancellationToken)
    {
        if (connection.Served.Find<StreamsGroupDescribeRequest>() is not { } version)
        {
            return null;
        }

        var request = new StreamsGroupDescribeRequest { GroupIds = [groupId] };
        var group = Only((await connection.AskAsync(request, cancellationToken, version)).Groups);
        if (group.ErrorCode is ErrorCode.GroupIdNotFound or ErrorCode.UnsupportedVersion)
        {
            return null;
        }

        KafkaError.ThrowIf(group.ErrorCode, group.ErrorMessage);
        var read = (group.Topology?.Subtopologies ?? [])
            .SelectMany(
                static part => part.SourceTopics.Concat(part.RepartitionSourceTopics.Select(static topic => topic.Name)),
                static (part, topic) => (part.SubtopologyId, Topic: topic))
            .ToLookup(static one => one.SubtopologyId, static one => one.Topic);

        // A subtopology has as many tasks as its widest topic has partitions, so a task may lack those of other topics.
        var metadata = await client.MetadataAsync([.. read.SelectMany(static topics => topics).Distinct()], cancellationToken);
        var members = Array.ConvertAll(group.Members, member => new GroupMember(
            member.MemberId,
            member.InstanceId,
            member.ClientId,
            member.ClientHost,
            [
                .. from tasks in member.Assignment.ActiveTasks
                   from topic in read[tasks.SubtopologyId]
                   from number in tasks.Partitions
                   where number < (metadata.Topics.GetValueOrDefault(topic)?.Partitions.Length ?? 0)
                   select new TopicPartition(topic, number),
            ]));
        return new GroupDescription(groupId, StreamsType, group.GroupState, StreamsType, group.AssignorName ?? "", connection.Address, members);
    }
}
