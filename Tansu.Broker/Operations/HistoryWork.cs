using Microsoft.FSharp.Core;
using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;
using Tansu.Engine.Restoring;

namespace Tansu.Broker.Operations;

/// <summary>Carries out an operation on the history. A refusal is a <see cref="RestoreException"/>.</summary>
/// <param name="cluster">The cluster.</param>
/// <param name="access">The settings and the clock.</param>
/// <param name="submit">Submits a command to the catalog in the client's name.</param>
/// <param name="job">The job that does this work.</param>
internal sealed class HistoryWork(
    Cluster cluster, BrokerAccess access, Func<CatalogCommand, TimeSpan, Task<CatalogReply>> submit, OperationJob job)
{
    /// <summary>The limits of jobs on the history.</summary>
    public static readonly JobKind Kind =
        new(32, TimeSpan.FromMilliseconds(250), "too many concurrent recovery requests: try again later");

    private ClusterHistory History => cluster.History;

    /// <inheritdoc cref="DescribeHistory"/>
    public async Task<HistoryReport> DescribeAsync()
    {
        // The tool's --at means the millisecond before a time, and must take the oldest moment as it is shown.
        var status = await History.DescribeAsync(job.Ending.Token);
        return new HistoryReport(
            MsOf(status.Length),
            MsOf(status.Wanted),
            status.IsDefault,
            status.OldestMs + 1,
            status.Bytes,
            [.. status.Holds.Select(ReportOf)]);
    }

    /// <inheritdoc cref="ListDeletedTopics"/>
    public async Task<DeletedTopicReport[]> ListDeletedAsync(ListDeletedTopics list)
    {
        var all = await History.DeletedTopicsAsync(job.Ending.Token);
        var names = (list.SizesOf ?? "").Split(',').ToHashSet(StringComparer.Ordinal);
        var chosen = Array.FindAll(all, one => list.SizesOf == "" || names.Contains(one.DeletedName));
        var measured = (chosen.Length == 0 ? [] : await History.MeasureAsync(chosen, job.Ending.Token))
            .ToDictionary(static one => one.Topic);
        return Array.ConvertAll(all, topic =>
        {
            var one = measured.GetValueOrDefault(topic) ?? new Deletion(topic);
            return new DeletedTopicReport(topic.DeletedName, one.Id, topic.DeletedPartitions, topic.DeletedAtMs)
            {
                Offsets = one.Offsets,
                Bytes = one.Bytes,
            };
        });
    }

    /// <summary>Lists the offsets that a group had committed at a moment.</summary>
    public async Task<PastOffsetReport[]> ReadOffsetsAsync(ReadPastOffsets read) =>
    [
        .. from one in await History.OffsetsAsync(read.Group, read.MomentMs, job.Ending.Token)
           select new PastOffsetReport(one.Topic, one.Partition, one.Offset, one.IsSameTopic, one.IsShare),
    ];

    /// <summary>Plans or sets the length of the history.</summary>
    public async Task<HistoryChangeReport> SetLengthAsync(SetHistoryLength set)
    {
        var keptMs = set.LengthMs is { } ms ? FSharpValueOption<long>.Some(ms) : FSharpValueOption<long>.None;
        var catalog = cluster.Catalog;
        Require(HistoryRules.judgeLength(catalog.History, keptMs) is { IsError: true } judged
            ? judged.ErrorValue
            : null);
        var previous = await DescribeAsync();
        if (set.Executes)
        {
            var reply = await submit(CatalogCommand.NewSetHistory(keptMs), access.Settings.AdminTimeout);
            Require(reply is CatalogReply.ChangeJudged { refusal.IsSome: true } refused ? refused.refusal.Value : null);
        }

        var wantedMs = set.LengthMs ?? MsOf(History.DefaultLength);
        var lengthMs = Math.Min(wantedMs, MsOf(History.MostLength));
        var oldestMs = lengthMs < previous.LengthMs
            ? Math.Max(previous.OldestMs, access.NowMs - lengthMs)
            : previous.OldestMs;
        return new HistoryChangeReport(lengthMs, wantedMs, oldestMs, previous);
    }

    /// <summary>Plans or makes a topic from its past.</summary>
    public async Task<RestoredTopicReport> RestoreAsync(RestoreTopic restore, bool withGroups = true) => Describe(
        await History.RestoreTopicAsync(
            restore.Topic,
            RequireOrdinary(restore.NewName),
            restore.MomentMs,
            restore.Executes ? submit : null,
            job.Tell,
            job.Ending.Token,
            withGroups));

    /// <summary>Plans or makes a topic from its past, without the groups' offsets.</summary>
    public Task<RestoredTopicReport> RestoreAsync(RestoreRecords restore) => RestoreAsync(
        new RestoreTopic(restore.Topic, restore.NewName, restore.MomentMs, restore.Executes), withGroups: false);

    /// <summary>Plans or undoes one of a name's deletions.</summary>
    public async Task<RestoredTopicReport> UndeleteAsync(UndeleteById undelete) => Describe(
        await History.UndeleteAsync(
            undelete.Topic,
            RequireOrdinary(undelete.NewName),
            undelete.Id,
            undelete.Executes ? submit : null,
            job.Tell,
            job.Ending.Token));

    /// <summary>Describes a fork or a running restore.</summary>
    public static HoldReport ReportOf(Hold hold) => new(
        hold.HoldId, hold.IsOfFork, hold.HeldFor, hold.HeldBy.ActingPrincipal, hold.HeldMomentMs, hold.HeldUntilMs);

    private static string RequireOrdinary(string name) => InternalTopics.IsInternal(name)
        ? throw new RestoreException($"{name} is the name of an internal topic. Choose another one with --as.")
        : name;

    private static RestoredTopicReport Describe(TopicRestorePlan plan)
    {
        return new RestoredTopicReport(
            plan.Topic.Name,
            plan.Topic.PartitionCount,
            plan.MomentMs,
            plan.Offsets,
            plan.Bytes,
            plan.CopiedBytes,
            plan.Topic.Configs.ToDictionary(),
            [.. plan.Groups])
        {
            Warnings = [.. plan.Warnings],
        };
    }

    private static long MsOf(TimeSpan time) => (long)time.TotalMilliseconds;

    private static void Require(Refusal? refusal)
    {
        if (refusal is not null)
        {
            throw new RestoreException(Errors.Describe(refusal) ?? "the change was rejected by the metadata log");
        }
    }
}
