using Tansu.Codec;
using Tansu.Codec.Messages;
using Offsets = System.Collections.Generic.Dictionary<Tansu.Client.TopicPartition, Tansu.Client.CommittedOffset>;

namespace Tansu.Client;

/// <content>Committed offsets of groups.</content>
internal sealed partial class KafkaAdmin
{
    // Version 10 and later name topics by their ids.
    private const short LastWithTopicNames = 9;
    private const short FirstWithGroups = 8;
    private const short FirstWithStableOffsets = 7;

    /// <summary>Fetches all offsets that a group has committed; none for a group that does not exist.</summary>
    public Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>> CommittedOffsetsAsync(string groupId, CancellationToken cancellationToken) =>
        CommittedOffsetsAsync(groupId, requireStable: false, cancellationToken)!;

    /// <summary>Does the same. Returns null if stable offsets are required, and an open transaction has some.</summary>
    public Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>?> CommittedOffsetsAsync(
        string groupId, bool requireStable, CancellationToken cancellationToken) => WholeOrInPiecesAsync(
        token => FetchCommittedAsync(groupId, partitions: null, requireStable, token),
        () => CommittedInPiecesAsync(groupId, requireStable, cancellationToken),
        cancellationToken);

    /// <summary>Commits offsets for a group that has no members.</summary>
    public Task<Outcome<TopicPartition>[]> CommitOffsetsAsync(
        string groupId, IReadOnlyDictionary<TopicPartition, long> offsets, CancellationToken cancellationToken) =>
        CommitWithMetadataAsync(groupId, offsets.Keys.ToDictionary(key => key, key => new CommittedOffset(offsets[key], -1, "")), cancellationToken);

    /// <summary>Commits offsets with their metadata, but no leader epochs, for a group that has no members.</summary>
    public Task<Outcome<TopicPartition>[]> CommitWithMetadataAsync(
        string groupId, IReadOnlyDictionary<TopicPartition, CommittedOffset> offsets, CancellationToken token) =>
        ForEachAsync(
            offsets.Keys.ToArray(),
            client.Coordinator(CoordinatorType.Group, groupId),
            left => new OffsetCommitRequest { GroupId = groupId, Topics = Commits(left, one => offsets[one]) },
            (_, response) => response.Topics.SelectMany(topic => topic.Partitions, (topic, answer) =>
                OutcomeOf(new TopicPartition(topic.Name, answer.PartitionIndex), answer.ErrorCode)),
            token,
            LastWithTopicNames);

    /// <summary>Makes the topics of an OffsetCommit request, without leader epochs.</summary>
    public static OffsetCommitRequest.OffsetCommitRequestTopic[] Commits(
        IEnumerable<TopicPartition> partitions, Func<TopicPartition, CommittedOffset> offsetOf) =>
        ByTopic(partitions, (topic, ofTopic) => new OffsetCommitRequest.OffsetCommitRequestTopic
        {
            Name = topic,
            Partitions = Array.ConvertAll(ofTopic, one => new OffsetCommitRequest.OffsetCommitRequestPartition
            {
                PartitionIndex = one.Partition,
                CommittedOffset = offsetOf(one).Offset,
                CommittedMetadata = offsetOf(one).Metadata,
            }),
        });

    /// <summary>Deletes a group's committed offsets. The group must not be subscribed to their topics.</summary>
    public Task<Outcome<TopicPartition>[]> DeleteOffsetsAsync(
        string groupId, TopicPartition[] partitions, CancellationToken cancellationToken) => ForEachAsync(
        partitions,
        client.Coordinator(CoordinatorType.Group, groupId),
        left => new OffsetDeleteRequest
        {
            GroupId = groupId,
            Topics = ByTopic(left, (topic, ofTopic) => new OffsetDeleteRequest.OffsetDeleteRequestTopic
            {
                Name = topic,
                Partitions = Array.ConvertAll(ofTopic, partition =>
                    new OffsetDeleteRequest.OffsetDeleteRequestPartition { PartitionIndex = partition.Partition }),
            }),
        },
        (_, response) =>
        {
            KafkaError.ThrowIf(response.ErrorCode);
            return response.Topics.SelectMany(topic => topic.Partitions, (topic, answer) =>
                OutcomeOf(new TopicPartition(topic.Name, answer.PartitionIndex), answer.ErrorCode));
        },
        cancellationToken);

    private async Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>?> FetchCommittedAsync(
        string groupId, TopicPartition[]? partitions, bool requireStable, CancellationToken token)
    {
        var connection = await client.CoordinatorAsync(CoordinatorType.Group, groupId, token);
        var version = connection.VersionOf<OffsetFetchRequest>(LastWithTopicNames);
        var topics = partitions is null ? null : ByTopic(partitions, TopicOf);

        // The older form names no partitions, and so gets all offsets with each piece.
        var request = version >= FirstWithGroups
            ? new OffsetFetchRequest { Groups = [new() { GroupId = groupId, Topics = topics }] }
            : new OffsetFetchRequest { GroupId = groupId, Topics = null };
        request.RequireStable = requireStable && version >= FirstWithStableOffsets;
        var response = await connection.AskAsync(request, token, version);
        try
        {
            return version >= FirstWithGroups ? CommittedOf(Only(response.Groups)) : CommittedOf(response);
        }
        catch (KafkaClientException failure) when (requireStable && failure.Code == ErrorCode.UnstableOffsetCommit)
        {
            return null;
        }

        static OffsetFetchRequest.OffsetFetchRequestTopics TopicOf(string name, TopicPartition[] some) =>
            new() { Name = name, PartitionIndexes = Array.ConvertAll(some, static one => one.Partition) };
    }

    // A group that does not exist has no committed offsets, which is not an error here.
    private static Offsets CommittedOf(OffsetFetchResponse.OffsetFetchResponseGroup group) => OffsetsOf(
        KafkaError.Of(group.ErrorCode == ErrorCode.GroupIdNotFound ? ErrorCode.None : group.ErrorCode),
        group.Topics.SelectMany(topic => topic.Partitions, (topic, one) => new OffsetAnswer(
            new(topic.Name, one.PartitionIndex),
            KafkaError.Of(one.ErrorCode),
            new(one.CommittedOffset, one.CommittedLeaderEpoch, one.Metadata ?? ""))));

    private static Offsets CommittedOf(OffsetFetchResponse response) => OffsetsOf(
        KafkaError.Of(response.ErrorCode),
        response.Topics.SelectMany(topic => topic.Partitions, (topic, one) => new OffsetAnswer(
            new(topic.Name, one.PartitionIndex),
            KafkaError.Of(one.ErrorCode),
            new(one.CommittedOffset, one.CommittedLeaderEpoch, one.Metadata ?? ""))));

    private static Offsets OffsetsOf(KafkaError? groupError, IEnumerable<OffsetAnswer> answers)
    {
        var offsets = groupError is null ? new Offsets() : throw new KafkaClientException(groupError);
        foreach (var (partition, error, offset) in answers)
        {
            if (error is not null)
            {
                throw new KafkaClientException(error);
            }

            // An offset of -1 means that nothing is committed.
            if (offset.Offset >= 0)
            {
                offsets[partition] = offset;
            }
        }

        return offsets;
    }

    private sealed record OffsetAnswer(TopicPartition Partition, KafkaError? Error, CommittedOffset Offset);
}
