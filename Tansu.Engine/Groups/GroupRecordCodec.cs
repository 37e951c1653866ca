using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Engine.Groups;

/// <summary>
/// Writes keys and values of <c>__consumer_offsets</c> as Kafka's classic groups do: OffsetCommitKey 1,
/// OffsetCommitValue 3, GroupMetadataKey 2, GroupMetadataValue 3. Version 4 of the values would add nothing, and tools
/// that read the topic (Burrow, kafka-lag-exporter) do not know it.
/// </summary>
internal static class GroupRecordCodec
{
    private const short OffsetKeyVersion = 1;
    private const short OffsetValueVersion = 3;
    private const short GroupKeyVersion = 2;
    private const short GroupValueVersion = 3;

    public static byte[] OffsetKey(string groupId, string topic, int partition)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt16(OffsetKeyVersion);
        writer.WriteString(groupId, compact: false);
        writer.WriteString(topic, compact: false);
        writer.WriteInt32(partition);
        return writer.ToArray();
    }

    public static byte[] OffsetValue(CommittedOffset committed)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt16(OffsetValueVersion);
        writer.WriteInt64(committed.Offset);
        writer.WriteInt32(committed.LeaderEpoch);
        writer.WriteString(committed.Metadata, compact: false);
        writer.WriteInt64(committed.CommitTimeMs);
        return writer.ToArray();
    }

    public static byte[] GroupKey(string groupId)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt16(GroupKeyVersion);
        writer.WriteString(groupId, compact: false);
        return writer.ToArray();
    }

    /// <param name="group">A group that is stable or empty.</param>
    /// <param name="sinceMs">Time of that phase's start, in milliseconds since 1970.</param>
    public static byte[] GroupValue(Group group, long sinceMs)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt16(GroupValueVersion);
        writer.WriteString(group.ProtocolType ?? "", compact: false);
        writer.WriteInt32(group.Generation);
        writer.WriteNullableString(group.Classic.ProtocolName, compact: false);
        writer.WriteNullableString(group.Classic.Leader, compact: false);
        writer.WriteInt64(sinceMs);
        writer.WriteCount(group.Members.Count, compact: false);
        foreach (var (memberId, member) in group.Members)
        {
            writer.WriteString(memberId, compact: false);
            writer.WriteNullableString(member.InstanceId, compact: false);
            writer.WriteString(member.ClientId, compact: false);
            writer.WriteString(member.ClientHost, compact: false);
            writer.WriteInt32(member.RebalanceTimeoutMs);
            writer.WriteInt32(member.SessionTimeoutMs);
            writer.WriteBytes(Array.Find(member.Protocols, protocol => protocol.Name == group.Classic.ProtocolName)?.Metadata ?? [], compact: false);
            writer.WriteBytes(member.Assignment, compact: false);
        }

        return writer.ToArray();
    }
}
