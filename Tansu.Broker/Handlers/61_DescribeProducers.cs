using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeProducers (API key 61, KIP-664) lists a partition's idempotent producers, and where their open transactions
/// begin.
/// </summary>
internal sealed class DescribeProducersHandler(RecordAccess broker) : Handler<DescribeProducersRequest, DescribeProducersResponse>
{
    public override async ValueTask<DescribeProducersResponse?> HandleAsync(
        RequestContext context,
        DescribeProducersRequest request)
    {
        await broker.CatchUpCatalogForAsync(
            from topic in request.Topics
            from partition in topic.PartitionIndexes
            select (topic.Name, partition));

        // The response must include all records that other brokers acknowledged before this request.
        var isKnown = await broker.CatchUpAsync(
            from topic in request.Topics
            from partition in topic.PartitionIndexes
            select (topic.Name, partition));
        await broker.Messages.HoldResponseAsync(
            context,
            from wanted in request.Topics
            let found = broker.FindTopic(context, Operation.Read, wanted.Name)
            from partition in wanted.PartitionIndexes
            select Describe(found.Topic, found.Error, partition, isKnown).ActiveProducers.LongLength * MessageBudget.ItemBytes);
        var topics = new DescribeProducersResponse.TopicResponse[request.Topics.Length];
        for (var index = 0; index < topics.Length; index++)
        {
            var wanted = request.Topics[index];
            var (topic, error) = broker.FindTopic(context, Operation.Read, wanted.Name);
            topics[index] = new DescribeProducersResponse.TopicResponse
            {
                Name = wanted.Name,
                Partitions = [.. wanted.PartitionIndexes.Select(partition => Describe(topic, error, partition, isKnown))],
            };
        }

        return new DescribeProducersResponse { Topics = topics };
    }

    private DescribeProducersResponse.PartitionResponse Describe(Topic? topic, ErrorCode error, int partition, bool isKnown)
    {
        if (topic is null)
        {
            return Refuse(partition, error);
        }

        if (!topic.Has(partition))
        {
            return Refuse(partition, ErrorCode.UnknownTopicOrPartition);
        }

        if (!isKnown)
        {
            return Refuse(partition, ErrorCode.RequestTimedOut);
        }

        var state = broker.ShardOf(topic, partition).Partition(new TopicPartition(topic.Id, partition));
        return new DescribeProducersResponse.PartitionResponse
        {
            PartitionIndex = partition,
            ActiveProducers = [.. state.Producers
                .Where(producer => IsActive(producer) || state.OpenTransactions.ContainsKey(producer.Key))
                .Select(producer => Describe(state, producer.Key, producer.Value))],
        };
    }

    private static DescribeProducersResponse.PartitionResponse Refuse(int partition, ErrorCode error) =>
        new() { PartitionIndex = partition, ErrorCode = error };

    private bool IsActive(KeyValuePair<long, Producer> producer) =>
        broker.NowMs - producer.Value.LastTimeMs < broker.ProducerIdExpirationMs;

    private static DescribeProducersResponse.ProducerState Describe(Partition state, long producerId, Producer producer) => new()
    {
        ProducerId = producerId,
        ProducerEpoch = producer.Epoch,
        LastSequence = producer.Batches.Length == 0 ? -1 : producer.Batches[^1].LastSequence,
        LastTimestamp = producer.LastTimeMs,
        CoordinatorEpoch = producer.EndedTransaction > 0 ? 0 : -1,
        CurrentTxnStartOffset = state.OpenTransactions.TryGetValue(producerId, out var transaction) ? transaction.FirstOffset : -1,
    };
}
