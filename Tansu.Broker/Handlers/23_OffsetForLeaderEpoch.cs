using Tansu.Broker.Access;
using Tansu.Broker.Fetching;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// OffsetForLeaderEpoch (API key 23, KIP-101, KIP-320). Version 3 brought the replica id, 4 is flexible. The present
/// leader epoch ends at the high watermark, and an earlier one where a copy or a rollback has begun the next.
/// </summary>
internal sealed class OffsetForLeaderEpochHandler(TopicAccess broker) : Handler<OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse>
{
    public override async ValueTask<OffsetForLeaderEpochResponse?> HandleAsync(
        RequestContext context,
        OffsetForLeaderEpochRequest request)
    {
        if (Array.Exists(request.Topics, topic => !broker.Knows(topic.Topic, topic.Partitions, static partition => partition.Partition)))
        {
            await broker.CatchUpCatalogAsync();
        }

        // A consumer that has read from another broker would take an older end for a truncation.
        var isKnown = await broker.CatchUpAsync(
            from topic in request.Topics
            from partition in topic.Partitions
            select (topic.Topic, partition.Partition));
        var topics = Array.ConvertAll(request.Topics, wanted =>
        {
            var (topic, error) = broker.FindTopic(context, Operation.Describe, wanted.Topic);
            return new OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult
            {
                Topic = wanted.Topic,
                Partitions = Array.ConvertAll(wanted.Partitions, partition => Answer(topic, error, partition, isKnown)),
            };
        });
        return new OffsetForLeaderEpochResponse { Topics = topics };
    }

    private OffsetForLeaderEpochResponse.EpochEndOffset Answer(
        Topic? topic,
        ErrorCode topicError,
        OffsetForLeaderEpochRequest.OffsetForLeaderPartition wanted,
        bool isKnown)
    {
        var answer = new OffsetForLeaderEpochResponse.EpochEndOffset { Partition = wanted.Partition };
        if (topic is null)
        {
            answer.ErrorCode = topicError;
        }
        else if (!topic.Has(wanted.Partition))
        {
            answer.ErrorCode = ErrorCode.UnknownTopicOrPartition;
        }
        else if (LeaderEpochs.Judge(wanted.CurrentLeaderEpoch, broker.LeaderEpoch) is var error and not ErrorCode.None)
        {
            answer.ErrorCode = error;
        }
        else if (!isKnown)
        {
            answer.ErrorCode = ErrorCode.RequestTimedOut;
        }
        else if (wanted.LeaderEpoch >= 0 && wanted.LeaderEpoch <= broker.LeaderEpoch)
        {
            answer.LeaderEpoch = wanted.LeaderEpoch;
            answer.EndOffset = broker.EndOfEpoch(topic, wanted.Partition, wanted.LeaderEpoch);
        }

        // Other epochs do not exist, so both fields stay -1.
        return answer;
    }
}
