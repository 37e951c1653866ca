using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Handlers;

/// <summary>DescribeTransactions (API key 65, KIP-664) shows the state of transactional ids.</summary>
internal sealed class DescribeTransactionsHandler(TransactionAccess transactionAccess, TopicAccess topicAccess)
    : Handler<DescribeTransactionsRequest, DescribeTransactionsResponse>
{
    public override async ValueTask<DescribeTransactionsResponse?> HandleAsync(
        RequestContext context,
        DescribeTransactionsRequest request)
    {
        var (known, error) = await transactionAccess.ReadTransactionsAsync(request.TransactionalIds);
        await transactionAccess.Messages.HoldResponseAsync(
            context,
            request.TransactionalIds.SelectMany(id => Describe(context, id, known, error).Topics)
                .Select(static topic => (1L + topic.Partitions.Length) * MessageBudget.ItemBytes));
        if (error == ErrorCode.None && Array.Exists(request.TransactionalIds, transactionalId => HasUnknownTopics(context, transactionalId)))
        {
            await topicAccess.CatchUpCatalogAsync();
        }

        return new DescribeTransactionsResponse
        {
            TransactionStates = Array.ConvertAll(request.TransactionalIds, id => Describe(context, id, known, error)),
        };
    }

    /// <summary>Whether another broker may have just created a topic of the transaction.</summary>
    private bool HasUnknownTopics(RequestContext context, string transactionalId) =>
        transactionAccess.FindTransaction(context, Operation.Describe, transactionalId).Coordinator?.Find(transactionalId) is { } transaction
        && transaction.Partitions.Keys.Any(partition => !topicAccess.Knows(byId: true, partition.TopicId.Value, name: null));

    private DescribeTransactionsResponse.TransactionStateData Describe(
        RequestContext context, string transactionalId, Dictionary<string, Transaction> known, ErrorCode error)
    {
        var (coordinator, denied) = transactionAccess.FindTransaction(context, Operation.Describe, transactionalId);
        if (coordinator is null)
        {
            error = denied;
        }
        else if (transactionalId.Length == 0)
        {
            error = ErrorCode.InvalidRequest;
        }

        var transaction = known.GetValueOrDefault(transactionalId);
        if (error != ErrorCode.None || transaction is null)
        {
            return new DescribeTransactionsResponse.TransactionStateData
            {
                TransactionalId = transactionalId,
                ErrorCode = error == ErrorCode.None ? ErrorCode.TransactionalIdNotFound : error,
            };
        }

        return new DescribeTransactionsResponse.TransactionStateData
        {
            TransactionalId = transactionalId,
            TransactionState = Transactions.StateOf(transaction),
            TransactionTimeoutMs = transaction.TimeoutMs,
            TransactionStartTimeMs = transaction.StartTimeMs,
            ProducerId = transaction.ProducerId,
            ProducerEpoch = transaction.ProducerEpoch,
            Topics = TopicsOf(context, transaction),
        };
    }

    /// <summary>The transaction's partitions of topics that exist and that the client may see.</summary>
    private DescribeTransactionsResponse.TopicData[] TopicsOf(RequestContext context, Transaction transaction)
    {
        var topics = new List<DescribeTransactionsResponse.TopicData>();
        foreach (var partitions in transaction.Partitions.Keys.GroupBy(static partition => partition.TopicId.Value))
        {
            if (topicAccess.FindTopic(context, Operation.Describe, byId: true, partitions.Key, name: null).Topic is { } topic)
            {
                topics.Add(new DescribeTransactionsResponse.TopicData
                {
                    Topic = topic.Name,
                    Partitions = [.. partitions.Select(static partition => partition.Partition).Order()],
                });
            }
        }

        if (!transaction.Groups.IsEmpty && topicAccess.MayDescribe(context, InternalTopics.ConsumerOffsetsName))
        {
            topics.Add(new DescribeTransactionsResponse.TopicData
            {
                Topic = InternalTopics.ConsumerOffsetsName,
                Partitions = transactionAccess.OffsetsPartitionsOf(transaction),
            });
        }

        return [.. topics];
    }
}
