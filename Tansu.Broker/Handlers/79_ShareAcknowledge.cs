using Tansu.Broker.Requests;
using Tansu.Broker.Shares;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>ShareAcknowledge (API key 79, KIP-932). Version 2 brought renewing locks (KIP-1222).</summary>
internal sealed class ShareAcknowledgeHandler(ShareAccess broker) : Handler<ShareAcknowledgeRequest, ShareAcknowledgeResponse>
{
    public override async ValueTask<ShareAcknowledgeResponse?> HandleAsync(
        RequestContext context,
        ShareAcknowledgeRequest request)
    {
        var (session, error) = broker.JudgeMember(context, request.GroupId, request.MemberId) is { Code: not ErrorCode.None } refused ? (null, refused)
            : request.ShareSessionEpoch == ShareSessions.FirstEpoch ? (null, new ShareError(ErrorCode.InvalidShareSessionEpoch))
            : broker.Enter((request.GroupId, request.MemberId, request.ShareSessionEpoch), [], [], context);
        if (session is null)
        {
            return new ShareAcknowledgeResponse { ErrorCode = error.Code, ErrorMessage = error.Message };
        }

        PartitionAcknowledgements[] named =
        [
            .. request.Topics.SelectMany(static topic => topic.Partitions, static (topic, partition) => new PartitionAcknowledgements(
                new TopicPartition(TopicId.NewTopicId(topic.TopicId), partition.PartitionIndex),
                Array.ConvertAll(partition.AcknowledgementBatches, static batch => (batch.FirstOffset, batch.LastOffset, batch.AcknowledgeTypes)))),
        ];
        var errors = await broker.AcknowledgeAsync(context, session, named, request.IsRenewAck);
        if (request.ShareSessionEpoch == ShareSessions.LastEpoch)
        {
            await broker.Sessions.CloseAsync(session);
        }

        var next = 0;
        return new ShareAcknowledgeResponse
        {
            AcquisitionLockTimeoutMs = broker.SettingsOf(session.GroupId).LockMs,
            Responses = Array.ConvertAll(request.Topics, topic => new ShareAcknowledgeResponse.Response
            {
                TopicId = topic.TopicId,
                Partitions = Array.ConvertAll(topic.Partitions, partition => new ShareAcknowledgeResponse.Partition
                {
                    PartitionIndex = partition.PartitionIndex,
                    ErrorCode = errors[next].Code,
                    ErrorMessage = errors[next++].Message,
                    CurrentLeader = new() { LeaderId = -1, LeaderEpoch = -1 },
                }),
            }),
        };
    }
}
