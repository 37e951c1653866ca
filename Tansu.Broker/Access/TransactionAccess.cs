using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine.Transactions;

namespace Tansu.Broker.Access;

/// <summary>Finds transactional ids for a request, and hands out producer ids.</summary>
internal sealed class TransactionAccess(BrokerAccess common, Func<RequestContext, bool> movesCoordinator)
    : CoordinatorAccess(common)
{
    /// <summary>Finds the coordinator of a transactional id, which need not exist.</summary>
    public (TransactionCoordinator? Coordinator, ErrorCode Error) FindTransaction(
        RequestContext context, Operation operation, string transactionalId) =>
        Check(context, operation, ResourceType.TransactionalId, transactionalId) is var error and not ErrorCode.None
            ? (null, error)
            : (Cluster.Transactions, ErrorCode.None);

    /// <summary>Finds a producer's coordinator, unless the producer must move to another one.</summary>
    public (TransactionCoordinator? Coordinator, ErrorCode Error) Coordinate(
        RequestContext context, string transactionalId)
    {
        var found = FindTransaction(context, Operation.Write, transactionalId);
        return found.Coordinator is not null && (context.Connection.Handover.TryRedirect() || movesCoordinator(context))
            ? (null, ErrorCode.NotCoordinator)
            : found;
    }

    /// <summary>Like <see cref="Coordinate"/>, for a request that may begin a transaction.</summary>
    public (TransactionCoordinator? Coordinator, ErrorCode Error) CoordinateAddition(
        RequestContext context, TransactionalProducer producer)
    {
        var found = Coordinate(context, producer.TransactionalId);
        if (found.Error is ErrorCode.None or ErrorCode.NotCoordinator
            && context.Connection.Has(Quirk.AbortsAfterFailedAddition))
        {
            Cluster.Transactions.NoteAddition(producer);
        }

        return found;
    }

    /// <summary>Catches up, and reads transactional ids. The caller checks the ACLs before it shows one.</summary>
    public ValueTask<(Dictionary<string, Transaction> Found, ErrorCode Error)> ReadTransactionsAsync(string[] ids) =>
        ReadAsync(ids, (_, id) => Cluster.Transactions.FindAsync(id));

    /// <inheritdoc cref="Engine.Groups.InternalTopics.PartitionsOf"/>
    public int[] OffsetsPartitionsOf(Transaction transaction) => Cluster.InternalTopics.PartitionsOf(transaction);

    /// <summary>Begins a request that acts on a producer's transaction only while its client waits.</summary>
    public TransactionRequest Begin(
        RequestContext context, TransactionCoordinator coordinator, TransactionalProducer producer) => new(
        coordinator,
        producer,
        context.Connection.IsClientGone,
        Settings.CatchUpTimeout,
        Settings.CoordinatorTimeout);

    /// <summary>Lists the transactional ids of a shard that the client may see.</summary>
    public IEnumerable<KeyValuePair<string, Transaction>> TransactionsOf(
        RequestContext context, Operation operation, ShardState state) =>
        state.Transactions.Where(
            transaction => Allows(context, operation, ResourceType.TransactionalId, transaction.Key));

    /// <summary>Takes a new id for an idempotent producer.</summary>
    /// <exception cref="InvalidOperationException">The request has no permission to write.</exception>
    public ValueTask<long> NextProducerIdAsync(RequestContext context)
    {
        RequireChange(context);
        return Cluster.ProducerIds.NextAsync(Settings.AdminTimeout);
    }
}
