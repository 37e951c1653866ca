using Microsoft.FSharp.Core;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;
using static Tansu.Log.CatalogCodec;

namespace Tansu.Log;

/// <summary>Encodes the events of the history and of restored topics.</summary>
internal static class HistoryCodec
{
    public static void WriteEvent(KafkaWriter writer, HistoryEvent value)
    {
        switch (value)
        {
            case HistoryEvent.HistorySet set:
                EventFrame.Write(writer, (sbyte)EventType.HistorySet, new HistorySetEvent
                {
                    KeptMs = set.keptMs.TryGet(out var keptMs) ? keptMs : -1,
                });
                break;
            case HistoryEvent.DeletionNoted { deleted: var deleted }:
                EventFrame.Write(writer, (sbyte)EventType.DeletionNoted, new DeletionNotedEvent
                {
                    TopicId = deleted.DeletedId.Value,
                    Name = deleted.DeletedName,
                    PartitionCount = deleted.DeletedPartitions,
                    DeletedAtMs = deleted.DeletedAtMs,
                });
                break;
            case HistoryEvent.RestoreBegun begun:
                EventFrame.Write(writer, (sbyte)EventType.RestoreBegun, new RestoreBegunEvent
                {
                    TopicId = begun.topicId.Value,
                    BegunAtMs = begun.restore.RestoreBegunAtMs,
                    Source = begun.restore.RestoreSource,
                });
                break;
            case HistoryEvent.RestoreFinished finished:
                EventFrame.Write(writer, (sbyte)EventType.RestoreFinished, new RestoreFinishedEvent
                {
                    TopicId = finished.topicId.Value,
                    SourceId = finished.sourceId.Value,
                });
                break;
            case HistoryEvent.RestoreAbandoned abandoned:
                EventFrame.Write(writer, (sbyte)EventType.RestoreAbandoned, new RestoreAbandonedEvent
                {
                    TopicId = abandoned.topicId.Value,
                });
                break;
            default:
                throw new InvalidOperationException($"no stored form for history event {value.Tag}");
        }
    }

    public static HistoryEvent ReadEvent(EventType type, ref KafkaReader reader)
    {
        switch (type)
        {
            case EventType.HistorySet:
                var keptMs = EventFrame.Read<HistorySetEvent>(ref reader).KeptMs;
                return HistoryEvent.NewHistorySet(keptMs < 0 ? default : FSharpValueOption<long>.Some(keptMs));
            case EventType.DeletionNoted:
                var noted = EventFrame.Read<DeletionNotedEvent>(ref reader);
                return HistoryEvent.NewDeletionNoted(
                    new DeletedTopic(
                        TopicId.NewTopicId(noted.TopicId), noted.Name, noted.PartitionCount, noted.DeletedAtMs));
            case EventType.RestoreBegun:
                var begun = EventFrame.Read<RestoreBegunEvent>(ref reader);
                return HistoryEvent.NewRestoreBegun(
                    TopicId.NewTopicId(begun.TopicId), new PendingRestore(begun.BegunAtMs, begun.Source));
            case EventType.RestoreFinished:
                var finished = EventFrame.Read<RestoreFinishedEvent>(ref reader);
                return HistoryEvent.NewRestoreFinished(
                    TopicId.NewTopicId(finished.TopicId), TopicId.NewTopicId(finished.SourceId));
            default:
                return HistoryEvent.NewRestoreAbandoned(
                    TopicId.NewTopicId(EventFrame.Read<RestoreAbandonedEvent>(ref reader).TopicId));
        }
    }

    public static PartitionRestoredEvent ToStored(PartitionBounds bounds) => new()
    {
        TopicId = bounds.BoundsOf.TopicId.Value,
        Partition = bounds.BoundsOf.Partition,
        LogStartOffset = bounds.FirstKeptOffset,
        HighWatermark = bounds.EndOfRecords,
        AbortedTransactions = Array.ConvertAll(bounds.AbortedBefore, static one => new PartitionRestoredEvent.Aborted
        {
            ProducerId = one.ProducerId,
            FirstOffset = one.FirstOffset,
            LastOffset = one.LastOffset,
            LastStableOffset = one.LastStableOffset,
        }),
    };

    public static PartitionBounds FromStored(PartitionRestoredEvent stored) => new(
        ShardCodec.Key(stored.TopicId, stored.Partition),
        stored.LogStartOffset,
        stored.HighWatermark,
        Array.ConvertAll(stored.AbortedTransactions, static one =>
            new AbortedTransaction(one.ProducerId, one.FirstOffset, one.LastOffset, one.LastStableOffset)));
}
