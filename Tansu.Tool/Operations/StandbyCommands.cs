using System.Diagnostics;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Operations;

/// <summary>Runs `tansu standby status`, `switch` and `detach`.</summary>
internal sealed class StandbyCommands(OperationClient operations, CommandOutput output)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <summary>Shows how far the standby is behind.</summary>
    public async Task ShowAsync(bool failsUnlessCurrent, CancellationToken cancellationToken)
    {
        var report = await operations.RunAsync(new DescribeStandby(), cancellationToken);
        Show(report);
        output.Document(json => json.WriteFields(report));
        if (failsUnlessCurrent && report.State != "current")
        {
            output.Fail($"the standby is not known to be current: its state is {report.State}");
        }
    }

    /// <summary>Shows the plan of a switch, and carries it out on request.</summary>
    public async Task SwitchAsync(HistoryTask.SwitchToStandby task, CancellationToken cancellationToken)
    {
        var report = await operations.RunAsync(new DescribeStandby(), cancellationToken);
        Show(report);
        output.Line($"Plan: switch over from {report.Store} to {report.Standby}. Clients pause, and no data is lost.");
        if (task.execute)
        {
            var order = new SwitchStore(report.StoreId) { SkipsCheck = task.skipsCheck };
            var (id, tell) = (Guid.NewGuid(), HistoryText.Progress(output));
            var watch = Stopwatch.StartNew();
            while (await operations.AskAsync(order, id, cancellationToken) is var (done, step))
            {
                if (step is null)
                {
                    report = done!;
                    break;
                }

                tell(step);
                await Task.Delay(Pause, cancellationToken);
            }

            output.Line($"Switched in {watch.Elapsed.TotalSeconds:F1} s. {report.Standby} is now the standby.");
        }
        else
        {
            output.EndPlan("Nothing was changed. To apply, rerun with --execute.");
        }

        output.Document(json => json.WriteChange(task.execute, report));
    }

    /// <summary>Shows which standby would be detached, and detaches it on request.</summary>
    public async Task DetachAsync(bool executes, CancellationToken cancellationToken)
    {
        var report = await operations.RunAsync(new DetachStandby(executes), cancellationToken);
        output.Line($"{(executes ? "Detached" : "Plan: detach")} {report.Standby}.");
        output.Line("That store keeps its records until you delete it.");
        if (!executes)
        {
            output.EndPlan("Nothing was changed. To apply, rerun with --execute.");
        }

        output.Document(json => json.WriteChange(executes, report));
    }

    private void Show(StandbyReport report)
    {
        output.Line($"store    {report.Store}");
        output.Line($"standby  {report.Standby}");
        output.Line($"state    {report.State}" + (report.LagMs is { } lagMs
            ? $", lag {lagMs / 1000.0:F1} s, {ValueText.SizeOf(report.CopiedBytes)} copied"
            : ""));
        output.Line($"as of    {(report.MomentMs is { } momentMs ? HistoryText.Moment(momentMs) : "none yet")}");
        if (report.AgeMs is { } ageMs)
        {
            output.Line($"checked  {ageMs / 1000.0:F1} s ago");
        }

        if (report.Problem is { } problem)
        {
            output.Line($"problem  {problem}");
        }
    }
}
