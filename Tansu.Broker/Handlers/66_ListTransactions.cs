using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ListTransactions (API key 66, KIP-664). Version 1 brought the filter by duration (KIP-994), 2 the filter by pattern
/// (KIP-1152). Each broker lists the ids of the shards that it maintains, and clients ask all brokers.
/// </summary>
internal sealed class ListTransactionsHandler(TransactionAccess broker) : Handler<ListTransactionsRequest, ListTransactionsResponse>
{
    /// <summary>The states that a filter may name. No transaction here is ever in the last two.</summary>
    private static readonly string[] States =
        ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"];

    private static readonly string[] IdleStates = ["Empty", "CompleteCommit", "CompleteAbort"];

    public override async ValueTask<ListTransactionsResponse?> HandleAsync(
        RequestContext context,
        ListTransactionsRequest request)
    {
        var shards = broker.ListedShards(context);
        var error = await broker.CatchUpCoordinatorsAsync(shards);
        if (error != ErrorCode.None)
        {
            // Java's admin client gives up after COORDINATOR_NOT_AVAILABLE, but asks again after this error.
            return new ListTransactionsResponse { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        }

        var nowMs = broker.NowMs;
        var states = request.StateFilters.ToHashSet(StringComparer.Ordinal);
        var producerIds = request.ProducerIdFilters.ToHashSet();
        var known = Array.ConvertAll(shards, static shard => shard.Replica.Current.State);
        var filter = new IdFilter(request.TransactionalIdPattern);
        var listed = states.Count > 0 && !states.Overlaps(IdleStates) ? [] : await broker.ListArchivedAsync(
            context,
            shards.Zip(known),
            ArchiveKind.Transactions,
            row => row is ArchiveRow.OfTransaction one ? Listed(one.transactionalId, one.transaction) : null);
        if (listed is null)
        {
            return new ListTransactionsResponse { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        }

        filter.Release();
        await broker.Messages.HoldResponseAsync(context, Resident()
            .Select(static item => item.Key)
            .Concat(listed.Select(static one => one.TransactionalId))
            .Select(MessageBudget.ItemOf));
        if (!string.IsNullOrEmpty(request.TransactionalIdPattern))
        {
            // Leave the thread that receives for other clients.
            await Task.Yield();
            filter.Compile();
        }

        listed.AddRange(Resident()
            .Select(item => Listed(item.Key, item.Value))
            .OfType<ListTransactionsResponse.TransactionStateData>());
        if (filter.IsInvalid)
        {
            return new ListTransactionsResponse { ErrorCode = ErrorCode.InvalidRegularExpression };
        }

        return new ListTransactionsResponse
        {
            UnknownStateFilters = Array.FindAll(request.StateFilters, static state => !States.Contains(state)),
            TransactionStates = [.. listed],
        };

        IEnumerable<KeyValuePair<string, Transaction>> Resident() =>
            known.SelectMany(state => broker.TransactionsOf(context, Operation.Describe, state));

        ListTransactionsResponse.TransactionStateData? Listed(string id, Transaction transaction) =>
            !IsWanted(transaction) || !filter.Matches(id) ? null : new ListTransactionsResponse.TransactionStateData
            {
                TransactionalId = id,
                ProducerId = transaction.ProducerId,
                TransactionState = Transactions.StateOf(transaction),
            };

        bool IsWanted(Transaction transaction) =>
            (states.Count == 0 || states.Contains(Transactions.StateOf(transaction)))
            && (producerIds.Count == 0 || producerIds.Contains(transaction.ProducerId))
            && (request.DurationFilter < 0 || nowMs - transaction.StartTimeMs > request.DurationFilter);
    }

    /// <summary>Matches transactional ids against the request's pattern, which is compiled at its first use.</summary>
    private sealed class IdFilter(string? text)
    {
        private Pattern? _pattern;

        /// <summary>Whether the pattern is malformed, or has been too costly for an id.</summary>
        public bool IsInvalid { get; private set; }

        public void Compile()
        {
            if (_pattern is null && !IsInvalid && !string.IsNullOrEmpty(text))
            {
                _pattern = PatternModule.compile(text) is { IsOk: true } compiled ? compiled.ResultValue : null;
                IsInvalid = _pattern is null;
            }
        }

        /// <summary>Drops the compiled pattern before a wait for memory, since no budget counts it.</summary>
        public void Release() => _pattern = null;

        public bool Matches(string id)
        {
            Compile();
            var outcome = IsInvalid ? PatternOutcome.Mismatch : _pattern?.Match(id) ?? PatternOutcome.Match;
            IsInvalid |= outcome.IsTooCostly;
            return outcome.IsMatch;
        }
    }
}
