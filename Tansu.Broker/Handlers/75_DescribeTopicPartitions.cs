using Tansu.Broker.Access;
using Tansu.Broker.Leaders;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeTopicPartitions (API key 75, KIP-966) describes topics by name in pages. A page has a limited number of
/// partitions, and its cursor tells where the next one begins.
/// </summary>
internal sealed class DescribeTopicPartitionsHandler(TopicAccess topicAccess, ClusterAccess clusterAccess)
    : Handler<DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse>
{
    public override async ValueTask<DescribeTopicPartitionsResponse?> HandleAsync(
        RequestContext context,
        DescribeTopicPartitionsRequest request)
    {
        await topicAccess.RenewCatalogAsync();
        if (Array.Exists(request.Topics, topic => !topicAccess.Knows(byId: false, default, topic.Name)))
        {
            await topicAccess.CatchUpCatalogAsync();
        }

        var names = NamesFrom(context, request);
        if (request.Cursor is { } cursor && (cursor.PartitionIndex < 0 || (request.Topics.Length > 0 && !names.Contains(cursor.TopicName))))
        {
            // The response has no top-level error, so each named topic gets the error, as from Kafka.
            return new DescribeTopicPartitionsResponse
            {
                Topics = [.. request.Topics.Select(static topic => Failed(topic.Name, ErrorCode.InvalidRequest))],
            };
        }

        return Describe(context, request, names);
    }

    private SortedSet<string> NamesFrom(RequestContext context, DescribeTopicPartitionsRequest request)
    {
        var from = request.Cursor?.TopicName ?? "";
        var all = request.Topics.Length == 0
            ? topicAccess.Topics(context, Operation.Describe).Select(static topic => topic.Name)
            : request.Topics.Select(static topic => topic.Name);
        return new SortedSet<string>(all.Where(name => string.CompareOrdinal(name, from) >= 0), StringComparer.Ordinal);
    }

    private DescribeTopicPartitionsResponse Describe(RequestContext context, DescribeTopicPartitionsRequest request, SortedSet<string> names)
    {
        var leaders = new PartitionLeaders(topicAccess, clusterAccess.RolesFor(context));
        var left = Math.Clamp(request.ResponsePartitionLimit, 1, topicAccess.Settings.MaxDescribedPartitions);
        var topics = new List<DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic>();
        foreach (var name in names)
        {
            var (topic, error) = topicAccess.FindTopic(context, Operation.Describe, name);
            if (topic is null)
            {
                var isInvalid = error == ErrorCode.UnknownTopicOrPartition && TopicName.validate(name).IsError;
                topics.Add(Failed(name, isInvalid ? ErrorCode.InvalidTopicException : error));
                continue;
            }

            var first = request.Cursor is { } cursor && cursor.TopicName == name ? cursor.PartitionIndex : 0;
            if (left == 0)
            {
                return Page(topics, name, first);
            }

            var count = Math.Clamp(topic.PartitionCount - first, 0, left);
            topics.Add(Describe(context, topic, first, count, leaders));
            left -= count;
            if (first + count < topic.PartitionCount)
            {
                return Page(topics, name, first + count);
            }
        }

        return new DescribeTopicPartitionsResponse { Topics = [.. topics] };
    }

    private static DescribeTopicPartitionsResponse Page(
        List<DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic> topics,
        string nextTopic,
        int nextPartition) => new()
        {
            Topics = [.. topics],
            NextCursor = new DescribeTopicPartitionsResponse.CursorData { TopicName = nextTopic, PartitionIndex = nextPartition },
        };

    private static DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic Failed(string name, ErrorCode error) =>
        new() { Name = name, ErrorCode = error };

    private DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic Describe(
        RequestContext context,
        Topic topic,
        int first,
        int count,
        PartitionLeaders leaders)
    {
        var partitions = new DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition[count];
        for (var index = 0; index < count; index++)
        {
            var replicas = leaders.ReplicasOf(topic, first + index);
            partitions[index] = new DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition
            {
                PartitionIndex = first + index,
                LeaderId = replicas[0],
                LeaderEpoch = leaders.Epoch,
                ReplicaNodes = replicas,
                IsrNodes = replicas,
                EligibleLeaderReplicas = [],
                LastKnownElr = [],
            };
        }

        return new DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic
        {
            Name = topic.Name,
            TopicId = topic.Id.Value,
            IsInternal = InternalTopics.IsInternal(topic.Name),
            TopicAuthorizedOperations = topicAccess.AllowedOperations(context, ResourceType.Topic, topic.Name),
            Partitions = partitions,
        };
    }
}
