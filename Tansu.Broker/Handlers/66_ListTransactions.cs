using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ListTransactions (API key 66, KIP-664). Version 1 brought the filter by duration (KIP-994), 2 the filter by pattern
/// (KIP-1152). Each broker lists the transactional ids that it coordinates, and clients ask all brokers.
/// </summary>
internal sealed class ListTransactionsHandler(TransactionAccess broker) : Handler<ListTransactionsRequest, ListTransactionsResponse>
{
    /// <summary>The states that a filter may name. No transaction here is ever in the last two.</summary>
    private static readonly string[] States =
        ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"];

    public override async ValueTask<ListTransactionsResponse?> HandleAsync(
        RequestContext context,
        ListTransactionsRequest request)
    {
        var shards = broker.CoordinatedShards(context);
        var error = await broker.CatchUpCoordinatorsAsync(shards);
        if (error != ErrorCode.None)
        {
            // Java's admin client gives up after COORDINATOR_NOT_AVAILABLE, but asks again after this error.
            return new ListTransactionsResponse { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        }

        await broker.Messages.HoldResponseAsync(
            context,
            shards.SelectMany(shard => broker.TransactionsOf(context, Operation.Describe, shard))
                .Select(static transaction => MessageBudget.ItemBytes + MessageBudget.BytesOf(transaction.Key)));

        Pattern? pattern = null;
        if (!string.IsNullOrEmpty(request.TransactionalIdPattern))
        {
            // Leave the thread that receives for other clients. No budget counts a compiled pattern, so nothing is
            // awaited while it exists.
            await Task.Yield();
            if (PatternModule.compile(request.TransactionalIdPattern) is not { IsOk: true } compiled)
            {
                return new ListTransactionsResponse { ErrorCode = ErrorCode.InvalidRegularExpression };
            }

            pattern = compiled.ResultValue;
        }

        var nowMs = broker.NowMs;
        var states = request.StateFilters.ToHashSet(StringComparer.Ordinal);
        var producerIds = request.ProducerIdFilters.ToHashSet();
        var listed = new List<ListTransactionsResponse.TransactionStateData>();
        foreach (var shard in shards)
        {
            foreach (var (transactionalId, transaction) in broker.TransactionsOf(context, Operation.Describe, shard))
            {
                var outcome = !IsWanted(transaction) ? PatternOutcome.Mismatch
                    : pattern?.Match(transactionalId) ?? PatternOutcome.Match;
                if (outcome.IsTooCostly)
                {
                    return new ListTransactionsResponse { ErrorCode = ErrorCode.InvalidRegularExpression };
                }

                if (outcome.IsMatch)
                {
                    listed.Add(new ListTransactionsResponse.TransactionStateData
                    {
                        TransactionalId = transactionalId,
                        ProducerId = transaction.ProducerId,
                        TransactionState = Transactions.StateOf(transaction),
                    });
                }
            }
        }

        return new ListTransactionsResponse
        {
            UnknownStateFilters = Array.FindAll(request.StateFilters, static state => !States.Contains(state)),
            TransactionStates = [.. listed],
        };

        bool IsWanted(Transaction transaction) =>
            (states.Count == 0 || states.Contains(Transactions.StateOf(transaction)))
            && (producerIds.Count == 0 || producerIds.Contains(transaction.ProducerId))
            && (request.DurationFilter < 0 || nowMs - transaction.StartTimeMs > request.DurationFilter);
    }
}
