using System.Collections.Immutable;
using Microsoft.FSharp.Collections;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Converts groups to their form in a shard's snapshot and back. Equal states give the same order.</summary>
internal static class GroupStateCodec
{
    public static IReadOnlyCollection<ShardSnapshot.Group> ToStored(ImmutableDictionary<string, Group> groups) =>
        new Converted<string, ShardSnapshot.Group>([.. groups.Keys.Order(StringComparer.Ordinal)], groupId => ToStored(groupId, groups[groupId]));

    public static ShardSnapshot.Group ToStored(string groupId, Group group) => new()
    {
        GroupId = groupId,
        ProtocolType = group.ProtocolType,
        Phase = ToStored(group.Classic.Phase),
        PhaseEntry = group.Classic.PhaseEntry,
        LastJoinEntry = group.Classic.LastJoinEntry,
        Generation = group.Generation,
        ProtocolName = group.Classic.ProtocolName,
        Leader = group.Classic.Leader,
        EmptySinceMs = group.EmptySinceMs,
        Kind = NumberOf(group.Kind),
        KindState = StateOf(group.Kind),
        Departed = group.Departed,
        Members = [.. group.Members.Values.Select(ToStored)],
        Offsets = ToStored(group.Offsets),
        Transactions = TransactionStateCodec.ToStored(group.Transactions),
    };

    public static Group FromStored(ShardSnapshot.Group stored)
    {
        var metadata = new MetadataCopies();
        var members = new FSharpMap<string, GroupMember>(
            stored.Members.Select(member => Tuple.Create(member.MemberId, FromStored(member, metadata))));
        return new Group(
            KindOf(stored),
            stored.ProtocolType,
            stored.Generation,
            members,
            MemberTallyModule.ofMembers(members),
            stored.Departed,
            FromStored(stored.Offsets),
            stored.EmptySinceMs,
            TransactionStateCodec.FromStored(stored.Transactions));
    }

    private static sbyte NumberOf(GroupKind kind) => kind.Tag switch
    {
        GroupKind.Tags.Classic => 0,
        GroupKind.Tags.Consumers => 1,
        GroupKind.Tags.Share => 2,
        GroupKind.Tags.Streams => 3,
        _ => throw new InvalidOperationException($"no stored form for the kind of group {kind.Tag}"),
    };

    /// <summary>Encodes the state of a kind as its own message. The classic state has fields in the group.</summary>
    private static ReadOnlyMemory<byte> StateOf(GroupKind kind) => kind switch
    {
        GroupKind.Consumers found => ConsumerCodec.WriteState(found.consumers),
        GroupKind.Share share => ShareCodec.Encode(share.share),
        GroupKind.Streams streams => StreamsCodec.WriteState(streams.streams),
        _ => ReadOnlyMemory<byte>.Empty,
    };

    private static GroupKind KindOf(ShardSnapshot.Group stored) => stored.Kind switch
    {
        0 => GroupKind.NewClassic(new ClassicGroup(
            PhaseOf(stored.Phase), stored.PhaseEntry, stored.LastJoinEntry, stored.ProtocolName, stored.Leader)),
        1 => ConsumerCodec.ReadState(stored.KindState),
        2 => GroupKind.NewShare(ShareCodec.Decode(stored.KindState)),
        3 => StreamsCodec.ReadState(stored.KindState),
        _ => throw new KafkaFormatException($"a group is of unknown kind {stored.Kind}"),
    };

    private static sbyte ToStored(GroupPhase phase) => phase.Tag switch
    {
        GroupPhase.Tags.Empty => 0,
        GroupPhase.Tags.PreparingRebalance => (sbyte)(phase.isInitial ? 1 : 2),
        GroupPhase.Tags.CompletingRebalance => 3,
        GroupPhase.Tags.Stable => 4,
        _ => throw new InvalidOperationException($"no stored form for phase {phase.Tag}"),
    };

    private static GroupPhase PhaseOf(sbyte stored) => stored switch
    {
        0 => GroupPhase.Empty,
        1 => GroupPhase.NewPreparingRebalance(true),
        2 => GroupPhase.NewPreparingRebalance(false),
        3 => GroupPhase.CompletingRebalance,
        4 => GroupPhase.Stable,
        _ => throw new KafkaFormatException($"a group is in unknown phase {stored}"),
    };

    private static ShardSnapshot.Member ToStored(GroupMember member) => new()
    {
        MemberId = member.MemberId,
        InstanceId = member.InstanceId,
        ClientId = member.ClientId,
        ClientHost = member.ClientHost,
        SessionTimeoutMs = member.SessionTimeoutMs,
        RebalanceTimeoutMs = member.RebalanceTimeoutMs,
        Protocols = Array.ConvertAll(
            member.Protocols,
            static protocol => new ShardSnapshot.MemberProtocol { Name = protocol.Name, Metadata = protocol.Metadata }),
        Assignment = member.Assignment,
        HasJoined = member.HasJoined,
        SeenAtEntry = member.SeenAtEntry,
        CommitEntry = member.CommitEntry,
        CommitBroker = member.CommitBroker,
    };

    private static GroupMember FromStored(ShardSnapshot.Member stored, MetadataCopies metadata) => new(
        stored.MemberId,
        stored.InstanceId,
        stored.ClientId,
        stored.ClientHost,
        stored.SessionTimeoutMs,
        stored.RebalanceTimeoutMs,
        [.. stored.Protocols.Select((one, place) => new GroupProtocol(one.Name, metadata.Copy(place, one.Metadata)))],
        stored.Assignment.ToArray(),
        stored.HasJoined,
        stored.SeenAtEntry,
        stored.CommitEntry,
        stored.CommitBroker);

    /// <summary>Converts offsets, either committed ones or those that wait for the end of their transaction.</summary>
    public static ImmutableDictionary<TopicPartition, CommittedOffset> FromStored(ShardSnapshot.GroupOffset[] stored) =>
        HashTree.Of(Array.ConvertAll(stored, static offset => KeyValuePair.Create(
            ShardCodec.Key(offset.TopicId, offset.Partition),
            new CommittedOffset(
                offset.Offset, offset.LeaderEpoch, offset.Metadata, offset.CommitTimeMs, offset.RetentionSeconds))));

    /// <summary>Converts offsets to their stored form, ordered by partition.</summary>
    public static ShardSnapshot.GroupOffset[] ToStored(ImmutableDictionary<TopicPartition, CommittedOffset> offsets) =>
        Maps.Sorted(
            offsets,
            static (partition, offset) => new ShardSnapshot.GroupOffset
            {
                TopicId = partition.TopicId.Value,
                Partition = partition.Partition,
                Offset = offset.Offset,
                LeaderEpoch = offset.LeaderEpoch,
                Metadata = offset.Metadata,
                CommitTimeMs = offset.CommitTimeMs,
                RetentionSeconds = offset.RetentionSeconds,
            },
            static (left, right) => (left.TopicId, left.Partition).CompareTo((right.TopicId, right.Partition)));
}
