using System.Text.RegularExpressions;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Host.Access;
using Tansu.Host.Requests;

namespace Tansu.Host.Handlers;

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
        ListTransactionsRequest request,
        CancellationToken cancellationToken)
    {
        var shards = broker.CoordinatedShards(context);
        var error = await broker.CatchUpCoordinatorsAsync(shards);
        if (error != ErrorCode.None)
        {
            // Java's admin client gives up after COORDINATOR_NOT_AVAILABLE, but asks again after this error.
            return new ListTransactionsResponse { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        }

        if (!TryCompile(request.TransactionalIdPattern, out var pattern))
        {
            return new ListTransactionsResponse { ErrorCode = ErrorCode.InvalidRegularExpression };
        }

        await broker.Messages.HoldResponseAsync(
            context,
            shards.SelectMany(shard => broker.TransactionsOf(context, Operation.Describe, shard))
                .Select(static transaction => MessageBudget.ItemBytes + MessageBudget.BytesOf(transaction.Key)),
            cancellationToken);
        var nowMs = broker.NowMs;
        var states = request.StateFilters.ToHashSet(StringComparer.Ordinal);
        var producerIds = request.ProducerIdFilters.ToHashSet();
        var listed = new List<ListTransactionsResponse.TransactionStateData>();
        foreach (var shard in shards)
        {
            foreach (var (transactionalId, transaction) in broker.TransactionsOf(context, Operation.Describe, shard))
            {
                if (IsWanted(transaction) && (pattern is null || pattern.IsMatch(transactionalId)))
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

    /// <summary>
    /// Compiles a pattern, which must match the whole id. As with RE2, the time for a match grows only with the length
    /// of the text.
    /// </summary>
    private static bool TryCompile(string? pattern, out Regex? compiled)
    {
        compiled = null;
        if (string.IsNullOrEmpty(pattern))
        {
            return true;
        }

        try
        {
            _ = new Regex(pattern, RegexOptions.CultureInvariant | RegexOptions.NonBacktracking);
            compiled = new Regex($@"\A(?:{pattern})\z", RegexOptions.CultureInvariant | RegexOptions.NonBacktracking);
            return true;
        }
        catch (Exception failure) when (failure is ArgumentException or NotSupportedException)
        {
            return false;
        }
    }
}
