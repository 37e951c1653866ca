using Tansu.Adapters;
using Tansu.Adapters.Log;
using Tansu.Adapters.Transactions;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Host.Access;
using Tansu.Host.Requests;

namespace Tansu.Host.Handlers;

/// <summary>
/// TxnOffsetCommit (API key 28). Version 2 brought leader epochs, 3 is flexible and checks the member (KIP-447), 4
/// brought TRANSACTION_ABORTABLE. Since version 5, transactions v2 (KIP-890), it also adds the group to the
/// transaction. Version 6 brought topic ids (KIP-1319).
/// </summary>
internal sealed class TxnOffsetCommitHandler(
    GroupAccess groupAccess, TransactionAccess transactionAccess, TopicAccess topicAccess)
    : Handler<TxnOffsetCommitRequest, TxnOffsetCommitResponse>
{
    private const short FirstVersionWithAbortable = 4;
    private const short FirstVersionThatAdds = 5;
    private const short FirstVersionWithTopicIds = 6;

    /// <summary>
    /// The most attempts while other brokers take offsets of the same transaction. After that the client has to ask
    /// again.
    /// </summary>
    private const int MaxAttempts = 3;

    public override async ValueTask<TxnOffsetCommitResponse?> HandleAsync(
        RequestContext context,
        TxnOffsetCommitRequest request,
        CancellationToken cancellationToken)
    {
        var byId = context.Version >= FirstVersionWithTopicIds;
        if (Check(context, request) is var denied and not ErrorCode.None)
        {
            return Refuse(request, denied);
        }

        if (Array.Exists(request.Topics, topic => !topicAccess.Knows(byId, topic.TopicId, topic.Name, topic.Partitions, static partition => partition.PartitionIndex)))
        {
            await topicAccess.CatchUpCatalogAsync();
        }

        var offsets = new List<OffsetToCommit>();
        var places = new List<TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition>();
        var response = new TxnOffsetCommitResponse { Topics = Array.ConvertAll(request.Topics, topic => Judge(context, byId, topic, offsets, places)) };
        if (offsets.Count == 0)
        {
            return response;
        }

        var (reply, error) = await CommitAsync(context, request, [.. offsets]);
        if (reply is null && error == ErrorCode.None)
        {
            return null;
        }

        var judged = (reply as GroupReply.OffsetsJudged)?.refusals;
        for (var index = 0; index < places.Count; index++)
        {
            places[index].ErrorCode = judged is null ? error : ErrorOf(byId, judged[index]);
        }

        return response;
    }

    /// <summary>Asks for the permissions that the whole request needs, before those for its topics.</summary>
    private ErrorCode Check(RequestContext context, TxnOffsetCommitRequest request) =>
        groupAccess.Check(context, Operation.Write, ResourceType.TransactionalId, request.TransactionalId) is var denied and not ErrorCode.None
            ? denied
            : groupAccess.Check(context, Operation.Read, ResourceType.Group, request.GroupId);

    private static TxnOffsetCommitResponse Refuse(TxnOffsetCommitRequest request, ErrorCode error) => new()
    {
        Topics = Array.ConvertAll(request.Topics, topic => new TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic
        {
            Name = topic.Name,
            TopicId = topic.TopicId,
            Partitions = Array.ConvertAll(topic.Partitions, partition => new TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition
            {
                PartitionIndex = partition.PartitionIndex,
                ErrorCode = error,
            }),
        }),
    };

    private static ErrorCode ErrorOf(bool byId, Microsoft.FSharp.Core.FSharpValueOption<Refusal> refusal) =>
        Groups.ErrorOf(refusal) is var error && error == ErrorCode.UnknownTopicId && !byId ? ErrorCode.UnknownTopicOrPartition : error;

    /// <summary>
    /// The error code of a refusal: it tells the client either to begin a new transaction or to ask again.
    /// </summary>
    private static ErrorCode ErrorOf(Refusal refusal, short version) => refusal.Tag switch
    {
        Refusal.Tags.ProducerFenced => ErrorCode.InvalidProducerEpoch,
        Refusal.Tags.ConcurrentTransactions => ErrorCode.CoordinatorLoadInProgress,
        Refusal.Tags.InvalidTransactionState or
        Refusal.Tags.TransactionEnded => version >= FirstVersionWithAbortable ? ErrorCode.TransactionAbortable : ErrorCode.InvalidTxnState,
        _ => Errors.Of(refusal),
    };

    /// <summary>Commits the offsets.</summary>
    /// <returns>The reply or an error; neither if the client has gone.</returns>
    private async ValueTask<(GroupReply? Reply, ErrorCode Error)> CommitAsync(
        RequestContext context,
        TxnOffsetCommitRequest request,
        OffsetToCommit[] offsets)
    {
        if (request.TransactionalId.Length == 0)
        {
            return (null, ErrorCode.InvalidRequest);
        }

        var (transactions, denied) = transactionAccess.FindTransaction(context, Operation.Write, request.TransactionalId);
        if (transactions is null)
        {
            return (null, denied);
        }

        var (shard, groupDenied) = groupAccess.FindGroup(context, Operation.Read, request.GroupId);
        if (shard is null)
        {
            return (null, groupDenied);
        }

        var places = new Places(shard, transactions);
        GroupReply? reply = null;
        var error = await CoordinatorCalls.GuardAsync(async () =>
        {
            for (var attempt = 1; ; attempt++)
            {
                (reply, var refused) = await TryCommitAsync(context, places, request, offsets);
                if (reply is not GroupReply.GroupRefused { refusal.IsCommitOvertaken: true } || attempt == MaxAttempts)
                {
                    return reply is GroupReply.GroupRefused { refusal: var refusal }
                        ? await ExplainAsync(places.Transactions, request, refusal, context.Version)
                        : refused;
                }

                // Other brokers have taken offsets that this one did not know. This commit is still the newest, since
                // the client waits for it.
                await shard.Groups.CatchUpAsync(groupAccess.Settings.CatchUpTimeout);
            }
        }, tooLarge: ErrorCode.InvalidCommitOffsetSize);
        return error == ErrorCode.None ? (reply, error) : (null, error);
    }

    private async ValueTask<(GroupReply? Reply, ErrorCode Error)> TryCommitAsync(
        RequestContext context,
        Places places,
        TxnOffsetCommitRequest request,
        OffsetToCommit[] offsets)
    {
        await LearnAsync(places, request, context.Version);
        var group = places.Group.Groups.Find(request.GroupId) ?? GroupModule.initial;
        var commit = new TransactionalCommit(
            request.MemberId,
            request.GroupInstanceId,
            request.GenerationId,
            request.ProducerId,
            request.ProducerEpoch,
            0,
            GroupModule.transactionOf(request.ProducerId, group).Offsets,
            offsets);
        var (found, refusal) = context.Version >= FirstVersionThatAdds
            ? await AddAsync(places.Transactions, request, commit)
            : Verify(places.Transactions, request, commit);
        if (found is null)
        {
            return (null, ErrorOf(refusal!, context.Version));
        }

        // Commit only for a client that still waits. If this broker was paused, the client may have gone on at another
        // broker.
        if (context.Connection.IsClientGone())
        {
            return (null, ErrorCode.None);
        }

        return await places.Group.Replica.SubmitAsync(found, Payload.None, groupAccess.Settings.CoordinatorTimeout) switch
        {
            ShardReply.GroupAnswered answered => (answered.reply, ErrorCode.None),
            ShardReply.TransactionAnswered { reply: TransactionReply.TransactionRefused { refusal: var refused } } =>
                (null, ErrorOf(refused, context.Version)),
            _ => (null, await FinishAsync(places.Transactions, request.TransactionalId)),
        };
    }

    /// <summary>
    /// Adds the group to the transaction (transactions v2). If one shard has both, the same entry also gets the
    /// offsets.
    /// </summary>
    private async ValueTask<(ShardCommand? Command, Refusal? Refusal)> AddAsync(
        TransactionCoordinator coordinator,
        TxnOffsetCommitRequest request,
        TransactionalCommit commit)
    {
        var shard = coordinator.ShardOf(request.GroupId);
        var addition = new TransactionAddition(request.ProducerId, request.ProducerEpoch, [], [(request.GroupId, shard)], bumpsEpoch: true);
        if (shard == coordinator.ShardOf(request.TransactionalId))
        {
            return (ShardCommand.NewCommitInGroupAndTransaction(request.TransactionalId, addition, request.GroupId, commit), null);
        }

        return await coordinator.AddAsync(request.TransactionalId, addition, groupAccess.Settings.CoordinatorTimeout) switch
        {
            TransactionReply.InTransaction entered => (CommandOf(request, commit, entered.number), null),
            TransactionReply.TransactionRefused refused => (null, refused.refusal),
            _ => (null, Refusal.ConcurrentTransactions),
        };
    }

    /// <summary>
    /// Reads, side by side, what other brokers may have written of the group and, in transactions v1, of the
    /// transaction.
    /// </summary>
    private async Task LearnAsync(Places places, TxnOffsetCommitRequest request, short version)
    {
        var coordinator = places.Transactions;
        var looking = places.Group.Replica.LookAsync(groupAccess.Settings.CatchUpTimeout);
        if (version < FirstVersionThatAdds
            && (coordinator.FindOngoing(request.TransactionalId, request.ProducerId, request.ProducerEpoch) is not { } known
                || !known.Groups.ContainsKey(request.GroupId)
                || coordinator.IsProbablyBehind(request.TransactionalId)))
        {
            await coordinator.CatchUpAsync(request.TransactionalId, groupAccess.Settings.CatchUpTimeout);
        }

        await looking;
    }

    /// <summary>Checks that AddOffsetsToTxn has added the group (transactions v1).</summary>
    private static (ShardCommand? Command, Refusal? Refusal) Verify(
        TransactionCoordinator coordinator,
        TxnOffsetCommitRequest request,
        TransactionalCommit commit)
    {
        var transaction = coordinator.Find(request.TransactionalId);
        var problem = Transactions.ProblemOf(transaction, request.ProducerId, request.ProducerEpoch);
        return problem is null && transaction!.Groups.ContainsKey(request.GroupId)
            ? (CommandOf(request, commit, transaction.Number), null)
            : (null, problem ?? Refusal.InvalidTransactionState);
    }

    private static ShardCommand CommandOf(TxnOffsetCommitRequest request, TransactionalCommit commit, long number) => ShardCommand.NewAskGroup(
        request.GroupId,
        GroupCommand.NewCommitInTransaction(new TransactionalCommit(
            commit.MemberId,
            commit.InstanceId,
            commit.Generation,
            commit.ProducerId,
            commit.ProducerEpoch,
            number,
            commit.Known,
            commit.Offsets)));

    /// <summary>
    /// Finds the error for a group that has seen a newer transaction. The client may ask again if this broker did not
    /// know that transaction.
    /// </summary>
    private async ValueTask<ErrorCode> ExplainAsync(
        TransactionCoordinator coordinator,
        TxnOffsetCommitRequest request,
        Refusal refusal,
        short version)
    {
        if (!refusal.IsTransactionEnded)
        {
            return ErrorOf(refusal, version);
        }

        await coordinator.CatchUpAsync(request.TransactionalId, groupAccess.Settings.CatchUpTimeout);
        return coordinator.FindOngoing(request.TransactionalId, request.ProducerId, request.ProducerEpoch) is { } transaction
            && transaction.Groups.ContainsKey(request.GroupId)
            ? ErrorCode.CoordinatorLoadInProgress
            : ErrorOf(refusal, version);
    }

    private async ValueTask<ErrorCode> FinishAsync(TransactionCoordinator coordinator, string transactionalId)
    {
        await coordinator.FinishAsync(transactionalId, groupAccess.Settings.CoordinatorTimeout);
        return ErrorCode.CoordinatorLoadInProgress;
    }

    private TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic Judge(
        RequestContext context,
        bool byId,
        TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic wanted,
        List<OffsetToCommit> offsets,
        List<TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition> places)
    {
        var (topic, error) = topicAccess.FindTopic(context, Operation.Read, byId, wanted.TopicId, wanted.Name);
        var partitions = new TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition[wanted.Partitions.Length];
        for (var index = 0; index < partitions.Length; index++)
        {
            var partition = wanted.Partitions[index];
            partitions[index] = new TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition { PartitionIndex = partition.PartitionIndex };
            if (topic is null)
            {
                partitions[index].ErrorCode = error;
            }
            else if (!topic.Has(partition.PartitionIndex))
            {
                partitions[index].ErrorCode = ErrorCode.UnknownTopicOrPartition;
            }
            else
            {
                places.Add(partitions[index]);
                offsets.Add(new OffsetToCommit(
                    new TopicPartition(topic.Id, partition.PartitionIndex),
                    partition.CommittedOffset,
                    partition.CommittedLeaderEpoch,
                    partition.CommittedMetadata ?? ""));
            }
        }

        return new TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic { Name = wanted.Name, TopicId = wanted.TopicId, Partitions = partitions };
    }

    /// <summary>The logs that a commit touches: the group's shard and the coordinator of the transaction.</summary>
    private readonly record struct Places(ClusterShard Group, TransactionCoordinator Transactions);
}
