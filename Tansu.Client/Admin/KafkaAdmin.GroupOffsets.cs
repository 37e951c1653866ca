using Tansu.Codec;
using Tansu.Codec.Messages;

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
        string groupId, bool requireStable, CancellationToken cancellationToken)
    {
        return client.RetryAsync(FetchAsync, cancellationToken);

        async Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>?> FetchAsync(CancellationToken token)
        {
            var connection = await client.CoordinatorAsync(CoordinatorType.Group, groupId, token);
            var version = connection.VersionOf<OffsetFetchRequest>(LastWithTopicNames);
            var request = version >= FirstWithGroups
                ? new OffsetFetchRequest { Groups = [new OffsetFetchRequest.OffsetFetchRequestGroup { GroupId = groupId, Topics = null }] }
                : new OffsetFetchRequest { GroupId = groupId, Topics = null };
            request.RequireStable = requireStable && version >= FirstWithStableOffsets;
            var response = await connection.AskAsync<OffsetFetchRequest, OffsetFetchResponse>(request, version, token);
            try
            {
                return version >= FirstWithGroups ? CommittedOf(Only(response.Groups)) : CommittedOf(response);
            }
            catch (KafkaClientException failure) when (requireStable && failure.Code == ErrorCode.UnstableOffsetCommit)
            {
                return null;
            }
        }
    }

    /// <summary>Commits offsets for a group that has no members.</summary>
    public Task<Outcome<TopicPartition>[]> CommitOffsetsAsync(
        string groupId, IReadOnlyDictionary<TopicPartition, long> offsets, CancellationToken cancellationToken) =>
        CommitWithMetadataAsync(groupId, offsets.Keys.ToDictionary(key => key, key => new CommittedOffset(offsets[key], -1, "")), cancellationToken);

    /// <summary>Commits offsets with their metadata, but no leader epochs, for a group that has no members.</summary>
    public Task<Outcome<TopicPartition>[]> CommitWithMetadataAsync(
        string groupId, IReadOnlyDictionary<TopicPartition, CommittedOffset> offsets, CancellationToken cancellationToken)
    {
        return ForEachAsync<TopicPartition>([.. offsets.Keys], AskAsync, cancellationToken);

        async Task<Outcome<TopicPartition>[]> AskAsync(TopicPartition[] left, CancellationToken token)
        {
            var connection = await client.CoordinatorAsync(CoordinatorType.Group, groupId, token);
            var version = connection.VersionOf<OffsetCommitRequest>(LastWithTopicNames);
            var request = new OffsetCommitRequest
            {
                GroupId = groupId,
                Topics = ByTopic(left, (topic, partitions) => new OffsetCommitRequest.OffsetCommitRequestTopic
                {
                    Name = topic,
                    Partitions = Array.ConvertAll(partitions, partition => new OffsetCommitRequest.OffsetCommitRequestPartition
                    {
                        PartitionIndex = partition.Partition,
                        CommittedOffset = offsets[partition].Offset,
                        CommittedMetadata = offsets[partition].Metadata,
                    }),
                }),
            };
            var response = await connection.AskAsync<OffsetCommitRequest, OffsetCommitResponse>(request, version, token);
            var answers = new List<Outcome<TopicPartition>>();
            foreach (var topic in response.Topics)
            {
                foreach (var answer in topic.Partitions)
                {
                    answers.Add(new(new TopicPartition(topic.Name, answer.PartitionIndex), KafkaError.Of(answer.ErrorCode)));
                }
            }

            return [.. answers];
        }
    }

    /// <summary>Deletes a group's committed offsets. The group must not be subscribed to their topics.</summary>
    public Task<Outcome<TopicPartition>[]> DeleteOffsetsAsync(
        string groupId, TopicPartition[] partitions, CancellationToken cancellationToken)
    {
        return ForEachAsync(partitions, AskAsync, cancellationToken);

        async Task<Outcome<TopicPartition>[]> AskAsync(TopicPartition[] left, CancellationToken token)
        {
            var connection = await client.CoordinatorAsync(CoordinatorType.Group, groupId, token);
            var request = new OffsetDeleteRequest
            {
                GroupId = groupId,
                Topics = ByTopic(left, (topic, partitions) => new OffsetDeleteRequest.OffsetDeleteRequestTopic
                {
                    Name = topic,
                    Partitions = Array.ConvertAll(partitions, partition =>
                        new OffsetDeleteRequest.OffsetDeleteRequestPartition { PartitionIndex = partition.Partition }),
                }),
            };
            var version = connection.VersionOf<OffsetDeleteRequest>();
            var response = await connection.AskAsync<OffsetDeleteRequest, OffsetDeleteResponse>(request, version, token);
            KafkaError.ThrowIf(response.ErrorCode);
            var answers = new List<Outcome<TopicPartition>>();
            foreach (var topic in response.Topics)
            {
                foreach (var answer in topic.Partitions)
                {
                    answers.Add(new(new TopicPartition(topic.Name, answer.PartitionIndex), KafkaError.Of(answer.ErrorCode)));
                }
            }

            return [.. answers];
        }
    }

    private static Dictionary<TopicPartition, CommittedOffset> CommittedOf(OffsetFetchResponse.OffsetFetchResponseGroup group)
    {
        // A group that does not exist has no committed offsets, which is not an error here.
        KafkaError.ThrowIf(group.ErrorCode == ErrorCode.GroupIdNotFound ? ErrorCode.None : group.ErrorCode);
        var committed = new Dictionary<TopicPartition, CommittedOffset>();
        foreach (var topic in group.Topics)
        {
            foreach (var answer in topic.Partitions)
            {
                KafkaError.ThrowIf(answer.ErrorCode);
                var offset = new CommittedOffset(answer.CommittedOffset, answer.CommittedLeaderEpoch, answer.Metadata ?? "");
                Add(committed, topic.Name, answer.PartitionIndex, offset);
            }
        }

        return committed;
    }

    private static Dictionary<TopicPartition, CommittedOffset> CommittedOf(OffsetFetchResponse response)
    {
        KafkaError.ThrowIf(response.ErrorCode);
        var committed = new Dictionary<TopicPartition, CommittedOffset>();
        foreach (var topic in response.Topics)
        {
            foreach (var answer in topic.Partitions)
            {
                KafkaError.ThrowIf(answer.ErrorCode);
                var offset = new CommittedOffset(answer.CommittedOffset, answer.CommittedLeaderEpoch, answer.Metadata ?? "");
                Add(committed, topic.Name, answer.PartitionIndex, offset);
            }
        }

        return committed;
    }

    // An offset of -1 means that nothing is committed.
    private static void Add(Dictionary<TopicPartition, CommittedOffset> committed, string topic, int partition, CommittedOffset offset)
    {
        if (offset.Offset >= 0)
        {
            committed[new TopicPartition(topic, partition)] = offset;
        }
    }
}
