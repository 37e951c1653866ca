using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Producer ids and transactions (KIP-98).</content>
internal sealed partial class RecordProducer
{
    private const int TransactionTimeoutMs = 60_000;
    // Later versions are for brokers only, or end a transaction with a new epoch (KIP-890).
    private const short HighestAddPartitions = 3;
    private const short HighestEndTransaction = 4;

    /// <summary>Ends the transaction with the batches since the last end. Does nothing if there are none.</summary>
    /// <param name="isCommit">Whether to commit; otherwise abort.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <exception cref="KafkaClientException">The transaction's end failed; the outcome is unknown.</exception>
    public async Task EndTransactionAsync(bool isCommit, CancellationToken cancellationToken)
    {
        await FlushAsync(cancellationToken);
        if (isCommit && _failure is not null)
        {
            throw _failure;
        }

        if (_options.TransactionalId is not { } id || !_lanes.Values.Any(lane => lane.IsInTransaction))
        {
            return;
        }

        await _client.AskAsync(
            _client.Coordinator(CoordinatorType.Transaction, id),
            new EndTxnRequest
            {
                TransactionalId = id,
                ProducerId = _producerId,
                ProducerEpoch = _producerEpoch,
                Committed = isCommit,
            },
            response => KafkaError.Of(response.ErrorCode),
            cancellationToken,
            HighestEndTransaction);
        foreach (var lane in _lanes.Values)
        {
            lane.IsInTransaction = false;
        }
    }

    private async Task InitializeAsync(CancellationToken cancellationToken)
    {
        var id = _options.TransactionalId;
        var response = await _client.AskAsync(
            id is null ? _client.AnyAsync : _client.Coordinator(CoordinatorType.Transaction, id),
            new InitProducerIdRequest { TransactionalId = id, TransactionTimeoutMs = TransactionTimeoutMs },
            // Write on any topic allows a producer id, so the cluster's error means that this ACL is missing.
            answer => answer.ErrorCode == ErrorCode.ClusterAuthorizationFailed
                ? new KafkaError(answer.ErrorCode, $"topic {_options.Topic}: not authorized: producing needs an ACL "
                    + "for Write on the topic")
                : KafkaError.Of(answer.ErrorCode),
            cancellationToken);
        (_producerId, _producerEpoch) = (response.ProducerId, response.ProducerEpoch);
    }

    private Task<AddPartitionsToTxnResponse> AddToTransactionAsync(int partition, CancellationToken token) =>
        _client.AskAsync(
            _client.Coordinator(CoordinatorType.Transaction, _options.TransactionalId!),
            new AddPartitionsToTxnRequest
            {
                V3AndBelowTransactionalId = _options.TransactionalId!,
                V3AndBelowProducerId = _producerId,
                V3AndBelowProducerEpoch = _producerEpoch,
                V3AndBelowTopics = [new() { Name = _options.Topic, Partitions = [partition] }],
            },
            response => KafkaError.First(
                response.ResultsByTopicV3AndBelow.SelectMany(topic => topic.ResultsByPartition),
                result => KafkaError.Of(result.PartitionErrorCode == ErrorCode.UnknownTopicOrPartition
                    ? ErrorCode.LeaderNotAvailable
                    : result.PartitionErrorCode)),
            token,
            HighestAddPartitions);
}
