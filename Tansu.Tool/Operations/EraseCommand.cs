using System.Diagnostics;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ChangePlan;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Operations;

/// <summary>Runs `tansu erase`: asks a broker to erase deleted records, and waits until they are gone.</summary>
internal static class EraseCommand
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    /// <summary>The least time between two lines of progress.</summary>
    private static readonly TimeSpan ProgressEvery = TimeSpan.FromSeconds(2);

    /// <summary>Finds all that an erasure would end, and the places that it would not reach. Starts none.</summary>
    /// <exception cref="KafkaClientException">No broker answers.</exception>
    public static async Task<ChangePlan> PlanAsync(OperationClient operations, CancellationToken cancellationToken)
    {
        var history = await UnlessRefusedAsync(operations.RunAsync(new DescribeHistory(), cancellationToken));
        List<string> losses =
            ["This discards all recovery points, invalidates all forks and cancels running restores."];
        if (history is null)
        {
            return new("erase all deleted records", [.. losses]) { Notes = ["The broker reports no details."] };
        }

        if (await UnlessRefusedAsync(operations.RunAsync(new ListDeletedTopics(), cancellationToken))
            is { Length: > 0 } deleted)
        {
            losses.Add(
                $"These topics can no longer be recovered: {Listed([.. deleted.Select(static one => one.Name)])}.");
        }

        var plan = await UnlessRefusedAsync(operations.RunAsync(new PlanErasure(), cancellationToken)) ?? new([], []);
        losses.AddRange(history.Holds.Select(
            static hold => $"The {(hold.IsFork ? "fork" : "restore")} in {hold.Store} will be invalidated."));
        losses.AddRange(plan.Restores.Select(static one => $"The unfinished restore {one} will be canceled."));
        return new("erase all deleted records", [.. losses])
        {
            Notes = [.. plan.Remains.Select(
                static one => $"Erasure does not cover the {one.Kind} {one.Place}: {one.Advice}.")],
        };
    }

    /// <exception cref="KafkaClientException">The broker refuses, or could not erase everything.</exception>
    public static async Task RunAsync(
        OperationClient operations, CommandOutput output, CancellationToken cancellationToken)
    {
        var (id, told, sinceTold) = (Guid.NewGuid(), "", Stopwatch.StartNew());
        while (true)
        {
            var (report, step) = await operations.AskAsync(new Erase(), id, cancellationToken);
            var work = $"{report!.RewrittenBytes / 1e6:F1} MB rewritten, {report.DeletedObjects} objects deleted";
            if (step is null)
            {
                WriteEnd(output, report, work);
                return;
            }

            if (sinceTold.Elapsed >= ProgressEvery && told != $"{step}: {work}")
            {
                output.Notice(told = $"{step}: {work}");
                sinceTold.Restart();
            }

            await Task.Delay(Pause, cancellationToken);
        }
    }

    private static void WriteEnd(CommandOutput output, ErasureReport report, string work)
    {
        output.Line($"All deleted records are erased from the store ({work})"
            + (report.Remains.Length == 0 ? "." : ", but these locations may still hold some:"));
        Array.ForEach(report.Remains, one => output.Line($"  {one.Kind} {one.Place}: {one.Advice}"));
        Array.ForEach(report.EndedRestores, one => output.Line($"The erasure canceled the unfinished restore {one}."));
        if (report.EndedHolds.Length > 0)
        {
            output.Line("The erasure invalidated these forks and restores. Delete their stores:");
            output.Table(HistoryText.TableOf(report.EndedHolds));
        }

        output.Document(json => json.WriteFields(report));
        if (Array.Find(report.Remains, static one => one.Kind == "standby") is { } standby)
        {
            output.Fail($"the standby {standby.Place} was not erased");
        }
    }
}
