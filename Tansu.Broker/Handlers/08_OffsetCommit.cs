using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// OffsetCommit (API key 8). Version 5 dropped the retention time, 6 brought leader epochs, 7 static members, 8
/// flexible encoding, 9 new errors for the groups of KIP-848, 10 topic ids.
/// </summary>
internal sealed class OffsetCommitHandler(GroupAccess groupAccess, TopicAccess topicAccess, CommitRetries retries)
    : Handler<OffsetCommitRequest, OffsetCommitResponse>
{
    private const short FirstVersionWithTopicIds = 10;
    private const short FirstVersionWithGroupIdNotFound = 9;

    public override bool IsPipelined => true;

    public override ValueTask<OffsetCommitResponse?> HandleAsync(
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
            return CommitAsync(context, request, byId, submitted: null);
        }

        // Another broker may have created the topic or more partitions, or changed permissions. Later requests of this
        // connection must not overtake this one, which would undo their newer commit.
        return context.HoldFollowingAsync(async submitted =>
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
        var (shard, denied) = groupAccess.Coordinate(context, request.GroupId);
        if (shard is null)
        {
            return Respond(request, () => denied);
        }

        // A removed aiokafka member commits without its id, and retries an unknown partition until the restore has
        // created it. That commit would overwrite the restored offsets, so send an error that ends the retries.
        var batch = Collect(context, request, byId);
        if (batch.HasUnknownPartition && groupAccess.IsPaused(shard, request.GroupId))
        {
            return Respond(request, static () => ErrorCode.UnknownMemberId);
        }

        if (batch.Offsets.Count == 0)
        {
            return Respond(request, batch.NextError);
        }

        // Commit only for a client that still waits. If this broker was paused, the client may have committed newer
        // offsets over another connection.
        if (context.Connection.IsClientGone())
        {
            return null;
        }

        if (shard.Groups.Find(request.GroupId) is { } group
            && group.Members.TryGetValue(request.MemberId, out var member))
        {
            context.Connection.CommitterId = member.MemberId;
        }

        var generation = request.GenerationIdOrMemberEpoch;
        var offsets = retries.Arrive(request.GroupId, request.MemberId, generation, batch.Offsets);
        var committing = CoordinatorCalls.AskGroupAsync(
            () => shard.Groups.CommitAsync(
                request.GroupId,
                request.MemberId,
                request.GroupInstanceId,
                generation,
                offsets,
                request.RetentionTimeMs,
                groupAccess.Settings.CoordinatorTimeout),
            tooLarge: ErrorCode.InvalidCommitOffsetSize);
        submitted?.TrySetResult();
        var (reply, error) = ((GroupReply?)null, CoordinatorAccess.NotNow);
        try
        {
            (reply, error) = await committing;
        }
        finally
        {
            // Clients without a member id cannot be told apart, so their commit may be an operator's reset.
            var mayBeRetried = error is CoordinatorAccess.NotNow or ErrorCode.CoordinatorLoadInProgress
                && request.MemberId.Length > 0
                && !context.Connection.Has(Quirk.NeverRetriesCommits);
            retries.Finish(request.GroupId, request.MemberId, generation, batch.Offsets, mayBeRetried);
        }

        if (error == ErrorCode.GroupIdNotFound && context.Version < FirstVersionWithGroupIdNotFound)
        {
            error = ErrorCode.IllegalGeneration;
        }

        batch.Complete(reply, error);
        return Respond(request, batch.NextError);
    }

    private static OffsetCommitResponse Respond(OffsetCommitRequest request, Func<ErrorCode> nextError) => new()
    {
        Topics = Array.ConvertAll(request.Topics, topic => new OffsetCommitResponse.OffsetCommitResponseTopic
        {
            Name = topic.Name,
            TopicId = topic.TopicId,
            Partitions = Array.ConvertAll(topic.Partitions, partition => new OffsetCommitResponse.OffsetCommitResponsePartition
            {
                PartitionIndex = partition.PartitionIndex,
                ErrorCode = nextError(),
            }),
        }),
    };

    private OffsetBatch Collect(RequestContext context, OffsetCommitRequest request, bool byId)
    {
        var batch = new OffsetBatch(byId);
        foreach (var topic in request.Topics)
        {
            var found = topicAccess.FindTopic(context, Operation.Read, byId, topic.TopicId, topic.Name);
            batch.Offsets.EnsureCapacity(batch.Offsets.Count + topic.Partitions.Length);
            foreach (var one in topic.Partitions)
            {
                batch.Add(
                    found, one.PartitionIndex, one.CommittedOffset, one.CommittedLeaderEpoch, one.CommittedMetadata);
            }
        }

        return batch;
    }
}
