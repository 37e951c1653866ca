using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Host.Access;
using Tansu.Host.Requests;

namespace Tansu.Host.Handlers;

/// <summary>
/// EndTxn (API key 26). Version 2 brought PRODUCER_FENCED, 3 is flexible, 4 brought TRANSACTION_ABORTABLE. In version
/// 5, transactions v2 (KIP-890), the end raises the producer's epoch and the response contains it.
/// </summary>
internal sealed class EndTxnHandler(TransactionAccess broker) : Handler<EndTxnRequest, EndTxnResponse>
{
    private const short FirstVersionWithFencing = 2;
    private const short FirstVersionWithEpochs = 5;

    /// <summary>
    /// The most attempts while other transactions of the producer begin. After that the client has to ask again.
    /// </summary>
    private const int MaxAttempts = 3;

    public override async ValueTask<EndTxnResponse?> HandleAsync(
        RequestContext context,
        EndTxnRequest request,
        CancellationToken cancellationToken)
    {
        var (coordinator, denied) = broker.FindTransaction(context, Operation.Write, request.TransactionalId);
        if (coordinator is null)
        {
            return Refuse(denied);
        }

        if (request.TransactionalId.Length == 0)
        {
            return Refuse(ErrorCode.InvalidRequest);
        }

        if (coordinator.FindOngoing(request.TransactionalId, request.ProducerId, request.ProducerEpoch) is null
            && await broker.CatchUpCoordinatorsAsync([request.TransactionalId]) is var unknown and not ErrorCode.None)
        {
            return Refuse(unknown);
        }

        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            // In transactions v1 all transactions of a producer have the same epoch. This broker may have been paused,
            // while the client ended this transaction and began another one elsewhere. Only a client that still waits
            // means the current one.
            if (context.Connection.IsClientGone())
            {
                return null;
            }

            var (reply, error) = await CoordinatorCalls.AskTransactionAsync(() => coordinator.EndAsync(
                request.TransactionalId,
                request.ProducerId,
                request.ProducerEpoch,
                coordinator.Find(request.TransactionalId)?.Number ?? 0,
                request.Committed,
                context.Version >= FirstVersionWithEpochs,
                broker.Settings.CoordinatorTimeout));
            if (reply is TransactionReply.TransactionDecided decided)
            {
                return new EndTxnResponse { ProducerId = decided.producerId, ProducerEpoch = decided.producerEpoch };
            }

            if (error != ErrorCode.None)
            {
                return Refuse(Transactions.ForVersion(error, context.Version, FirstVersionWithFencing));
            }
        }

        return Refuse(ErrorCode.ConcurrentTransactions);
    }

    private static EndTxnResponse Refuse(ErrorCode error) => new() { ErrorCode = error, ProducerId = -1, ProducerEpoch = -1 };
}
