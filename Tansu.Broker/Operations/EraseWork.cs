using Tansu.Broker.Core;
using Tansu.Client.Operations;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Housekeeping;

namespace Tansu.Broker.Operations;

/// <summary>Plans and runs erasures, and describes them for clients.</summary>
internal static class EraseWork
{
    /// <summary>The limits of erasures. The tool pauses between its requests, so none waits here.</summary>
    public static readonly JobKind Kind =
        new(16, TimeSpan.Zero, "too many erasures are in progress: try again when they have finished");

    /// <summary>The most restores, and the most places of one kind, that a report names.</summary>
    private const int MostNamed = 100;

    /// <inheritdoc cref="PlanErasure"/>
    public static async Task<ErasurePlanReport> PlanAsync(Cluster cluster)
    {
        var finding = cluster.Erasures.FindRemainsAsync();
        await ((Task)finding).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var pending = cluster.Catalog.History.PendingRestores.Values;
        return finding.IsCompletedSuccessfully
            ? new([.. pending.Select(static one => one.RestoreSource).Take(MostNamed)], ReportsOf(await finding))
            : throw OperationRefusal.Of("the broker cannot read the store");
    }

    /// <summary>Starts an erasure, and waits for it. The erasure itself stops with the cluster.</summary>
    public static async Task<object> RunAsync(Cluster cluster, OperationJob job)
    {
        var erasure = cluster.Erasures.Start();
        job.Progress = () => new(ReportOf(erasure), erasure.Step);

        // A store's own words may name its user or access key, so only the log gets them.
        return await erasure.Completion.WaitAsync(job.Ending.Token)
            ? ReportOf(erasure)
            : throw OperationRefusal.Of("some deleted records are not erased: see the broker log for the cause");
    }

    private static ErasureReport ReportOf(Erasure erasure) => new(
        erasure.Counts.WrittenBytes,
        erasure.Counts.ObjectsDeleted,
        [.. erasure.EndedHolds.Select(HistoryWork.ReportOf)],
        [.. erasure.EndedRestores.Take(MostNamed)],
        ReportsOf(erasure.Remains));

    private static RemainReport[] ReportsOf(IEnumerable<Remain> remains) =>
    [
        .. remains.GroupBy(static one => one.RemainKind)
            .SelectMany(static all => all.Take(MostNamed + 1).Select((one, index) => new RemainReport(
                all.Key,
                index < MostNamed ? one.RemainPlace : $"and {all.Count() - MostNamed} more",
                one.RemainAdvice))),
    ];
}
