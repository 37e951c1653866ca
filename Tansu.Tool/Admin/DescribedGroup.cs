using System.Text.Json;
using Tansu.Client;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Admin;

/// <summary>The position of a group in a partition.</summary>
/// <param name="Partition">The partition.</param>
/// <param name="Committed">The committed offset; null if there is none.</param>
/// <param name="End">The offset after the last record; null if the partition's leader does not answer.</param>
/// <param name="Member">The member that reads the partition; null if there is none.</param>
internal sealed record GroupOffset(TopicPartition Partition, CommittedOffset? Committed, long? End, GroupMember? Member)
{
    /// <summary>The number of offsets between the committed one and the end; null if one of them is unknown.</summary>
    public long? Lag => Committed?.Lag ?? (End - Committed?.Offset is { } lag ? Math.Max(0, lag) : null);

    /// <summary>Adds up the lags of committed offsets; null if there are none, or if an end is unknown.</summary>
    public static long? TotalLag(GroupOffset[] offsets)
    {
        var committed = Array.FindAll(offsets, offset => offset.Committed is not null);
        return committed.Length > 0 && Array.TrueForAll(committed, offset => offset.End is not null) ? committed.Sum(offset => offset.Lag ?? 0) : null;
    }
}

/// <summary>A group with everything that `tansu group describe` shows.</summary>
internal sealed class DescribedGroup(GroupDescription group, GroupOffset[] offsets)
{
    /// <summary>Writes the group for people.</summary>
    public void WriteText(CommandOutput output)
    {
        var assignor = group.Assignor.Length == 0 ? "" : $", assignor {group.Assignor}";
        output.Line($"group {group.GroupId}, type {group.Type}, state {group.State}{assignor}, "
            + $"coordinator {group.Coordinator.Text}");
        var members = new TextTable("MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS");
        foreach (var member in group.Members)
        {
            members.Add(member.MemberId, member.InstanceId, member.ClientId, member.Host, AssignmentText(member));
        }

        output.Table(members);
        var table = new TextTable("TOPIC", "PARTITION", "COMMITTED", "LATEST", "LAG", "MEMBER");
        foreach (var offset in offsets)
        {
            table.Add(
                offset.Partition.Topic,
                Number(offset.Partition.Partition),
                Text(offset.Committed?.Offset),
                Text(offset.End),
                Text(offset.Lag),
                offset.Member?.MemberId);
        }

        output.Table(table);
        if (!table.IsEmpty)
        {
            output.Line($"total lag {Text(GroupOffset.TotalLag(offsets)) ?? "-"}");
        }
    }

    /// <summary>Writes the group for programs, as the properties of a JSON object.</summary>
    public void WriteJson(Utf8JsonWriter json)
    {
        json.WriteString("group", group.GroupId);
        json.WriteString("type", group.Type);
        json.WriteString("state", group.State);
        json.WriteString("protocolType", group.ProtocolType);
        json.WriteString("assignor", group.Assignor);
        json.WriteString("coordinator", group.Coordinator.Text);
        json.WriteObjects("members", group.Members, member =>
        {
            json.WriteString("memberId", member.MemberId);
            json.WriteString("instanceId", member.InstanceId);
            json.WriteString("clientId", member.ClientId);
            json.WriteString("host", member.Host);
            json.WriteObjects("assignment", ByTopic(member), topic =>
            {
                json.WriteString("topic", topic.Key);
                json.WriteNumbers("partitions", topic.Value);
            });
        });
        json.WriteNumberOrNull("totalLag", GroupOffset.TotalLag(offsets));
        json.WriteObjects("offsets", offsets, offset =>
        {
            json.WriteString("topic", offset.Partition.Topic);
            json.WriteNumber("partition", offset.Partition.Partition);
            json.WriteNumberOrNull("committed", offset.Committed?.Offset);
            json.WriteString("metadata", offset.Committed?.Metadata);
            json.WriteNumberOrNull("latest", offset.End);
            json.WriteNumberOrNull("lag", offset.Lag);
            json.WriteString("memberId", offset.Member?.MemberId);
        });
    }

    private static string? Text(long? number) => number is { } value ? Number(value) : null;

    private static SortedDictionary<string, SortedSet<int>> ByTopic(GroupMember member)
    {
        var byTopic = new SortedDictionary<string, SortedSet<int>>(StringComparer.Ordinal);
        foreach (var partition in member.Assignment)
        {
            if (!byTopic.TryGetValue(partition.Topic, out var ofTopic))
            {
                byTopic.Add(partition.Topic, ofTopic = []);
            }

            ofTopic.Add(partition.Partition);
        }

        return byTopic;
    }

    // Example: orders:0,2 clicks:1
    private static string AssignmentText(GroupMember member) =>
        string.Join(' ', ByTopic(member).Select(static topic => $"{topic.Key}:{string.Join(',', topic.Value)}"));
}
