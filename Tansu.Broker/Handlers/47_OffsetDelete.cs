using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>OffsetDelete (API key 47, KIP-496).</summary>
internal sealed class OffsetDeleteHandler(GroupAccess groupAccess, TopicAccess topicAccess)
    : Handler<OffsetDeleteRequest, OffsetDeleteResponse>
{
    public override async ValueTask<OffsetDeleteResponse?> HandleAsync(
        RequestContext context,
        OffsetDeleteRequest request)
    {
        var begunAtMs = groupAccess.NowMs;
        if (groupAccess.Check(context, Operation.Delete, ResourceType.Group, request.GroupId) is var denied and not ErrorCode.None)
        {
            return new OffsetDeleteResponse { ErrorCode = denied };
        }

        if (request.GroupId.Length == 0)
        {
            return new OffsetDeleteResponse { ErrorCode = ErrorCode.InvalidGroupId };
        }

        if (Array.Exists(request.Topics, topic => !topicAccess.Knows(topic.Name, topic.Partitions, static partition => partition.PartitionIndex)))
        {
            await topicAccess.CatchUpCatalogAsync();
        }

        var partitions = new List<(TopicPartition, string)>();
        var places = new List<OffsetDeleteResponse.OffsetDeleteResponsePartition>();
        var response = new OffsetDeleteResponse { Topics = Array.ConvertAll(request.Topics, topic => Judge(context, topic, partitions, places)) };
        var (reply, error) = await groupAccess.AskGroupAsync(
            context, Operation.Delete, request.GroupId, GroupCommand.NewDeleteOffsets([.. partitions]));
        if (reply is not GroupReply.OffsetsDeletion deletion)
        {
            return new OffsetDeleteResponse { ErrorCode = error };
        }

        for (var index = 0; index < places.Count; index++)
        {
            places[index].ErrorCode = deletion.outcomes[index].IsOffsetInUse ? ErrorCode.GroupSubscribedToTopic : ErrorCode.None;
        }

        string[] deleted = [.. partitions.Where((_, index) => places[index].ErrorCode == ErrorCode.None).Select(static one => $"{one.Item2}-{one.Item1.Partition}")];
        await groupAccess.AuditAsync(
            context,
            "delete offsets",
            deleted.Length > 0 ? [(request.GroupId, string.Join(", ", deleted))] : [],
            begunAtMs);
        return response;
    }

    private OffsetDeleteResponse.OffsetDeleteResponseTopic Judge(
        RequestContext context,
        OffsetDeleteRequest.OffsetDeleteRequestTopic wanted,
        List<(TopicPartition, string)> partitions,
        List<OffsetDeleteResponse.OffsetDeleteResponsePartition> places)
    {
        var (topic, error) = topicAccess.FindTopic(context, Operation.Read, wanted.Name);
        return new OffsetDeleteResponse.OffsetDeleteResponseTopic
        {
            Name = wanted.Name,
            Partitions = Array.ConvertAll(wanted.Partitions, partition =>
            {
                var answer = new OffsetDeleteResponse.OffsetDeleteResponsePartition { PartitionIndex = partition.PartitionIndex };
                if (topic is null)
                {
                    answer.ErrorCode = error;
                }
                else if (!topic.Has(partition.PartitionIndex))
                {
                    answer.ErrorCode = ErrorCode.UnknownTopicOrPartition;
                }
                else
                {
                    places.Add(answer);
                    partitions.Add((new TopicPartition(topic.Id, partition.PartitionIndex), topic.Name));
                }

                return answer;
            }),
        };
    }
}
