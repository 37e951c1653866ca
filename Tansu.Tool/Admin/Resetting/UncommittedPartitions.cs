using Tansu.Client;
using Tansu.Codec;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Admin;

/// <summary>
/// Guards the partitions in which only the members of a group know their position. A rejoin drops those positions, and
/// auto.offset.reset=latest would then skip the waiting records.
/// </summary>
internal sealed class UncommittedPartitions(KafkaClient client)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Checks the partitions that a reset leaves out, and returns offsets for the empty ones.</summary>
    /// <exception cref="OffsetReset.NotResettableException">Such a partition has records, or may have.</exception>
    public async Task<OffsetReset.Row[]> CheckAsync(
        GroupDescription group, OffsetReset.Row[] reset, CancellationToken token)
    {
        var committed = await _admin.GroupOffsetsAsync(group.GroupId, isShare: false, token);
        var covered = reset.Select(static row => row.Partition).ToHashSet();
        var read = await ReadByAsync(group, committed.Keys.Concat(covered), token);
        var starts = await _admin.ListOffsetsAsync(read, KafkaAdmin.Earliest, token);
        var ends = await _admin.ListOffsetsAsync(starts.Keys, KafkaAdmin.Latest, token);
        TopicPartition[] lacking = [.. starts.Keys.Where(LacksOffset).Order(TopicPartition.InOrder)];
        var atRisk = Array.FindAll(lacking, partition => !IsEmpty(partition));
        if (!Array.TrueForAll(atRisk, covered.Contains))
        {
            // The advised command includes the partitions of this reset, or it would be rejected because of them.
            throw new OffsetReset.NotResettableException(Refusal(group, atRisk.Except(covered), atRisk));
        }

        return [.. lacking.Except(covered).Select(one => new OffsetReset.Row(one, null, ends[one].Offset, null))];

        KafkaError? ErrorOf(TopicPartition partition) => starts[partition].Error ?? ends[partition].Error;

        bool IsEmpty(TopicPartition one) => ErrorOf(one) is null && starts[one].Offset == ends[one].Offset;

        // An offset that is out of range counts as none. A deleted topic has no records to lose, and the broker checks
        // the topics that the user may not describe.
        bool LacksOffset(TopicPartition one) => (committed.GetValueOrDefault(one)?.Offset, ErrorOf(one)) switch
        {
            (null, var error) =>
                error?.Code is not (ErrorCode.UnknownTopicOrPartition or ErrorCode.TopicAuthorizationFailed),
            (var offset, null) => offset < starts[one].Offset || offset > ends[one].Offset,
            _ => false,
        };
    }

    private static string Refusal(GroupDescription group, IEnumerable<TopicPartition> left, TopicPartition[] all) =>
        $"nothing was changed, because it has no valid committed offset in {Listed(ScopesOf(left))}. After a rejoin, "
        + "auto.offset.reset=latest would skip the records that wait there. First choose where the group continues in "
        + $"such partitions: `tansu group reset-offsets {ShellWord(group.GroupId)} "
        + string.Concat(ScopesOf(all).Select(static scope => $"-t {scope} "))
        + "--to-earliest --rejoin --execute` reads all their records, --by-duration 1h those of the last hour, and "
        + "--to-latest none. Then repeat this reset";

    private static string[] ScopesOf(IEnumerable<TopicPartition> partitions) =>
    [
        .. partitions.GroupBy(static one => one.Topic, static one => one.Partition)
            .Select(static topic => $"{ShellWord(topic.Key)}:{string.Join(',', topic)}"),
    ];

    /// <summary>Finds the partitions that the members read.</summary>
    private async Task<IEnumerable<TopicPartition>> ReadByAsync(
        GroupDescription group, IEnumerable<TopicPartition> known, CancellationToken token)
    {
        TopicPartition[] assigned =
            [.. group.Members.SelectMany(static one => one.Assignment.Concat(one.TargetAssignment))];
        if (assigned.Length > 0 || group.State == "Stable")
        {
            return assigned;
        }

        // A classic group shows no assignments during a rebalance, although cooperative members keep theirs.
        return await _admin.SiblingsOfAsync(known, token);
    }
}
