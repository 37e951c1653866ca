using Microsoft.FSharp.Collections;
using Microsoft.FSharp.Core;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Encodes the events and the state of share groups as the messages of <c>spec/storage</c>.</summary>
internal static class ShareCodec
{
    /// <summary>First byte of a stored event. Never use a number again for another event.</summary>
    internal enum EventType : sbyte
    {
        Subscribed = 120,
        Assigned = 121,
        Taken = 122,
        Settled = 123,
        OffsetsSet = 124,
        TopicsDropped = 125,
    }

    /// <summary>Whether an event's first byte is that of a share group's event.</summary>
    public static bool Has(sbyte type) => (EventType)type is >= EventType.Subscribed and <= EventType.TopicsDropped;

    public static void WriteEvent(KafkaWriter writer, string groupId, ShareEvent value)
    {
        switch (value)
        {
            case ShareEvent.Subscribed subscribed:
                Write(EventType.Subscribed, new ShareSubscribedEvent
                {
                    GroupId = groupId,
                    MemberId = subscribed.memberId,
                    RackId = subscribed.rackId,
                    Subscription = subscribed.topics,
                });
                break;
            case ShareEvent.Assigned assigned:
                Write(EventType.Assigned, new ShareAssignedEvent
                {
                    GroupId = groupId,
                    Epoch = assigned.epoch,
                    Topics = Array.ConvertAll(assigned.topics, static topic => new ShareAssignedEvent.SharedTopic
                    {
                        Name = topic.SharedName,
                        TopicId = topic.SharedId,
                        PartitionCount = topic.SharedPartitions,
                    }),
                    Members = [.. assigned.changed.Select(static member => new ShareAssignedEvent.ChangedMember
                    {
                        MemberId = member.Key,
                        Assignment = [.. member.Value.Select(static topic =>
                            new ShareAssignedEvent.AssignedTopic { TopicId = topic.Key, Partitions = topic.Value })],
                    })],
                });
                break;
            case ShareEvent.Taken taken:
                Write(EventType.Taken, new ShareTakenEvent
                {
                    GroupId = groupId,
                    TopicId = taken.partition.TopicId.Value,
                    Partition = taken.partition.Partition,
                    HolderId = taken.holderId,
                    NodeId = taken.nodeId,
                    StartOffset = taken.startOffset,
                });
                break;
            case ShareEvent.Settled settled:
                Write(EventType.Settled, new ShareSettledEvent
                {
                    GroupId = groupId,
                    TopicId = settled.partition.TopicId.Value,
                    Partition = settled.partition.Partition,
                    Ranges = [.. settled.outcomes.Select(static range => new ShareSettledEvent.OffsetRange
                    {
                        FirstOffset = range.First,
                        LastOffset = range.Last,
                        Deliveries = range.Deliveries,
                    })],
                });
                break;
            case ShareEvent.OffsetsSet set:
                Write(EventType.OffsetsSet, new ShareOffsetsSetEvent
                {
                    GroupId = groupId,
                    Offsets = Array.ConvertAll(set.offsets, static offset => new ShareOffsetsSetEvent.SetOffset
                    {
                        TopicId = offset.OffsetOf.TopicId.Value,
                        Partition = offset.OffsetOf.Partition,
                        StartOffset = offset.StartsAt,
                    }),
                });
                break;
            case ShareEvent.TopicsDropped dropped:
                Write(EventType.TopicsDropped, new ShareTopicsDroppedEvent { GroupId = groupId, TopicIds = dropped.topicIds });
                break;
            default:
                throw new InvalidOperationException($"no stored form for event {value.Tag} of a share group");
        }

        void Write<T>(EventType type, T message)
            where T : IStoredMessage<T> => EventFrame.Write(writer, (sbyte)type, message);
    }

    /// <summary>Reads an event whose type <see cref="Has"/> knows.</summary>
    public static ShardEvent ReadEvent(sbyte type, ref KafkaReader reader)
    {
        var (groupId, change) = ReadStored(type, ref reader).Fields switch
        {
            ShareSubscribedEvent stored => (stored.GroupId, ShareEvent.NewSubscribed(stored.MemberId, stored.RackId, stored.Subscription)),
            ShareAssignedEvent stored => (stored.GroupId, ShareEvent.NewAssigned(
                stored.Epoch,
                Array.ConvertAll(stored.Topics, static topic => new ShareTopic(topic.Name, topic.TopicId, topic.PartitionCount)),
                MapOf(stored.Members, static member => member.MemberId, static member => MapOf(
                    member.Assignment,
                    static topic => topic.TopicId,
                    static topic => ShareAssignor.shared(topic.Partitions))))),
            ShareTakenEvent stored => (stored.GroupId, ShareEvent.NewTaken(
                ShardCodec.Key(stored.TopicId, stored.Partition), stored.HolderId, stored.NodeId, stored.StartOffset)),
            ShareSettledEvent stored => (stored.GroupId, ShareEvent.NewSettled(
                ShardCodec.Key(stored.TopicId, stored.Partition),
                ListModule.OfSeq(stored.Ranges.Select(static range => new ShareRange(range.FirstOffset, range.LastOffset, range.Deliveries))))),
            ShareOffsetsSetEvent stored => (stored.GroupId, ShareEvent.NewOffsetsSet(Array.ConvertAll(
                stored.Offsets, static offset => new ShareOffset(ShardCodec.Key(offset.TopicId, offset.Partition), offset.StartOffset)))),
            ShareTopicsDroppedEvent stored => (stored.GroupId, ShareEvent.NewTopicsDropped(stored.TopicIds)),
            _ => throw new KafkaFormatException($"its event of type {type} is not known"),
        };
        return ShardEvent.NewGroupChanged(groupId, GroupEvent.NewShareChanged(change));
    }

    /// <summary>Reads an event in its stored form.</summary>
    public static StoredEvent ReadStored(sbyte type, ref KafkaReader reader) => (EventType)type switch
    {
        EventType.Subscribed => StoredEvents.Read<ShareSubscribedEvent>(ref reader),
        EventType.Assigned => StoredEvents.Read<ShareAssignedEvent>(ref reader),
        EventType.Taken => StoredEvents.Read<ShareTakenEvent>(ref reader),
        EventType.Settled => StoredEvents.Read<ShareSettledEvent>(ref reader),
        EventType.OffsetsSet => StoredEvents.Read<ShareOffsetsSetEvent>(ref reader),
        EventType.TopicsDropped => StoredEvents.Read<ShareTopicsDroppedEvent>(ref reader),
        _ => throw new KafkaFormatException($"its event of type {type} is not known"),
    };

    /// <summary>Encodes the state for a snapshot.</summary>
    public static ReadOnlyMemory<byte> Encode(ShareGroup share)
    {
        var stored = ToStored(share);
        return KafkaWriter.Encode(writer => EventFrame.WriteVersioned(writer, stored));
    }

    /// <exception cref="KafkaFormatException">The version is unknown or the bytes are damaged.</exception>
    public static ShareGroup Decode(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes, maxElements: int.MaxValue) { Strings = [] };
        var stored = EventFrame.Read<ShareGroupSnapshot>(ref reader);
        var subscriptions = new HashSet<string[]>();
        foreach (var member in stored.Members)
        {
            member.Subscription = ShareState.sharedSubscription(subscriptions, member.Subscription);
            subscriptions.Add(member.Subscription);
        }

        return FromStored(stored);
    }

    private static ShareGroupSnapshot ToStored(ShareGroup share) => new()
    {
        AssignmentEpoch = share.SharedAtEpoch,
        Topics = [.. share.SharedTopics.Values.Select(static topic => new ShareGroupSnapshot.SharedTopic
        {
            Name = topic.SharedName,
            TopicId = topic.SharedId,
            PartitionCount = topic.SharedPartitions,
        })],
        Members = [.. share.Sharers.Select(static member => new ShareGroupSnapshot.Member
        {
            MemberId = member.Key,
            RackId = member.Value.ShareRackId,
            Subscription = member.Value.ShareSubscription,
            Assignment = [.. member.Value.ShareAssignment.Select(static topic =>
                new ShareGroupSnapshot.AssignedTopic { TopicId = topic.Key, Partitions = topic.Value })],
        })],
        Partitions = [.. share.Progress.SelectMany(
            static topic => topic.Value, static (topic, partition) => ToStored(topic.Key, partition.Key, partition.Value))],
    };

    private static ShareGroup FromStored(ShareGroupSnapshot stored) => new(
        MapOf(stored.Members, static member => member.MemberId, static member => new ShareMember(
            member.RackId,
            member.Subscription,
            MapOf(
                member.Assignment,
                static topic => topic.TopicId,
                static topic => ShareAssignor.shared(topic.Partitions)))),
        stored.AssignmentEpoch,
        MapOf(stored.Topics, static topic => topic.Name, static topic => new ShareTopic(topic.Name, topic.TopicId, topic.PartitionCount)),
        MapOf(stored.Partitions.GroupBy(static partition => partition.TopicId), static topic => topic.Key, static topic =>
            MapOf(topic, static partition => partition.Partition, FromStored)));

    private static ShareGroupSnapshot.Progress ToStored(Guid topicId, int index, SharePartition partition)
    {
        var holder = partition.Holder.IsSome ? partition.Holder.Value : new ShareHolder(Guid.Empty, 0, 0, 0);
        return new ShareGroupSnapshot.Progress
        {
            TopicId = topicId,
            Partition = index,
            StartOffset = partition.ShareStartOffset,
            Ranges = [.. partition.Settled.Select(static range => new ShareGroupSnapshot.OffsetRange
            {
                FirstOffset = range.First,
                LastOffset = range.Last,
                Deliveries = range.Deliveries,
            })],
            HolderId = holder.HolderId,
            NodeId = holder.HolderNodeId,
            HeldSinceEntry = holder.HeldSinceEntry,
            HeardAtEntry = holder.HeardAtEntry,
        };
    }

    private static SharePartition FromStored(ShareGroupSnapshot.Progress stored) => new(
        stored.StartOffset,
        ListModule.OfSeq(stored.Ranges.Select(static range => new ShareRange(range.FirstOffset, range.LastOffset, range.Deliveries))),
        stored.HeldSinceEntry == 0
            ? FSharpValueOption<ShareHolder>.ValueNone
            : FSharpValueOption<ShareHolder>.NewValueSome(
                new ShareHolder(stored.HolderId, stored.NodeId, stored.HeldSinceEntry, stored.HeardAtEntry)));

    private static FSharpMap<TKey, TValue> MapOf<TItem, TKey, TValue>(
        IEnumerable<TItem> items, Func<TItem, TKey> key, Func<TItem, TValue> value) =>
        new(items.Select(item => Tuple.Create(key(item), value(item))));
}
