using System.Collections.Immutable;
using Microsoft.FSharp.Core;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Converts a shard's state to its snapshot and back. Equal states give the same order.</summary>
internal static class ShardStateCodec
{
    public static ShardSnapshot ToStored(ShardState state)
    {
        var objects = new ObjectTable();
        var partitions = Ordered(state.Partitions);
        foreach (var (_, partition) in partitions)
        {
            AddNames(partition, objects);
        }

        var removed = Maps.Sorted(
            state.RemovedTopics,
            static (topicId, atMs) => new ShardSnapshot.RemovedTopic { TopicId = topicId.Value, RemovedAtMs = atMs },
            static (left, right) => left.TopicId.CompareTo(right.TopicId));
        var deadPages = ToStored(state.DeadPages, objects);

        // The remaining objects occur only in index pages.
        foreach (var name in state.Objects.Keys.Order(StringComparer.Ordinal))
        {
            objects.IndexOf(name);
        }

        var names = objects.Names();
        var claim = state.Compactor.IsSome ? state.Compactor.Value : default;
        return new ShardSnapshot
        {
            DataObjects = names,
            ObjectReferences = Array.ConvertAll(names, name => state.Objects.GetValueOrDefault(name)),
            Garbage =
            [
                .. state.Garbage.OrderBy(static item => item.Key, StringComparer.Ordinal)
                    .Select(static item => new ShardSnapshot.GarbageObject { Name = item.Key, SinceMs = item.Value }),
            ],
            DeadPages = deadPages,
            LedgerParts = LedgerCodec.ToSnapshot(state.Ledger),
            ListedBeforeMs = state.Ledger.ListedBeforeMs,
            CompactorBroker = claim.Broker,
            CompactorAtMs = claim.AtMs,
            Partitions = new Converted<KeyValuePair<TopicPartition, Partition>, ShardSnapshot.Partition>(
                partitions, item => ToStored(item.Key, item.Value, objects)),
            RemovedTopics = removed,
            ObjectsCollectedBeforeMs = state.ObjectsCollectedBeforeMs,
            Groups = GroupStateCodec.ToStored(state.Groups),
            Transactions = TransactionStateCodec.ToStored(state.Transactions),
            FormatLevel = (short)state.Level,
            RetentionEpoch = state.RetentionEpoch,
            Archive = Array.ConvertAll(state.Archive, ArchiveCodec.ToStoredRun<ShardSnapshot.Run>),
        };
    }

    /// <summary>
    /// Reads a snapshot. Partitions and groups, which are most of it, are converted one at a time, so that the garbage
    /// collector can free their messages at once.
    /// </summary>
    /// <exception cref="KafkaFormatException">The version is unknown or the bytes are damaged.</exception>
    public static ShardState Read(ref KafkaReader reader)
    {
        var partitions = new List<KeyValuePair<TopicPartition, Partition>>();
        var groups = new List<KeyValuePair<string, Group>>();
        var stored = ShardSnapshot.Read(
            ref reader,
            reader.ReadInt8(),
            (message, partition) =>
                partitions.Add(KeyValuePair.Create(ShardCodec.Key(partition.TopicId, partition.PartitionIndex), FromStored(partition, message.DataObjects))),
            (_, group) => groups.Add(KeyValuePair.Create(group.GroupId, GroupStateCodec.FromStored(group))));
        return FromStored(stored, PartitionTable.CreateRange(partitions), HashTree.Of(groups.ToArray()));
    }

    private static ShardState FromStored(ShardSnapshot stored, PartitionTable partitions, ImmutableDictionary<string, Group> groups)
    {
        var references = ImmutableDictionary.CreateBuilder<string, int>();
        if (stored.ObjectReferences.Length == 0)
        {
            CountReferences(partitions, references);
        }

        for (var index = 0; index < stored.ObjectReferences.Length; index++)
        {
            // The ledger may have the whole count of a page's object.
            if (stored.ObjectReferences[index] != 0)
            {
                references.Add(ObjectTable.NameOf(stored.DataObjects, index), stored.ObjectReferences[index]);
            }
        }

        return new ShardState(
            partitions,
            stored.RemovedTopics.ToImmutableDictionary(
                static topic => TopicId.NewTopicId(topic.TopicId), static topic => topic.RemovedAtMs),
            groups,
            stored.ObjectsCollectedBeforeMs,
            references.ToImmutable(),
            stored.Garbage.ToImmutableDictionary(static item => item.Name, static item => item.SinceMs),
            FromStored(stored.DeadPages, stored.DataObjects),
            LedgerCodec.FromSnapshot(stored),
            stored.CompactorAtMs == 0
                ? FSharpValueOption<CompactorClaim>.ValueNone
                : FSharpValueOption<CompactorClaim>.NewValueSome(new CompactorClaim(stored.CompactorBroker, stored.CompactorAtMs)),
            TransactionStateCodec.FromStored(stored.Transactions),
            LevelMark.Require(stored.FormatLevel, []),
            stored.RetentionEpoch,
            Array.ConvertAll(stored.Archive, ArchiveCodec.FromStored));
    }

    /// <summary>
    /// Counts references for snapshots before version 3, which have no counts. Index pages did not exist then.
    /// </summary>
    private static void CountReferences(PartitionTable partitions, ImmutableDictionary<string, int>.Builder references)
    {
        foreach (var (_, partition) in partitions)
        {
            foreach (var chunk in partition.Chunks)
            {
                if (chunk.Source.ObjectName is { } name)
                {
                    references[name] = references.GetValueOrDefault(name) + 1;
                }
            }
        }
    }

    private static List<KeyValuePair<TopicPartition, Partition>> Ordered(PartitionTable partitions)
    {
        var ordered = new List<KeyValuePair<TopicPartition, Partition>>(partitions.Count);
        ordered.AddRange(partitions);
        ordered.Sort(static (left, right) =>
        {
            var byTopic = left.Key.TopicId.Value.CompareTo(right.Key.TopicId.Value);
            return byTopic != 0 ? byTopic : left.Key.Partition.CompareTo(right.Key.Partition);
        });
        return ordered;
    }

    /// <summary>
    /// Lists the objects of a partition. The snapshot has the names first, and converts the partitions only after it
    /// has written them.
    /// </summary>
    private static void AddNames(Partition partition, ObjectTable objects)
    {
        foreach (var chunk in partition.Chunks)
        {
            if (chunk.Source.ObjectName is { } name)
            {
                objects.IndexOf(name);
            }
        }

        foreach (var page in partition.Pages)
        {
            objects.IndexOf(page.ObjectName);
        }
    }

    private static ShardSnapshot.Partition ToStored(TopicPartition key, Partition partition, ObjectTable objects)
    {
        var producers = Maps.Sorted(
            partition.Producers,
            static (producerId, producer) => ToStored(producerId, producer),
            static (left, right) => left.ProducerId.CompareTo(right.ProducerId));
        return new ShardSnapshot.Partition
        {
            TopicId = key.TopicId.Value,
            PartitionIndex = key.Partition,
            LogStartOffset = partition.LogStartOffset,
            HighWatermark = partition.HighWatermark,
            Pages = ToStored(partition.Pages, objects),
            Chunks = new Converted<Chunk, ShardSnapshot.Chunk>(partition.Chunks, chunk => ToStored(chunk, objects)),
            Producers = producers,
            CleanedToOffset = partition.CleanedToOffset,
            OpenTransactions = TransactionStateCodec.ToStored(partition.OpenTransactions),
            AbortedTransactions = TransactionStateCodec.ToStored(partition.AbortedTransactions),
            AbortedPages =
                Array.ConvertAll(partition.AbortedPages, ArchiveCodec.ToStoredPage<ShardSnapshot.AbortedPage>),
        };
    }

    public static ShardSnapshot.Producer ToStored(long producerId, Producer producer) => new()
    {
        ProducerId = producerId,
        ProducerEpoch = producer.Epoch,
        LastTimeMs = producer.LastTimeMs,
        EndedTransaction = producer.EndedTransaction,
        Batches = Array.ConvertAll(producer.Batches, static batch => new ShardSnapshot.ProducerBatch
        {
            BaseSequence = batch.BaseSequence,
            LastSequence = batch.LastSequence,
            BaseOffset = batch.BaseOffset,
        }),
    };

    private static Partition FromStored(ShardSnapshot.Partition stored, string[] objects)
    {
        var chunks = new Chunk[stored.Chunks.Count];
        var index = 0;
        foreach (var chunk in stored.Chunks)
        {
            chunks[index++] = new Chunk(
                chunk.BaseOffset, chunk.LastOffset, Source(chunk, objects), chunk.Position, chunk.Length, chunk.MaxTimestampMs);
        }

        var producers = HashTree.Of(Array.ConvertAll(
            stored.Producers,
            static producer => KeyValuePair.Create(producer.ProducerId, FromStored(producer))));
        return new Partition(
            stored.LogStartOffset,
            stored.HighWatermark,
            FromStored(stored.Pages, objects),
            ChunkList.CreateRange(chunks),
            stored.CleanedToOffset,
            producers,
            TransactionStateCodec.FromStored(stored.OpenTransactions),
            TransactionStateCodec.FromStored(stored.AbortedTransactions),
            stored.AbortedPages.Length == 0 ? [] : Array.ConvertAll(stored.AbortedPages, ArchiveCodec.FromStored));
    }

    public static Producer FromStored(ShardSnapshot.Producer stored)
    {
        var batches = new ProducerBatch[stored.Batches.Count];
        var index = 0;
        foreach (var batch in stored.Batches)
        {
            batches[index++] = new ProducerBatch(batch.BaseSequence, batch.LastSequence, batch.BaseOffset);
        }

        return new Producer(stored.ProducerEpoch, batches, 0, stored.LastTimeMs, stored.EndedTransaction);
    }

    private static ShardSnapshot.Page[] ToStored(ImmutableList<IndexPage> pages, ObjectTable objects) =>
        [.. pages.Select(page => CompactionCodec.ToStored<ShardSnapshot.Page>(page, objects))];

    private static ImmutableList<IndexPage> FromStored(ShardSnapshot.Page[] stored, string[] objects) =>
        [.. Array.ConvertAll(stored, page => CompactionCodec.FromStored(page, objects))];

    private static ChunkSource Source(ShardSnapshot.Chunk chunk, string[] objects) => chunk.DataObjectIndex < 0
        ? ChunkSource.NewInlineEntry(chunk.EntryNumber)
        : CompactionCodec.Source(ObjectTable.NameOf(objects, chunk.DataObjectIndex), chunk.IsSegment);

    private static ShardSnapshot.Chunk ToStored(Chunk chunk, ObjectTable objects) => new()
    {
        BaseOffset = chunk.BaseOffset,
        LastOffset = chunk.LastOffset,
        EntryNumber = chunk.Source.IsInlineEntry ? chunk.Source.entryNumber : 0,
        DataObjectIndex = chunk.Source.ObjectName is { } name ? objects.IndexOf(name) : -1,
        IsSegment = chunk.Source.IsSegment,
        Position = chunk.Position,
        Length = chunk.Length,
        MaxTimestampMs = chunk.MaxTimestampMs,
    };
}
