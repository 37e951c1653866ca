using Tansu.Domain;

namespace Tansu.Engine.Transactions;

/// <summary>The producer that a request about a transaction names.</summary>
/// <param name="TransactionalId">The transactional id; not empty.</param>
/// <param name="ProducerId">The producer id.</param>
/// <param name="Epoch">The producer's epoch.</param>
/// <param name="BumpsEpoch">Whether the request is of transactions v2 (KIP-890).</param>
public readonly record struct TransactionalProducer(
    string TransactionalId, long ProducerId, short Epoch, bool BumpsEpoch)
{
    /// <summary>Why the producer has no open transaction in this state of its id; null if it has one.</summary>
    public Refusal? ProblemWith(Transaction? transaction)
    {
        if (transaction is null || transaction.ProducerId != ProducerId)
        {
            return Refusal.InvalidProducerIdMapping;
        }

        if (transaction.ProducerEpoch != Epoch)
        {
            return Refusal.ProducerFenced;
        }

        if (TransactionModule.isPrepared(transaction))
        {
            return Refusal.ConcurrentTransactions;
        }

        return TransactionModule.isOngoing(transaction) ? null : Refusal.InvalidTransactionState;
    }

    /// <summary>Partitions and groups, each with its shard, that the producer adds to its transaction.</summary>
    public TransactionAddition Adding((TopicPartition, int)[] partitions, (string, int)[] groups) =>
        new(ProducerId, Epoch, partitions, groups, BumpsEpoch);
}
