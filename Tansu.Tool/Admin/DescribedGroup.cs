using System.Diagnostics;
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
    /// <summary>The partition's first offset; null if it is unknown.</summary>
    public long? Start { get; init; }

    /// <summary>The time that the first unread record has waited; null if the broker does not tell it.</summary>
    public long? LagMs { get; init; }

    /// <summary>Whether the group is stalled here; null if the broker does not tell it.</summary>
    public bool? IsStalled { get; init; }

    /// <summary>The records that were deleted before the members read them; null if that is unknown.</summary>
    public long? ExpiredRecords { get; init; }

    /// <summary>The moment of the last commit; null if the broker does not tell it.</summary>
    public long? CommitTimeMs { get; init; }

    /// <summary>The first unread offset that has not been deleted; null if nothing is committed.</summary>
    public long? Next => Committed is null ? null : Math.Max(Committed.Offset, Start ?? 0);

    /// <summary>Whether the first uncommitted record has been deleted. A consumer may still hold it.</summary>
    public bool IsOvertaken => Committed?.Offset < Start;

    /// <summary>The offsets left to read; null if they are unknown, or if nothing is committed.</summary>
    public long? Lag => Committed?.Lag ?? (End - Next is { } lag ? Math.Max(0, lag) : null);

    /// <summary>The size of a partition in which nothing is committed; otherwise null.</summary>
    public long? RecordsWithoutCommit => Committed is null ? End - Start : null;

    /// <summary>Adds up the lags; null if there are none, or if an end is unknown.</summary>
    public static long? TotalLag(GroupOffset[] offsets) =>
        Array.Exists(offsets, one => one.Lag is not null)
        && !Array.Exists(offsets, one => one is { Committed: not null, End: null })
            ? offsets.Sum(static one => one.Lag ?? 0)
            : null;
}

/// <summary>A group with everything that `tansu group describe` shows.</summary>
internal sealed class DescribedGroup(GroupDescription group, GroupOffset[] offsets)
{
    private readonly long _nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
    private readonly long _seenAt = Stopwatch.GetTimestamp();
    private readonly HashSet<TopicPartition> _confirmed = [];
    private LagTrend? _trend;

    public string Id => group.GroupId;

    /// <summary>The sum of the lags, which for an excerpt includes the partitions that are left out.</summary>
    public long? TotalLag { get => field ?? GroupOffset.TotalLag(offsets); init; }

    /// <summary>The partitions in which the group makes no progress, the longest time lag first.</summary>
    public GroupOffset[] Stalled => [.. offsets.Where(IsStalled).OrderByDescending(static one => one.LagMs)];

    /// <summary>
    /// The partitions that are stalled if they have a readable record. Kafka does not report stalls, so these come from
    /// two samples that are far enough apart.
    /// </summary>
    public GroupOffset[] Suspects { get; private set; } = [];

    private GroupOffset[] Offsets => offsets;

    /// <summary>Notes that one of the <see cref="Suspects"/> has a readable record.</summary>
    public void Confirm(GroupOffset suspect) => _confirmed.Add(suspect.Partition);

    /// <summary>Adds whether the group has gained or fallen back since an earlier look.</summary>
    public void CompareWith(DescribedGroup earlier)
    {
        var elapsed = Stopwatch.GetElapsedTime(earlier._seenAt, _seenAt);
        _trend = LagTrend.Between(earlier.Offsets, offsets, elapsed);
        if (group.Type != KafkaAdmin.ShareType && elapsed.TotalMilliseconds >= Domain.Stall.AfterMs)
        {
            Suspects =
            [
                .. from then in earlier.Offsets
                   join now in offsets on then.Partition equals now.Partition
                   where then is { Lag: > 0, LagMs: not 0, Member: not null }
                       && now is { IsStalled: null, Member: not null }
                       && now.Next == then.Next
                       && now.Committed?.Offset == then.Committed?.Offset
                   orderby now.Lag descending
                   select now with { End = then.End },
            ];
        }
    }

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
        var table = new TextTable(
            "TOPIC", "PARTITION", "COMMITTED", "LATEST", "LAG", "TIME LAG", "LAST COMMIT", "MEMBER");
        foreach (var offset in offsets.Where(static one => one.Committed is not null))
        {
            table.Add(
                offset.Partition.Topic,
                Number(offset.Partition.Partition),
                Text(offset.Committed?.Offset),
                Text(offset.End),
                Text(offset.Lag),
                offset.LagMs is { } lagMs ? Age(lagMs) : null,
                offset.CommitTimeMs is { } timeMs ? $"{Age(_nowMs - timeMs)} ago" : null,
                offset.Member?.MemberId);
        }

        output.Table(table);
        if (!table.IsEmpty)
        {
            output.Line($"total lag {Text(TotalLag) ?? "-"}");
            _trend?.WriteText(output, isStalled: Stalled.Length > 0);
        }

        WriteWithoutCommit(output);
        WriteExpired(output);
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
        json.WriteNumberOrNull("totalLag", TotalLag);
        json.WriteNumberOrNull("lagMs", offsets.Max(static offset => offset.LagMs));
        json.WriteBoolean("delayed", Array.Exists(offsets, static one => one.LagMs > Domain.TimeLag.DelayedAboveMs));
        json.WriteNumberOrNull("recordsWithoutCommit", offsets.Sum(static offset => offset.RecordsWithoutCommit));
        json.WriteNumberOrNull("expiredRecords", offsets.Sum(static offset => offset.ExpiredRecords));
        _trend?.WriteJson(json);

        // Scripts that save the offsets of an empty group rely on a commit in each element of `offsets`.
        var isOther = offsets.ToLookup(static offset => offset is { Committed: null, Member: null });
        json.WriteObjects("offsets", isOther[false], WriteOffset);
        json.WriteObjects("otherPartitions", isOther[true], WriteOffset);

        void WriteOffset(GroupOffset offset)
        {
            json.WriteString("topic", offset.Partition.Topic);
            json.WriteNumber("partition", offset.Partition.Partition);
            json.WriteNumberOrNull("committed", offset.Committed?.Offset);
            json.WriteString("metadata", offset.Committed?.Metadata);
            json.WriteNumberOrNull("latest", offset.End);
            json.WriteNumberOrNull("lag", offset.Lag);
            json.WriteNumberOrNull("lagMs", offset.LagMs);
            json.WriteNumberOrNull("recordsWithoutCommit", offset.RecordsWithoutCommit);
            json.WriteNumberOrNull("commitTimeMs", offset.CommitTimeMs);
            json.WriteString("memberId", offset.Member?.MemberId);
            json.WriteNumberOrNull("next", offset.Next ?? offset.Start);
            json.WriteBoolean("stalled", IsStalled(offset));
            json.WriteNumberOrNull("expiredRecords", offset.ExpiredRecords);
        }
    }

    private bool IsStalled(GroupOffset one) => one.IsStalled ?? _confirmed.Contains(one.Partition);

    private void WriteWithoutCommit(CommandOutput output)
    {
        var table = new TextTable("TOPIC", "PARTITION", "RECORDS", "MEMBER");
        foreach (var offset in offsets.Where(static one => one.Committed is null))
        {
            table.Add(
                offset.Partition.Topic,
                Number(offset.Partition.Partition),
                Text(offset.RecordsWithoutCommit),
                offset.Member?.MemberId);
        }

        if (!table.IsEmpty)
        {
            output.Line("partitions without a committed offset, which do not count as lag:");
            output.Table(table);
        }
    }

    // Scripts parse the tables, so the loss is a notice.
    private void WriteExpired(CommandOutput output)
    {
        if (Array.FindAll(offsets, static one => one.ExpiredRecords > 0) is [_, ..] losing && !output.IsJson)
        {
            var places = Array.ConvertAll(losing, static one => $"{one.Partition.Topic}:{one.Partition.Partition}");
            var count = losing.Sum(static one => one.ExpiredRecords);
            output.Notice($"group {Id}: {Text(count)} record{(count == 1 ? "" : "s")} expired unread in "
                + $"{Listed(places)}. Check its consumers, and raise the topic's retention to keep the rest");
        }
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
