using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Domain;

namespace Tansu.Broker.Operations;

/// <summary>Reports a group's time lags, its stalled partitions and the times of its commits.</summary>
internal static class LagWork
{
    private const long PartitionBytes = 128;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);

    /// <inheritdoc cref="ReadLagTimes"/>
    public static async Task<LagTimesReport[]> ReadAsync(
        TopicAccess access, LagWatch lags, RequestContext context, ReadLagTimes read)
    {
        var (group, topics, denied) = await access.FindReaderAsync(context, read.Group);
        if (group is null)
        {
            return denied == Codec.ErrorCode.None
                ? []
                : throw OperationRefusal.Of(denied, "reading the lag needs an ACL for Describe on the group");
        }

        await access.Messages.HoldResponseAsync(
            context,
            topics.Select(static one => MessageBudget.ItemOf(one.Name) + (PartitionBytes * one.PartitionCount)));
        GroupPosition[] positions = [.. topics.SelectMany(topic => GroupProgress.PositionsIn(group, topic))];
        using var timeout = new CancellationTokenSource(Patience, context.Connection.TimeProvider);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(context.ClientGone, timeout.Token);
        var found = (await lags.ReadAsync(read.Group, group, positions, deadline.Token))
            .ToLookup(static one => one.Topic.Name);
        var committed = positions.ToLookup(static one => one.Topic.Name);
        return Array.ConvertAll(topics, topic => ReportOf(topic, committed[topic.Name], found[topic.Name]));
    }

    private static LagTimesReport ReportOf(
        Topic topic, IEnumerable<GroupPosition> positions, IEnumerable<PartitionLag> lags)
    {
        var unknown = Enumerable.Repeat(-1L, topic.PartitionCount);
        int[] stalled = [.. lags.Where(static one => one.IsStalled).Select(static one => one.Partition)];
        var report = new LagTimesReport(
            topic.Name, [.. unknown], [.. unknown], stalled, new long[topic.PartitionCount]);
        foreach (var position in positions)
        {
            report.CommitTimesMs[position.Partition] = position.CommitTimeMs;
            report.LagsMs[position.Partition] = 0;
        }

        foreach (var lag in lags)
        {
            report.LagsMs[lag.Partition] = lag.LagMs;
            report.Expired[lag.Partition] = lag.ExpiredRecords;
        }

        return report;
    }
}
