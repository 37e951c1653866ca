using Tansu.Codec;
using Tansu.Codec.Messages;
using DescribedTransaction = Tansu.Codec.Messages.DescribeTransactionsResponse.TransactionStateData;

namespace Tansu.Client;

/// <content>Transactions (KIP-664). Each request goes to the coordinator of the transactional id.</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>Describes the transactional ids of all brokers, by name.</summary>
    /// <param name="states">The states to list; none for all.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public Task<DescribedTransaction[]> ListTransactionsAsync(string[] states, CancellationToken cancellationToken)
    {
        return WholeOrInPiecesAsync(
            ListAsync, () => ListTransactionsInPiecesAsync(states, cancellationToken), cancellationToken);

        async Task<DescribedTransaction[]> ListAsync(CancellationToken token)
        {
            var found = new SortedDictionary<string, DescribedTransaction>(StringComparer.Ordinal);
            foreach (var nodeId in (await client.MetadataAsync([], token)).Nodes.Keys)
            {
                var connection = await client.NodeAsync(nodeId, token);
                var response = await connection.AskAsync(new ListTransactionsRequest { StateFilters = states }, token);
                KafkaError.ThrowIf(response.ErrorCode);
                if (response.UnknownStateFilters is [var unknown, ..])
                {
                    throw new KafkaClientException(
                        $"unknown transaction state '{unknown}': try Ongoing, Empty, CompleteCommit or CompleteAbort",
                        isRetriable: false);
                }

                foreach (var ids in RequestBatches.Of(response.TransactionStates.Select(one => one.TransactionalId)))
                {
                    foreach (var transaction in await DescribeExistingAsync(connection, ids, token))
                    {
                        found[transaction.TransactionalId] = transaction;
                    }
                }
            }

            return [.. found.Values];
        }
    }

    /// <summary>Aborts an open transaction as a new producer with its id would, which fences the old one.</summary>
    /// <exception cref="KafkaClientException">
    /// The id does not exist, has no open transaction (INVALID_TXN_STATE), or the coordinator refuses.
    /// </exception>
    public async Task AbortTransactionAsync(string transactionalId, CancellationToken cancellationToken)
    {
        // Look first: InitProducerId would create a mistyped id, and fence a producer that holds nothing up.
        var coordinator = client.Coordinator(CoordinatorType.Transaction, transactionalId);
        var open = (await client.AskAsync(
            coordinator,
            new DescribeTransactionsRequest { TransactionalIds = [transactionalId] },
            response => KafkaError.Of(Only(response.TransactionStates).ErrorCode),
            cancellationToken)).TransactionStates[0];
        if (open.TransactionState != "Ongoing")
        {
            KafkaError.ThrowIf(
                ErrorCode.InvalidTxnState, $"no transaction is open, the state is {open.TransactionState}");
        }

        var fence = new InitProducerIdRequest
        {
            TransactionalId = transactionalId,
            TransactionTimeoutMs = open.TransactionTimeoutMs,
        };
        await client.AskAsync(coordinator, fence, response => KafkaError.Of(response.ErrorCode), cancellationToken);
    }

    private static async Task<DescribedTransaction[]> DescribeExistingAsync(
        KafkaConnection connection, string[] ids, CancellationToken token)
    {
        // An id may have expired since it was listed.
        var response = await connection.AskAsync(new DescribeTransactionsRequest { TransactionalIds = ids }, token);
        var found = Array.FindAll(
            response.TransactionStates, static one => one.ErrorCode != ErrorCode.TransactionalIdNotFound);
        Array.ForEach(found, static one => KafkaError.ThrowIf(one.ErrorCode));
        return found;
    }
}
