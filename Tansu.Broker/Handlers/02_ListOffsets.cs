using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Fetching;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Groups;
using Tansu.Engine.Reading;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ListOffsets (API key 2). Version 2 brought isolation levels, 4 leader epochs, 6 flexible encoding, 7 the largest
/// timestamp (KIP-734). Version 8 and 9 brought the offsets of tiered storage (KIP-405), 10 a timeout, 11 the earliest
/// offset that is not tiered yet (KIP-1023).
/// </summary>
internal sealed class ListOffsetsHandler(TopicAccess broker) : Handler<ListOffsetsRequest, ListOffsetsResponse>
{
    private const sbyte ReadCommitted = 1;
    private const long Latest = -1;
    private const long Earliest = -2;
    private const long MaxTimestamp = -3;
    private const long EarliestLocal = -4;
    private const long LatestTiered = -5;
    private const long EarliestPendingUpload = -6;

    public override async ValueTask<ListOffsetsResponse?> HandleAsync(
        RequestContext context,
        ListOffsetsRequest request)
    {
        if (Array.Exists(request.Topics, topic => !broker.Knows(topic.Name, topic.Partitions, static partition => partition.PartitionIndex)))
        {
            await broker.CatchUpCatalogAsync();
        }

        var asked = new Dictionary<(string Topic, int Partition), int>();
        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                var key = (topic.Name, partition.PartitionIndex);
                asked[key] = asked.GetValueOrDefault(key) + 1;
            }
        }

        // The offsets must include all records that other brokers acknowledged before this request.
        var isKnown = await broker.CatchUpAsync(asked.Keys);
        var topics = new ListOffsetsResponse.ListOffsetsTopicResponse[request.Topics.Length];
        for (var index = 0; index < topics.Length; index++)
        {
            topics[index] = await AnswerTopicAsync(context, request, request.Topics[index], asked, isKnown);
        }

        return new ListOffsetsResponse { Topics = topics };
    }

    private async ValueTask<ListOffsetsResponse.ListOffsetsTopicResponse> AnswerTopicAsync(
        RequestContext context,
        ListOffsetsRequest request,
        ListOffsetsRequest.ListOffsetsTopic wanted,
        Dictionary<(string Topic, int Partition), int> asked,
        bool isKnown)
    {
        var (topic, error) = broker.FindTopic(context, Operation.Describe, wanted.Name);
        var partitions = new ListOffsetsResponse.ListOffsetsPartitionResponse[wanted.Partitions.Length];
        for (var index = 0; index < partitions.Length; index++)
        {
            var partition = wanted.Partitions[index];
            var answer = new ListOffsetsResponse.ListOffsetsPartitionResponse { PartitionIndex = partition.PartitionIndex };
            partitions[index] = answer;
            if (asked[(wanted.Name, partition.PartitionIndex)] > 1)
            {
                answer.ErrorCode = ErrorCode.InvalidRequest;
            }
            else if (topic is null)
            {
                answer.ErrorCode = error;
            }
            else if (!topic.Has(partition.PartitionIndex))
            {
                answer.ErrorCode = ErrorCode.UnknownTopicOrPartition;
            }
            else if (LeaderEpochs.Judge(partition.CurrentLeaderEpoch, broker.LeaderEpoch)
                is var epochError and not ErrorCode.None)
            {
                answer.ErrorCode = epochError;
            }
            else if (!isKnown)
            {
                answer.ErrorCode = ErrorCode.RequestTimedOut;
            }
            else
            {
                await FillAsync(context.Version, request.IsolationLevel, topic, partition, answer, context.ClientGone);
            }
        }

        return new ListOffsetsResponse.ListOffsetsTopicResponse { Name = wanted.Name, Partitions = partitions };
    }

    private async ValueTask FillAsync(
        short version,
        sbyte isolationLevel,
        Topic topic,
        ListOffsetsRequest.ListOffsetsPartition wanted,
        ListOffsetsResponse.ListOffsetsPartitionResponse answer,
        CancellationToken cancellationToken)
    {
        if (!IsServed(version, wanted.Timestamp))
        {
            answer.ErrorCode = ErrorCode.UnsupportedVersion;
            return;
        }

        var shard = broker.ShardOf(topic, wanted.PartitionIndex);
        var state = shard.Partition(new TopicPartition(topic.Id, wanted.PartitionIndex));
        var endOffset = isolationLevel == ReadCommitted ? PartitionModule.lastStableOffset(state) : state.HighWatermark;
        try
        {
            var found = wanted.Timestamp switch
            {
                Latest => new FoundOffset(endOffset, -1),
                Earliest or EarliestLocal => new FoundOffset(state.LogStartOffset, -1),
                MaxTimestamp or >= 0 when InternalTopics.IsConsumerOffsets(topic.Id) =>
                    Among(shard.GroupRecords, wanted),
                MaxTimestamp => Below(endOffset, await OffsetLookup.MaxTimestampAsync(shard, state, cancellationToken)),
                LatestTiered or EarliestPendingUpload => FoundOffset.None,
                _ => Below(endOffset, await OffsetLookup.FirstAtOrAfterAsync(shard, state, wanted.Timestamp, cancellationToken)),
            };
            answer.Offset = found.Offset;
            answer.Timestamp = found.TimestampMs;
            answer.LeaderEpoch = found.Offset >= 0 ? broker.LeaderEpoch : LeaderEpochs.Unknown;
        }
        catch (Exception failure) when (failure is StoreException or RecordFormatException)
        {
            if (broker.MayLogRead(failure, topic.Name, wanted.PartitionIndex))
            {
                broker.Log.Warning(
                    "Cannot look up offsets of {Topic}-{Partition}: {Reason:l}",
                    topic.Name,
                    wanted.PartitionIndex,
                    failure.Message);
            }

            answer.ErrorCode = ErrorCode.KafkaStorageError;
        }
    }

    private static FoundOffset Among(GroupRecords records, ListOffsetsRequest.ListOffsetsPartition wanted)
    {
        var (offset, timeMs) = records.Find(wanted.PartitionIndex, wanted.Timestamp < 0 ? null : wanted.Timestamp);
        return new FoundOffset(offset, timeMs);
    }

    /// <summary>Hides a record of an open transaction from a read_committed consumer.</summary>
    private static FoundOffset Below(long endOffset, FoundOffset found) => found.Offset < endOffset ? found : FoundOffset.None;

    /// <summary>Whether the version has this special timestamp.</summary>
    private static bool IsServed(short version, long timestamp) => timestamp switch
    {
        >= Earliest => true,
        MaxTimestamp => version >= 7,
        EarliestLocal => version >= 8,
        LatestTiered => version >= 9,
        EarliestPendingUpload => version >= 11,
        _ => false,
    };
}
