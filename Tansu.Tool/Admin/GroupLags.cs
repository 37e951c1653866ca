using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;

namespace Tansu.Tool.Admin;

/// <summary>Completes the offsets of groups: with partitions that have no commit, with ends, and with times.</summary>
internal sealed class GroupLags(KafkaClient client)
{
    /// <summary>A small broker has no memory for more times, and would close the connection.</summary>
    private const int MaxTimedPartitions = 100_000;

    private readonly KafkaAdmin _admin = new(client);
    private bool _lacksTimes;

    /// <summary>Finds the positions of a group, with their members and the ends of their partitions.</summary>
    public async Task<GroupOffset[]> OffsetsAsync(GroupDescription group, CancellationToken cancellationToken)
    {
        var isShare = group.Type == KafkaAdmin.ShareType;
        var committed = await _admin.GroupOffsetsAsync(group.GroupId, isShare, cancellationToken);
        var readers = new SortedDictionary<TopicPartition, GroupMember?>(TopicPartition.InOrder);
        foreach (var partition in committed.Keys)
        {
            readers[partition] = null;
        }

        foreach (var member in group.Members)
        {
            foreach (var partition in member.Assignment)
            {
                readers[partition] = member;
            }
        }

        var known = readers.Select(
            one => new GroupOffset(one.Key, committed.GetValueOrDefault(one.Key), null, one.Value));
        return await CompleteAsync(isShare, [.. known], cancellationToken);
    }

    /// <summary>Adds the ends, and for all but a share group the other partitions of the group's topics.</summary>
    private async Task<GroupOffset[]> CompleteAsync(bool isShare, GroupOffset[] known, CancellationToken token)
    {
        var whole = await WholePartitionsAsync(known, token);
        return
        [
            .. known.Select(one => whole[one.Partition] with { Committed = one.Committed, Member = one.Member })
                .Concat(whole.Values.Where(_ => !isShare))
                .DistinctBy(static one => one.Partition)
                .OrderBy(static one => one.Partition, TopicPartition.InOrder),
        ];
    }

    /// <summary>Finds the total lags of many groups, and looks up the offsets of each partition only once.</summary>
    public async Task<Dictionary<string, long?>> TotalsAsync(
        Dictionary<string, GroupOffset[]> groups, CancellationToken token)
    {
        var partitions = groups.Values.SelectMany(static offsets => offsets).Select(static one => one.Partition);
        var ends = await _admin.ListOffsetsAsync(partitions.Distinct(), KafkaAdmin.Latest, token);
        var starts = await _admin.ListOffsetsAsync(ends.Keys, KafkaAdmin.Earliest, token);
        return groups.ToDictionary(
            static group => group.Key, group => GroupOffset.TotalLag(Array.ConvertAll(group.Value, Complete)));

        GroupOffset Complete(GroupOffset one) =>
            one with { Start = OffsetOf(starts[one.Partition]), End = OffsetOf(ends[one.Partition]) };
    }

    /// <summary>Adds the lags in time and the times of the commits, if the broker is one that tells them.</summary>
    public async Task<GroupOffset[]> WithTimesAsync(string group, GroupOffset[] offsets, CancellationToken token)
    {
        if (_lacksTimes || offsets.Length is 0 or > MaxTimedPartitions)
        {
            return offsets;
        }

        try
        {
            var topics = (await new OperationClient(client).RunAsync(new ReadLagTimes(group, []), token))
                .ToDictionary(static one => one.Topic);
            return Array.ConvertAll(offsets, one => one.Committed is not null
                && topics.TryGetValue(one.Partition.Topic, out var times)
                ? one with
                {
                    LagMs = At(times.LagsMs, one),
                    CommitTimeMs = At(times.CommitTimesMs, one),
                    IsStalled = times.Stalled.Contains(one.Partition.Partition),
                    ExpiredRecords = At(times.Expired, one),
                }
                : one);
        }
        catch (Exception failure) when (failure is KafkaClientException or ArgumentException)
        {
            _lacksTimes = failure is KafkaClientException { Code: ErrorCode.UnsupportedVersion };
            return offsets;
        }

        static long? At(long[] times, GroupOffset one) =>
            one.Partition.Partition < times.Length && times[one.Partition.Partition] is >= 0 and var time ? time : null;
    }

    private static long? OffsetOf(FoundOffset found) => found.Error is null ? found.Offset : null;

    /// <summary>Looks up where all partitions of the offsets' topics begin and end.</summary>
    private async Task<Dictionary<TopicPartition, GroupOffset>> WholePartitionsAsync(
        GroupOffset[] known, CancellationToken cancellationToken)
    {
        var partitions = Array.ConvertAll(known, static one => one.Partition);
        var all = (await _admin.SiblingsOfAsync(partitions, cancellationToken)).Union(partitions);
        var starts = await _admin.ListOffsetsAsync(all, KafkaAdmin.Earliest, cancellationToken);
        var ends = await _admin.ListOffsetsAsync(starts.Keys, KafkaAdmin.Latest, cancellationToken);
        return ends.ToDictionary(
            static end => end.Key,
            end => new GroupOffset(end.Key, null, OffsetOf(end.Value), null) { Start = OffsetOf(starts[end.Key]) });
    }
}
