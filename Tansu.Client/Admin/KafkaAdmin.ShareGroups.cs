using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Share groups (KIP-932). Their start offsets stand where other groups have committed offsets.</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>The type of share groups.</summary>
    public const string ShareType = "share";

    /// <summary>Whether a group exists and is a share group.</summary>
    public Task<bool> IsShareGroupAsync(string groupId, CancellationToken cancellationToken) => client.RetryAsync(
        async token => await AskForShareGroupAsync(await client.CoordinatorAsync(CoordinatorType.Group, groupId, token), groupId, token)
            is { ErrorCode: ErrorCode.None },
        cancellationToken);

    /// <summary>Fetches the start offsets of a share group, or else the committed offsets of a group.</summary>
    public Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>> GroupOffsetsAsync(
        string groupId, bool isShare, CancellationToken cancellationToken)
    {
        return isShare ? client.RetryAsync(FetchAsync, cancellationToken) : CommittedOffsetsAsync(groupId, cancellationToken);

        async Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>> FetchAsync(CancellationToken token)
        {
            var request = new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = groupId, Topics = null }] };
            var connection = await client.CoordinatorAsync(CoordinatorType.Group, groupId, token);
            return StartOffsetsOf(Only((await connection.AskAsync(request, token)).Groups));
        }
    }

    /// <summary>
    /// Sets start offsets of a share group that has no members. Creates the group if it does not exist.
    /// </summary>
    public Task<Outcome<TopicPartition>[]> SetShareOffsetsAsync(
        string groupId, IReadOnlyDictionary<TopicPartition, long> offsets, CancellationToken token) => ForEachAsync(
        offsets.Keys.ToArray(),
        client.Coordinator(CoordinatorType.Group, groupId),
        left => new AlterShareGroupOffsetsRequest
        {
            GroupId = groupId,
            Topics = ByTopic(left, (topic, partitions) => new AlterShareGroupOffsetsRequest.Topic
            {
                TopicName = topic,
                Partitions = Array.ConvertAll(partitions, partition => new AlterShareGroupOffsetsRequest.Partition
                {
                    PartitionIndex = partition.Partition,
                    StartOffset = offsets[partition],
                }),
            }),
        },
        (left, response) => response.ErrorCode != ErrorCode.None
            ? left.Select(partition => OutcomeOf(partition, response.ErrorCode, response.ErrorMessage))
            : response.Responses.SelectMany(topic => topic.Partitions, (topic, answer) =>
                OutcomeOf(new TopicPartition(topic.TopicName, answer.PartitionIndex), answer.ErrorCode)),
        token);

    /// <summary>
    /// Deletes the progress of a share group without members, in the whole topics of these partitions.
    /// </summary>
    public Task<Outcome<TopicPartition>[]> DeleteShareOffsetsAsync(
        string groupId, TopicPartition[] partitions, CancellationToken cancellationToken) => ForEachAsync(
        partitions,
        client.Coordinator(CoordinatorType.Group, groupId),
        left => new DeleteShareGroupOffsetsRequest
        {
            GroupId = groupId,
            Topics = ByTopic(left, static (topic, _) => new DeleteShareGroupOffsetsRequest.Topic { TopicName = topic }),
        },
        (left, response) =>
        {
            KafkaError.ThrowIf(response.ErrorCode, response.ErrorMessage);
            return response.Responses.SelectMany(
                topic => left.Where(partition => partition.Topic == topic.TopicName),
                (topic, partition) => OutcomeOf(partition, topic.ErrorCode, topic.ErrorMessage));
        },
        cancellationToken);

    private static Dictionary<TopicPartition, CommittedOffset> StartOffsetsOf(
        DescribeShareGroupOffsetsResponse.Group group) => OffsetsOf(
        KafkaError.Of(group.ErrorCode, group.ErrorMessage),
        group.Topics.SelectMany(topic => topic.Partitions, (topic, one) => new OffsetAnswer(
            new(topic.TopicName, one.PartitionIndex),
            KafkaError.Of(one.ErrorCode, one.ErrorMessage),
            new(one.StartOffset, -1, "") { Lag = one.Lag < 0 ? null : one.Lag })));

    // Returns null if the broker does not know share groups.
    private static async Task<ShareGroupDescribeResponse.Group?> AskForShareGroupAsync(
        KafkaConnection connection, string groupId, CancellationToken cancellationToken)
    {
        if (connection.Served.Find<ShareGroupDescribeRequest>() is not { } version)
        {
            return null;
        }

        var request = new ShareGroupDescribeRequest { GroupIds = [groupId] };
        var group = Only((await connection.AskAsync(request, cancellationToken, version)).Groups);
        KafkaError.ThrowIf(KafkaError.IsRetriable(group.ErrorCode) ? group.ErrorCode : ErrorCode.None);
        return group;
    }

    // Returns null if the broker does not know share groups, or the group is none.
    private static async Task<GroupDescription?> TryDescribeShareGroupAsync(
        KafkaConnection connection, string groupId, CancellationToken cancellationToken)
    {
        if (await AskForShareGroupAsync(connection, groupId, cancellationToken)
            is not { ErrorCode: not (ErrorCode.GroupIdNotFound or ErrorCode.UnsupportedVersion or ErrorCode.InvalidGroupId) } group)
        {
            return null;
        }

        KafkaError.ThrowIf(group.ErrorCode, group.ErrorMessage);
        var members = Array.ConvertAll(group.Members, static member => new GroupMember(
            member.MemberId,
            InstanceId: null,
            member.ClientId,
            member.ClientHost,
            [.. member.Assignment.TopicPartitions.SelectMany(
                static topic => topic.Partitions, static (topic, partition) => new TopicPartition(topic.TopicName, partition))]));
        return new GroupDescription(groupId, ShareType, group.GroupState, ShareType, group.AssignorName, connection.Address, members);
    }
}
