using Microsoft.FSharp.Core;
using Tansu.Client;
using Tansu.Domain;
using Tansu.Engine.Groups;
using Tansu.Engine.Restoring;
using Tansu.Host.Commands;
using Tansu.Host.Handlers;

namespace Tansu.Host.History;

/// <summary>Carries a <see cref="HistoryQuery"/> out.</summary>
/// <param name="broker">The broker.</param>
/// <param name="submit">Submits a command to the catalog in the client's name.</param>
/// <param name="query">The query.</param>
internal sealed class HistoryWork(
    Broker broker, Func<CatalogCommand, TimeSpan, Task<CatalogReply>> submit, HistoryQuery query)
{
    private ClusterHistory History => broker.Cluster.History;

    /// <summary>Describes a hold for clients.</summary>
    public static HoldReport ReportOf(Hold hold) => new(
        hold.HoldId, hold.IsOfFork, hold.HeldFor, hold.HeldBy.ActingPrincipal, hold.HeldMomentMs, hold.HeldUntilMs);

    /// <summary>Does the work, and returns the reports in JSON.</summary>
    /// <exception cref="RestoreException">The query is refused.</exception>
    public async Task<string[]> RunAsync(HistoryJob job)
    {
        var token = job.Ending.Token;
        IHistoryReport[] reports = query.Action switch
        {
            HistoryQuery.Describe => [await DescribeAsync(token)],
            HistoryQuery.SetLength => [await SetLengthAsync(token)],
            HistoryQuery.RestoreTopic => [await RestoreAsync(job)],
            HistoryQuery.ListDeleted => Array.ConvertAll(await History.DeletedTopicsAsync(token), static one =>
                new DeletedTopicReport(
                    one.DeletedName, TopicCommands.IdOf(one.DeletedId.Value), one.DeletedPartitions, one.DeletedAtMs)),
            _ => Array.ConvertAll(await History.OffsetsAsync(query.Subject, query.TimeMs ?? 0, token), static one =>
                new PastOffsetReport(new(one.Topic, one.Partition), one.Offset, one.IsSameTopic)),
        };
        return Array.ConvertAll(reports, HistoryJson.ToJson);
    }

    private static long MsOf(TimeSpan time) => (long)time.TotalMilliseconds;

    private static void Require(Refusal? refusal)
    {
        if (refusal is not null)
        {
            throw new RestoreException(Errors.Describe(refusal) ?? "the catalog does not take the change");
        }
    }

    private async Task<HistoryReport> DescribeAsync(CancellationToken cancellationToken)
    {
        // The tool's --at means the millisecond before a time, and must take the oldest moment as it is shown.
        var status = await History.DescribeAsync(cancellationToken);
        return new HistoryReport(
            MsOf(status.Length),
            MsOf(status.Wanted),
            status.IsDefault,
            status.OldestMs + 1,
            status.Bytes,
            [.. status.Holds.Select(ReportOf)]);
    }

    private async Task<HistoryChangeReport> SetLengthAsync(CancellationToken cancellationToken)
    {
        var keptMs = query.TimeMs is { } ms ? FSharpValueOption<long>.Some(ms) : FSharpValueOption<long>.None;
        var catalog = broker.Cluster.Catalog;
        Require(HistoryRules.judgeLength(catalog.Level, catalog.History, keptMs) is { IsError: true } judged
            ? judged.ErrorValue
            : null);
        var previous = await DescribeAsync(cancellationToken);
        if (query.Executes)
        {
            var reply = await submit(CatalogCommand.NewSetHistory(keptMs), broker.Settings.AdminTimeout);
            Require(reply is CatalogReply.ChangeJudged { refusal.IsSome: true } refused ? refused.refusal.Value : null);
        }

        var wantedMs = query.TimeMs ?? MsOf(History.DefaultLength);
        var lengthMs = Math.Min(wantedMs, MsOf(History.MostLength));
        var oldestMs = lengthMs < previous.LengthMs
            ? Math.Max(previous.OldestMs, broker.NowMs - lengthMs)
            : previous.OldestMs;
        return new HistoryChangeReport(previous, lengthMs, wantedMs, oldestMs);
    }

    private async Task<RestoredTopicReport> RestoreAsync(HistoryJob job)
    {
        if (InternalTopics.IsInternal(query.NewName))
        {
            throw new RestoreException(
                $"{query.NewName} is the name of an internal topic. Choose another one with --as.");
        }

        var plan = await History.RestoreTopicAsync(
            query.Subject,
            query.NewName,
            query.TimeMs,
            query.Executes ? submit : null,
            step => job.Step = step,
            job.Ending.Token);
        return new RestoredTopicReport(
            plan.Topic.Name,
            plan.Topic.PartitionCount,
            plan.MomentMs,
            plan.Offsets,
            plan.Bytes,
            plan.CopiedBytes,
            [.. plan.Topic.Configs],
            [.. plan.Groups],
            [.. plan.Warnings]);
    }
}
