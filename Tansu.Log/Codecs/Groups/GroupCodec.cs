using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// Encodes events of groups as the messages of <c>spec/storage</c>. Their types share one numbering with the shard's
/// other events.
/// </summary>
internal static class GroupCodec
{
    /// <summary>First byte of a stored event. Never use a number again for another event.</summary>
    internal enum EventType : sbyte
    {
        MemberJoined = 16,
        RebalanceStarted = 17,
        GenerationStarted = 18,
        MembersAssigned = 19,
        MembersRemoved = 20,
        MembersSeen = 21,
        OffsetsCommitted = 22,
        OffsetsDeleted = 23,
        GroupDeleted = 24,
        OffsetRetentionSet = 25,
        MemberAdmitted = 100,
        EpochRaised = 101,
        MembersDeparted = 102,
        ConsumerSubscribed = 103,
        ConsumerProgressed = 104,
        ConsumerTopicsFound = 105,
        ConsumerTargetsAssigned = 106,
    }

    /// <summary>Whether an event is about a group. Numbers above 127 are negative here.</summary>
    public static bool Has(sbyte type) => type is < TransactionCodec.FirstType or >= (sbyte)EventType.MemberAdmitted;

    public static void WriteEvent(KafkaWriter writer, string groupId, GroupEvent value)
    {
        switch (value)
        {
            case GroupEvent.MemberJoined joined:
                Write(writer, EventType.MemberJoined, ToStored(groupId, joined));
                break;
            case GroupEvent.RebalanceStarted started:
                Write(writer, EventType.RebalanceStarted, new GroupRebalanceStartedEvent { GroupId = groupId, IsInitial = started.isInitial });
                break;
            case GroupEvent.GenerationStarted started:
                Write(writer, EventType.GenerationStarted, new GroupGenerationStartedEvent
                {
                    GroupId = groupId,
                    Generation = started.generation,
                    Leader = started.leader,
                    ProtocolName = started.protocolName,
                    Removed = started.removed,
                });
                break;
            case GroupEvent.MembersAssigned assigned:
                Write(writer, EventType.MembersAssigned, new GroupMembersAssignedEvent
                {
                    GroupId = groupId,
                    Assignments = Array.ConvertAll(
                        assigned.assignments,
                        static given => new GroupMembersAssignedEvent.Assignment { MemberId = given.Item1, Bytes = given.Item2 }),
                });
                break;
            case GroupEvent.MembersRemoved removed:
                Write(writer, EventType.MembersRemoved, new GroupMembersRemovedEvent { GroupId = groupId, MemberIds = removed.memberIds });
                break;
            case GroupEvent.MembersSeen seen:
                Write(writer, EventType.MembersSeen, new GroupMembersSeenEvent { GroupId = groupId, MemberIds = seen.memberIds });
                break;
            case GroupEvent.OffsetsCommitted committed:
                Write(writer, EventType.OffsetsCommitted, ToStored(groupId, committed));
                break;
            case GroupEvent.OffsetsDeleted deleted:
                Write(writer, EventType.OffsetsDeleted, new OffsetsDeletedEvent
                {
                    GroupId = groupId,
                    Partitions = Array.ConvertAll(deleted.partitions, static partition => new OffsetsDeletedEvent.DeletedOffset
                    {
                        TopicId = partition.TopicId.Value,
                        Partition = partition.Partition,
                    }),
                });
                break;
            case GroupEvent.OffsetRetentionSet retained:
                Write(writer, EventType.OffsetRetentionSet, ToStored(groupId, retained));
                break;
            case GroupEvent.ConsumersChanged changed:
                ConsumerCodec.WriteEvent(writer, groupId, changed.consumers);
                break;
            case GroupEvent.MemberAdmitted admitted:
                Write(writer, EventType.MemberAdmitted, ToStored(groupId, admitted.admitted));
                break;
            case GroupEvent.EpochRaised raised:
                Write(writer, EventType.EpochRaised, new GroupEpochRaisedEvent { GroupId = groupId, Epoch = raised.epoch });
                break;
            case GroupEvent.MembersDeparted departed:
                Write(writer, EventType.MembersDeparted, new GroupMembersDepartedEvent { GroupId = groupId, MemberIds = departed.memberIds });
                break;
            case GroupEvent.StreamsChanged streams:
                StreamsCodec.WriteEvent(writer, groupId, streams.streams);
                break;
            case GroupEvent.ShareChanged share:
                ShareCodec.WriteEvent(writer, groupId, share.change);
                break;
            case { IsGroupDeleted: true }:
                Write(writer, EventType.GroupDeleted, new GroupDeletedEvent { GroupId = groupId });
                break;
            default:
                TransactionCodec.WriteGroupEvent(writer, groupId, value);
                break;
        }
    }

    /// <exception cref="KafkaFormatException">The type is unknown, or the bytes are damaged.</exception>
    public static ShardEvent ReadEvent(sbyte type, ref KafkaReader reader)
    {
        switch ((EventType)type)
        {
            case EventType.MemberJoined:
                return FromStored(EventFrame.Read<GroupMemberJoinedEvent>(ref reader));
            case EventType.RebalanceStarted:
                var rebalance = EventFrame.Read<GroupRebalanceStartedEvent>(ref reader);
                return ShardEvent.NewGroupChanged(rebalance.GroupId, GroupEvent.NewRebalanceStarted(rebalance.IsInitial));
            case EventType.GenerationStarted:
                var generation = EventFrame.Read<GroupGenerationStartedEvent>(ref reader);
                return ShardEvent.NewGroupChanged(
                    generation.GroupId,
                    GroupEvent.NewGenerationStarted(generation.Generation, generation.Leader, generation.ProtocolName, generation.Removed));
            case EventType.MembersAssigned:
                var assigned = EventFrame.Read<GroupMembersAssignedEvent>(ref reader);
                return ShardEvent.NewGroupChanged(assigned.GroupId, GroupEvent.NewMembersAssigned(Array.ConvertAll(
                    assigned.Assignments,
                    static given => (given.MemberId, given.Bytes.ToArray()))));
            case EventType.MembersRemoved:
                var removed = EventFrame.Read<GroupMembersRemovedEvent>(ref reader);
                return ShardEvent.NewGroupChanged(removed.GroupId, GroupEvent.NewMembersRemoved(removed.MemberIds));
            case EventType.MembersSeen:
                var seen = EventFrame.Read<GroupMembersSeenEvent>(ref reader);
                return ShardEvent.NewGroupChanged(seen.GroupId, GroupEvent.NewMembersSeen(seen.MemberIds));
            case EventType.OffsetsCommitted:
                return FromStored(EventFrame.Read<OffsetsCommittedEvent>(ref reader));
            case EventType.OffsetsDeleted:
                var deleted = EventFrame.Read<OffsetsDeletedEvent>(ref reader);
                return ShardEvent.NewGroupChanged(deleted.GroupId, GroupEvent.NewOffsetsDeleted(Array.ConvertAll(
                    deleted.Partitions,
                    static partition => ShardCodec.Key(partition.TopicId, partition.Partition))));
            case EventType.OffsetRetentionSet:
                return FromStored(EventFrame.Read<OffsetRetentionSetEvent>(ref reader));
            case EventType.GroupDeleted:
                return ShardEvent.NewGroupChanged(EventFrame.Read<GroupDeletedEvent>(ref reader).GroupId, GroupEvent.GroupDeleted);
            case EventType.ConsumerSubscribed:
                return ConsumerCodec.FromStored(EventFrame.Read<ConsumerSubscribedEvent>(ref reader));
            case EventType.ConsumerProgressed:
                return ConsumerCodec.FromStored(EventFrame.Read<ConsumerProgressedEvent>(ref reader));
            case EventType.ConsumerTopicsFound:
                return ConsumerCodec.FromStored(EventFrame.Read<ConsumerTopicsFoundEvent>(ref reader));
            case EventType.ConsumerTargetsAssigned:
                return ConsumerCodec.FromStored(EventFrame.Read<ConsumerTargetsAssignedEvent>(ref reader));
            case EventType.MemberAdmitted:
                return FromStored(EventFrame.Read<GroupMemberAdmittedEvent>(ref reader));
            case EventType.EpochRaised:
                var raised = EventFrame.Read<GroupEpochRaisedEvent>(ref reader);
                return ShardEvent.NewGroupChanged(raised.GroupId, GroupEvent.NewEpochRaised(raised.Epoch));
            case EventType.MembersDeparted:
                var departed = EventFrame.Read<GroupMembersDepartedEvent>(ref reader);
                return ShardEvent.NewGroupChanged(departed.GroupId, GroupEvent.NewMembersDeparted(departed.MemberIds));
            case var _ when StreamsCodec.Has(type):
                return StreamsCodec.ReadEvent(type, ref reader);
            case var _ when ShareCodec.Has(type):
                return ShareCodec.ReadEvent(type, ref reader);
            default:
                throw new KafkaFormatException($"it holds an event of unknown type {type}");
        }
    }

    private static void Write<T>(KafkaWriter writer, EventType type, T message)
        where T : IStoredMessage<T> => EventFrame.Write(writer, (sbyte)type, message);

    private static GroupMemberJoinedEvent ToStored(string groupId, GroupEvent.MemberJoined joined) => new()
    {
        GroupId = groupId,
        ProtocolType = joined.protocolType,
        Replaces = joined.replaces,
        MemberId = joined.joined.MemberId,
        InstanceId = joined.joined.InstanceId,
        ClientId = joined.joined.ClientId,
        ClientHost = joined.joined.ClientHost,
        SessionTimeoutMs = joined.joined.SessionTimeoutMs,
        RebalanceTimeoutMs = joined.joined.RebalanceTimeoutMs,
        Protocols = Array.ConvertAll(
            joined.joined.Protocols,
            static protocol => new GroupMemberJoinedEvent.Protocol { Name = protocol.Name, Metadata = protocol.Metadata }),
    };

    private static ShardEvent FromStored(GroupMemberJoinedEvent stored) => ShardEvent.NewGroupChanged(
        stored.GroupId,
        GroupEvent.NewMemberJoined(
            stored.ProtocolType,
            stored.Replaces,
            GroupMemberModule.withProtocols(
                Array.ConvertAll(stored.Protocols, static protocol => new GroupProtocol(protocol.Name, protocol.Metadata.ToArray())),
                GroupMemberModule.create(
                    stored.MemberId, stored.InstanceId, stored.ClientId, stored.ClientHost, stored.SessionTimeoutMs, stored.RebalanceTimeoutMs))));

    private static GroupMemberAdmittedEvent ToStored(string groupId, GroupMember admitted) => new()
    {
        GroupId = groupId,
        MemberId = admitted.MemberId,
        InstanceId = admitted.InstanceId,
        ClientId = admitted.ClientId,
        ClientHost = admitted.ClientHost,
        SessionTimeoutMs = admitted.SessionTimeoutMs,
        RebalanceTimeoutMs = admitted.RebalanceTimeoutMs,
        Protocols = Array.ConvertAll(
            admitted.Protocols,
            static protocol => new GroupMemberAdmittedEvent.Protocol { Name = protocol.Name, Metadata = protocol.Metadata }),
    };

    private static ShardEvent FromStored(GroupMemberAdmittedEvent stored) => ShardEvent.NewGroupChanged(
        stored.GroupId,
        GroupEvent.NewMemberAdmitted(GroupMemberModule.withProtocols(
            Array.ConvertAll(stored.Protocols, static protocol => new GroupProtocol(protocol.Name, protocol.Metadata.ToArray())),
            GroupMemberModule.create(
                stored.MemberId, stored.InstanceId, stored.ClientId, stored.ClientHost, stored.SessionTimeoutMs, stored.RebalanceTimeoutMs))));

    private static OffsetRetentionSetEvent ToStored(string groupId, GroupEvent.OffsetRetentionSet retained) => new()
    {
        GroupId = groupId,
        Seconds = retained.seconds,
        Partitions = Array.ConvertAll(retained.partitions, static key => new OffsetRetentionSetEvent.RetainedOffset
        {
            TopicId = key.TopicId.Value,
            Partition = key.Partition,
        }),
    };

    private static ShardEvent FromStored(OffsetRetentionSetEvent stored) => ShardEvent.NewGroupChanged(
        stored.GroupId,
        GroupEvent.NewOffsetRetentionSet(
            stored.Seconds, [.. stored.Partitions.Select(static key => ShardCodec.Key(key.TopicId, key.Partition))]));

    private static OffsetsCommittedEvent ToStored(string groupId, GroupEvent.OffsetsCommitted committed) => new()
    {
        GroupId = groupId,
        MemberId = committed.memberId,
        Broker = committed.broker,
        Offsets = Array.ConvertAll(committed.offsets, static offset => new OffsetsCommittedEvent.CommittedOffset
        {
            TopicId = offset.Partition.TopicId.Value,
            Partition = offset.Partition.Partition,
            Offset = offset.Offset,
            LeaderEpoch = offset.LeaderEpoch,
            Metadata = offset.Metadata,
        }),
    };

    private static ShardEvent FromStored(OffsetsCommittedEvent stored) => ShardEvent.NewGroupChanged(
        stored.GroupId,
        GroupEvent.NewOffsetsCommitted(stored.MemberId, stored.Broker, Array.ConvertAll(stored.Offsets, static offset => new OffsetToCommit(
            ShardCodec.Key(offset.TopicId, offset.Partition),
            offset.Offset,
            offset.LeaderEpoch,
            offset.Metadata))));
}
