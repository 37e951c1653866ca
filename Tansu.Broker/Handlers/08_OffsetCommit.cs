using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// OffsetCommit (API key 8). Version 5 dropped the retention time, 6 brought leader epochs, 7 static members, 8
/// flexible encoding, 9 new errors for the groups of KIP-848, 10 topic ids.
/// </summary>
internal sealed class OffsetCommitHandler(GroupAccess groupAccess, TopicAccess topicAccess)
    : Handler<OffsetCommitRequest, OffsetCommitResponse>
{
    private const short FirstVersionWithTopicIds = 10;
    private const short FirstVersionWithGroupIdNotFound = 9;

    public override bool IsPipelined => true;

    public override async ValueTask<OffsetCommitResponse?> HandleAsync(
        RequestContext context,
        OffsetCommitRequest request)
    {
        var byId = context.Version >= FirstVersionWithTopicIds;
        var isKnown = Array.TrueForAll(
            request.Topics,
            topic => topicAccess.Knows(byId, topic.TopicId, topic.Name, topic.Partitions, static partition => partition.PartitionIndex));
        var renewal = isKnown ? topicAccess.RenewConfigsAndAclsAsync() : topicAccess.CatchUpCatalogAsync();
        if (renewal.IsCompleted)
        {
            return await CommitAsync(context, request, byId, submitted: null);
        }

        // Another broker may have created the topic or more partitions, or changed permissions. Later requests of this
        // connection must not overtake this one, which would undo their newer commit.
        return await context.HoldFollowingAsync(async submitted =>
        {
            await renewal;
            return await CommitAsync(context, request, byId, submitted);
        });
    }

    private async ValueTask<OffsetCommitResponse?> CommitAsync(
        RequestContext context,
        OffsetCommitRequest request,
        bool byId,
        TaskCompletionSource? submitted)
    {
        var (shard, denied) = groupAccess.FindGroup(context, Operation.Read, request.GroupId);
        if (shard is null)
        {
            return Refuse(request, denied);
        }

        var offsets = new List<OffsetToCommit>();
        var places = new List<OffsetCommitResponse.OffsetCommitResponsePartition>();
        var response = new OffsetCommitResponse
        {
            Topics = Array.ConvertAll(request.Topics, topic => Judge(context, byId, topic, offsets, places)),
        };
        if (offsets.Count == 0)
        {
            return response;
        }

        // Commit only for a client that still waits. If this broker was paused, the client may have committed newer
        // offsets over another connection.
        if (context.Connection.IsClientGone())
        {
            return null;
        }

        var committing = CoordinatorCalls.AskGroupAsync(
            () => shard.Groups.CommitAsync(
                request.GroupId,
                request.MemberId,
                request.GroupInstanceId,
                request.GenerationIdOrMemberEpoch,
                [.. offsets],
                request.RetentionTimeMs,
                groupAccess.Settings.CoordinatorTimeout),
            tooLarge: ErrorCode.InvalidCommitOffsetSize);
        submitted?.TrySetResult();
        var (reply, error) = await committing;
        if (error == ErrorCode.GroupIdNotFound && context.Version < FirstVersionWithGroupIdNotFound)
        {
            error = ErrorCode.IllegalGeneration;
        }

        var judged = (reply as GroupReply.OffsetsJudged)?.refusals;
        for (var index = 0; index < places.Count; index++)
        {
            places[index].ErrorCode = judged is null ? error : ErrorOf(byId, judged[index]);
        }

        return response;
    }

    private static OffsetCommitResponse Refuse(OffsetCommitRequest request, ErrorCode error) => new()
    {
        Topics = Array.ConvertAll(request.Topics, topic => new OffsetCommitResponse.OffsetCommitResponseTopic
        {
            Name = topic.Name,
            TopicId = topic.TopicId,
            Partitions = Array.ConvertAll(topic.Partitions, partition => new OffsetCommitResponse.OffsetCommitResponsePartition
            {
                PartitionIndex = partition.PartitionIndex,
                ErrorCode = error,
            }),
        }),
    };

    private static ErrorCode ErrorOf(bool byId, Microsoft.FSharp.Core.FSharpValueOption<Refusal> refusal) =>
        Groups.ErrorOf(refusal) is var error && error == ErrorCode.UnknownTopicId && !byId ? ErrorCode.UnknownTopicOrPartition : error;

    private OffsetCommitResponse.OffsetCommitResponseTopic Judge(
        RequestContext context,
        bool byId,
        OffsetCommitRequest.OffsetCommitRequestTopic wanted,
        List<OffsetToCommit> offsets,
        List<OffsetCommitResponse.OffsetCommitResponsePartition> places)
    {
        var (topic, error) = topicAccess.FindTopic(context, Operation.Read, byId, wanted.TopicId, wanted.Name);
        var partitions = new OffsetCommitResponse.OffsetCommitResponsePartition[wanted.Partitions.Length];
        for (var index = 0; index < partitions.Length; index++)
        {
            var partition = wanted.Partitions[index];
            partitions[index] = new OffsetCommitResponse.OffsetCommitResponsePartition { PartitionIndex = partition.PartitionIndex };
            if (topic is null)
            {
                partitions[index].ErrorCode = error;
            }
            else if (!topic.Has(partition.PartitionIndex))
            {
                partitions[index].ErrorCode = ErrorCode.UnknownTopicOrPartition;
            }
            else
            {
                places.Add(partitions[index]);
                offsets.Add(new OffsetToCommit(
                    new TopicPartition(topic.Id, partition.PartitionIndex),
                    partition.CommittedOffset,
                    partition.CommittedLeaderEpoch,
                    partition.CommittedMetadata ?? ""));
            }
        }

        return new OffsetCommitResponse.OffsetCommitResponseTopic { Name = wanted.Name, TopicId = wanted.TopicId, Partitions = partitions };
    }
}
