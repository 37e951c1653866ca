using Tansu.Adapters;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Transactions;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Host.Handlers;

namespace Tansu.Host.Producing;

/// <summary>
/// The transaction of the batches in one Produce request. In transactions v1 the client has added the partitions
/// before. In transactions v2 (Produce version 12 and later, KIP-890) the broker adds them here.
/// </summary>
internal sealed class ProduceTransaction(TransactionCoordinator coordinator, string transactionalId, long producerId, short producerEpoch, short version)
{
    private const short FirstVersionWithAbortable = 11;
    private const short FirstVersionThatAdds = 12;

    private readonly Dictionary<TopicPartition, ClusterShard> _partitions = [];
    private Refusal? _refusal;
    private Transaction? _entered;

    /// <summary>
    /// The transaction's number, which each batch carries. <see cref="TransactionModule.ThisOne"/> stands for the
    /// transaction that the same command enters.
    /// </summary>
    public long Number { get; private set; }

    /// <summary>The partitions that the same entry adds to the transaction; null for none.</summary>
    public TransactionAddition? Addition { get; private set; }

    /// <summary>Whether the client speaks transactions v2.</summary>
    public bool BumpsEpoch => version >= FirstVersionThatAdds;

    /// <summary>The transactional id.</summary>
    public string TransactionalId => transactionalId;

    /// <summary>Whether a batch belongs to the same producer. A request has only one transaction.</summary>
    public bool IsOf(long otherProducerId, short otherProducerEpoch) => otherProducerId == producerId && otherProducerEpoch == producerEpoch;

    /// <summary>Notes that a batch of the request goes to this partition.</summary>
    public void Touch(TopicPartition partition, ClusterShard shard) => _partitions[partition] = shard;

    /// <summary>
    /// Finds the transaction's number, or lets the command itself find it. False if the store has to be asked first.
    /// </summary>
    /// <param name="isSplit">Whether the batches for one shard may be in several commands.</param>
    public bool TryEnter(bool isSplit)
    {
        if (coordinator.FindOngoing(transactionalId, producerId, producerEpoch) is { } known && HasAll(known) && !MayBeOver(known))
        {
            Number = known.Number;
            return true;
        }

        if (version < FirstVersionThatAdds || isSplit || !AreAllOn(coordinator.ShardOf(transactionalId)))
        {
            return false;
        }

        Number = TransactionModule.ThisOne;
        Addition = AdditionOfAll();
        return true;
    }

    /// <summary>Asks the store for the transaction's number.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public async Task EnterAsync(TimeSpan timeout)
    {
        // Another broker may have ended the previous transaction and written its markers to these shards. Read them
        // beside the coordinator's log.
        foreach (var shard in _partitions.Values.Distinct())
        {
            _ = shard.Replica.LookAsync(timeout);
        }

        if (version < FirstVersionThatAdds)
        {
            await coordinator.CatchUpAsync(transactionalId, timeout);
            _entered = coordinator.Find(transactionalId);
            _refusal = Transactions.ProblemOf(_entered, producerId, producerEpoch);
            Number = _entered?.Number ?? 0;
            return;
        }

        switch (await coordinator.AddAsync(transactionalId, AdditionOfAll(), timeout))
        {
            case TransactionReply.InTransaction entered:
                Number = entered.number;
                break;
            case TransactionReply.TransactionRefused refused:
                _refusal = refused.refusal;
                break;
        }
    }

    /// <summary>The error of a batch after <see cref="EnterAsync"/>; NONE if it may be appended.</summary>
    public ErrorCode ProblemOf(TopicPartition partition)
    {
        if (_refusal is not null)
        {
            return ErrorOf(_refusal);
        }

        return version >= FirstVersionThatAdds
            || (_entered is { } transaction && transaction.Partitions.ContainsKey(partition))
            ? ErrorCode.None
            : ErrorOf(Refusal.InvalidTransactionState);
    }

    /// <summary>
    /// The error code of a refusal. Older clients get one that they know and that has the same effect.
    /// </summary>
    public ErrorCode ErrorOf(Refusal refusal) => refusal.Tag switch
    {
        Refusal.Tags.ProducerFenced => ErrorCode.InvalidProducerEpoch,
        Refusal.Tags.ConcurrentTransactions => version >= FirstVersionThatAdds ? ErrorCode.ConcurrentTransactions : ErrorCode.NotEnoughReplicas,
        Refusal.Tags.InvalidTransactionState => version >= FirstVersionWithAbortable ? ErrorCode.TransactionAbortable : ErrorCode.InvalidTxnState,
        _ => Errors.Of(refusal),
    };

    /// <summary>
    /// Explains why a batch's transaction has ended. If this broker did not know that the next transaction had begun
    /// elsewhere, the client may send the batch again. Only the client knows which transaction the batch belongs to.
    /// </summary>
    public async Task<ErrorCode> ExplainEndedAsync(TopicPartition partition, TimeSpan timeout)
    {
        try
        {
            await coordinator.CatchUpAsync(transactionalId, timeout);
        }
        catch (TimeoutException)
        {
            return ErrorCode.NotEnoughReplicas;
        }

        return coordinator.FindOngoing(transactionalId, producerId, producerEpoch) is { } transaction
            && transaction.Number > Number
            && transaction.Partitions.ContainsKey(partition)
            ? ErrorCode.NotEnoughReplicas
            : ErrorOf(Refusal.InvalidTransactionState);
    }

    /// <summary>Ends the previous transaction in all partitions, so that the client's next attempt succeeds.</summary>
    public async Task FinishAsync(TimeSpan timeout)
    {
        try
        {
            await coordinator.FinishAsync(transactionalId, timeout);
        }
        catch (Exception failure) when (failure is TimeoutException or StoreUnavailableException)
        {
            // The client's next attempt ends it.
        }
    }

    private bool HasAll(Transaction transaction)
    {
        foreach (var partition in _partitions.Keys)
        {
            if (!transaction.Partitions.ContainsKey(partition))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>
    /// Whether the client may have begun its next transaction at another broker. In transactions v1 the epoch stays the
    /// same, and a batch with the old number would be refused. The transaction is still the current one if it is open
    /// in all partitions, as far as this broker has just seen their logs.
    /// </summary>
    private bool MayBeOver(Transaction transaction) =>
        !transaction.BumpsEpoch
        && coordinator.IsProbablyBehind(transactionalId)
        && _partitions.Any(placed => placed.Value.Replica is var replica
            && (replica.IsStale
                || !replica.Current.State.Partitions.TryGetValue(placed.Key, out var partition)
                || !partition.OpenTransactions.TryGetValue(producerId, out var open)
                || open.Number != transaction.Number));

    private bool AreAllOn(int shard)
    {
        foreach (var placed in _partitions.Values)
        {
            if (placed.Index != shard)
            {
                return false;
            }
        }

        return true;
    }

    private TransactionAddition AdditionOfAll() => new(
        producerId,
        producerEpoch,
        [.. _partitions.Select(static placed => (placed.Key, placed.Value.Index))],
        [],
        bumpsEpoch: true);
}
