using Tansu.Broker.Access;
using Tansu.Broker.Leaders;
using Tansu.Broker.Requests;
using Tansu.Broker.Shares;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ShareFetch (API key 78, KIP-932). Version 2 brought a strict limit of records (KIP-1206), and renewing locks
/// (KIP-1222).
/// </summary>
internal sealed class ShareFetchHandler(ShareAccess broker, RecordAccess records, LeaderHints hints)
    : Handler<ShareFetchRequest, ShareFetchResponse>
{
    public override async ValueTask<ShareFetchResponse?> HandleAsync(
        RequestContext context,
        ShareFetchRequest request)
    {
        var askedAt = broker.TimeProvider.GetTimestamp();
        PartitionAcknowledgements[] named =
        [
            .. request.Topics.SelectMany(static topic => topic.Partitions, static (topic, partition) => new PartitionAcknowledgements(
                new TopicPartition(TopicId.NewTopicId(topic.TopicId), partition.PartitionIndex),
                Array.ConvertAll(partition.AcknowledgementBatches, static batch => (batch.FirstOffset, batch.LastOffset, batch.AcknowledgeTypes)))),
        ];
        var (session, error) = Judge(context, request, named) is { Code: not ErrorCode.None } refused ? (null, refused) : broker.Enter(
            (request.GroupId, request.MemberId, request.ShareSessionEpoch),
            Array.ConvertAll(named, static one => one.Partition),
            [.. request.ForgottenTopicsData.SelectMany(
                static topic => topic.Partitions, static (topic, index) => new TopicPartition(TopicId.NewTopicId(topic.TopicId), index))],
            context);
        if (session is null)
        {
            return new ShareFetchResponse { ErrorCode = error.Code, ErrorMessage = error.Message };
        }

        var answers = new Dictionary<TopicPartition, ShareFetchResponse.Partition>();
        ShareFetchResponse.Partition AnswerOf(TopicPartition key) => answers.TryGetValue(key, out var answer) ? answer : answers[key] = new()
        {
            PartitionIndex = key.Partition,
            CurrentLeader = new() { LeaderId = -1, LeaderEpoch = -1 },
            Records = RecordBytes.Empty,
        };

        // Acknowledge first: that makes room for more locks, and its commit proves that the holder still is one.
        foreach (var (one, acknowledged) in named.Zip(await broker.AcknowledgeAsync(context, session, named, request.IsRenewAck)))
        {
            if (AnswerOf(one.Partition) is { AcknowledgeErrorCode: ErrorCode.None } answer)
            {
                (answer.AcknowledgeErrorCode, answer.AcknowledgeErrorMessage) = acknowledged;
            }
        }

        if (request.ShareSessionEpoch == ShareSessions.LastEpoch)
        {
            await broker.Sessions.CloseAsync(session);
        }
        else if (request.MaxRecords > 0)
        {
            await new ShareFetcher(broker, records, context, session, request, AnswerOf).FetchAsync(askedAt, context.ClientGone);
        }

        var response = new ShareFetchResponse
        {
            AcquisitionLockTimeoutMs = broker.SettingsOf(session.GroupId).LockMs,
            Responses = [.. answers.GroupBy(static answer => answer.Key.TopicId.Value, static answer => answer.Value)
                .Select(static topic => new ShareFetchResponse.Response { TopicId = topic.Key, Partitions = [.. topic] })],
        };
        hints.AddTo(context, response);
        return response;
    }

    private ShareError Judge(RequestContext context, ShareFetchRequest request, PartitionAcknowledgements[] named) =>
        broker.JudgeMember(context, request.GroupId, request.MemberId) is { Code: not ErrorCode.None } refused ? refused
        : request.ShareSessionEpoch == ShareSessions.FirstEpoch && Array.Exists(named, static one => one.Batches.Length > 0)
            ? new(ErrorCode.InvalidRequest, "The first request of a share session cannot acknowledge records.")
        : request.IsRenewAck && (request.MaxBytes | request.MinBytes | request.MaxRecords | request.MaxWaitMs) != 0
            ? new(ErrorCode.InvalidRequest, "MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0 in a request that renews locks.")
        : default;
}
