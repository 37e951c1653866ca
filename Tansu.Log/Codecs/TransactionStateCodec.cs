using System.Collections.Immutable;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// Converts the transactions of transactional ids, partitions and groups to their form in a shard's snapshot and back.
/// Equal states give the same order.
/// </summary>
internal static class TransactionStateCodec
{
    public static ShardSnapshot.Transaction[] ToStored(ImmutableDictionary<string, Transaction> transactions) =>
        Maps.Sorted(
            transactions,
            static (transactionalId, transaction) => ToStored(transactionalId, transaction),
            static (left, right) => string.CompareOrdinal(left.TransactionalId, right.TransactionalId));

    public static ImmutableDictionary<string, Transaction> FromStored(ShardSnapshot.Transaction[] stored) =>
        HashTree.Of(Array.ConvertAll(stored, static transaction => KeyValuePair.Create(transaction.TransactionalId, FromStored(transaction))));

    public static ShardSnapshot.OpenTransaction[] ToStored(ImmutableDictionary<long, OpenTransaction> transactions) =>
        Maps.Sorted(
            transactions,
            static (producerId, transaction) => new ShardSnapshot.OpenTransaction
            {
                ProducerId = producerId,
                FirstOffset = transaction.FirstOffset,
                Number = transaction.Number,
            },
            static (left, right) => left.ProducerId.CompareTo(right.ProducerId));

    public static ImmutableDictionary<long, OpenTransaction> FromStored(ShardSnapshot.OpenTransaction[] stored) =>
        HashTree.Of(Array.ConvertAll(
            stored,
            static transaction => KeyValuePair.Create(transaction.ProducerId, new OpenTransaction(transaction.FirstOffset, transaction.Number))));

    public static ShardSnapshot.AbortedTransaction[] ToStored(ImmutableList<AbortedTransaction> transactions)
    {
        var stored = new ShardSnapshot.AbortedTransaction[transactions.Count];
        var index = 0;
        foreach (var transaction in transactions)
        {
            stored[index++] = new ShardSnapshot.AbortedTransaction
            {
                ProducerId = transaction.ProducerId,
                FirstOffset = transaction.FirstOffset,
                LastOffset = transaction.LastOffset,
                LastStableOffset = transaction.LastStableOffset,
            };
        }

        return stored;
    }

    public static ImmutableList<AbortedTransaction> FromStored(ShardSnapshot.AbortedTransaction[] stored) => [.. Array.ConvertAll(
        stored,
        static aborted => new AbortedTransaction(aborted.ProducerId, aborted.FirstOffset, aborted.LastOffset, aborted.LastStableOffset))];

    public static ShardSnapshot.GroupTransaction[] ToStored(ImmutableDictionary<long, GroupTransaction> transactions) =>
        Maps.Sorted(
            transactions,
            static (producerId, transaction) => new ShardSnapshot.GroupTransaction
            {
                ProducerId = producerId,
                ProducerEpoch = transaction.Epoch,
                Ended = transaction.Ended,
                Number = transaction.Number,
                LastTimeMs = transaction.LastTimeMs,
                Offsets = GroupStateCodec.ToStored(transaction.Offsets),
            },
            static (left, right) => left.ProducerId.CompareTo(right.ProducerId));

    public static ImmutableDictionary<long, GroupTransaction> FromStored(ShardSnapshot.GroupTransaction[] stored) =>
        HashTree.Of(Array.ConvertAll(stored, static transaction => KeyValuePair.Create(
            transaction.ProducerId,
            new GroupTransaction(
                transaction.ProducerEpoch,
                transaction.Ended,
                transaction.Number,
                GroupStateCodec.FromStored(transaction.Offsets),
                transaction.LastTimeMs))));

    public static ShardSnapshot.Transaction ToStored(string transactionalId, Transaction transaction)
    {
        var partitions = Maps.Sorted(
            transaction.Partitions,
            static (partition, shard) => new ShardSnapshot.TransactionPartition
            {
                TopicId = partition.TopicId.Value,
                Partition = partition.Partition,
                Shard = shard,
            },
            static (left, right) => (left.TopicId, left.Partition).CompareTo((right.TopicId, right.Partition)));
        return new ShardSnapshot.Transaction
        {
            TransactionalId = transactionalId,
            ProducerId = transaction.ProducerId,
            ProducerEpoch = transaction.ProducerEpoch,
            LastProducerId = transaction.LastProducerId,
            LastProducerEpoch = transaction.LastProducerEpoch,
            NextProducerId = transaction.NextProducerId,
            TimeoutMs = transaction.TimeoutMs,
            State = ToStored(transaction.State),
            BumpsEpoch = transaction.BumpsEpoch,
            StartTimeMs = transaction.StartTimeMs,
            LastUpdateMs = transaction.LastUpdateMs,
            Number = transaction.Number,
            Partitions = partitions,
            Groups =
            [
                .. transaction.Groups.OrderBy(static placed => placed.Key, StringComparer.Ordinal)
                    .Select(static placed => new ShardSnapshot.TransactionGroup { GroupId = placed.Key, Shard = placed.Value }),
            ],
        };
    }

    public static Transaction FromStored(ShardSnapshot.Transaction stored)
    {
        var partitions = TransactionModule.initial.Partitions.ToBuilder();
        foreach (var partition in stored.Partitions)
        {
            partitions.Add(ShardCodec.Key(partition.TopicId, partition.Partition), partition.Shard);
        }

        var groups = TransactionModule.initial.Groups.ToBuilder();
        foreach (var group in stored.Groups)
        {
            groups.Add(group.GroupId, group.Shard);
        }

        return new Transaction(
            stored.ProducerId,
            stored.ProducerEpoch,
            stored.LastProducerId,
            stored.LastProducerEpoch,
            stored.NextProducerId,
            stored.TimeoutMs,
            StateOf(stored.State),
            stored.BumpsEpoch,
            partitions.ToImmutable(),
            groups.ToImmutable(),
            stored.StartTimeMs,
            stored.LastUpdateMs,
            stored.Number);
    }

    private static sbyte ToStored(TransactionState state) => state.Tag switch
    {
        TransactionState.Tags.Empty => 0,
        TransactionState.Tags.Ongoing => 1,
        TransactionState.Tags.PrepareCommit => 2,
        TransactionState.Tags.PrepareAbort => 3,
        TransactionState.Tags.CompleteCommit => 4,
        TransactionState.Tags.CompleteAbort => 5,
        _ => throw new InvalidOperationException($"no stored form for transaction state {state.Tag}"),
    };

    private static TransactionState StateOf(sbyte stored) => stored switch
    {
        0 => TransactionState.Empty,
        1 => TransactionState.Ongoing,
        2 => TransactionState.PrepareCommit,
        3 => TransactionState.PrepareAbort,
        4 => TransactionState.CompleteCommit,
        5 => TransactionState.CompleteAbort,
        _ => throw new KafkaFormatException($"a transaction is in unknown state {stored}"),
    };
}
