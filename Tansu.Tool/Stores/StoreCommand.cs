using Tansu.Adapters.Stores;
using Tansu.CommandLine;
using Tansu.Engine.Restoring;
using Tansu.Engine.Standby;
using Tansu.Tool.Connecting;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>Runs `tansu restore`, `fork`, `promote` and `standby lost`, which open the stores themselves.</summary>
internal static class StoreCommand
{
    /// <summary>Runs a task.</summary>
    /// <param name="task">The task.</param>
    /// <param name="json">Whether to write a JSON document instead of text.</param>
    /// <param name="answers">The user's terminal, for the confirmation; null in a script.</param>
    /// <param name="output">Gets the plan and the result.</param>
    /// <param name="errors">Gets the progress, the question and the failures.</param>
    /// <param name="stop">Ends the command early.</param>
    /// <returns>The exit code: 0 for success, 1 if anything failed or the plan was not confirmed.</returns>
    public static async Task<int> RunAsync(
        StoreTask task, bool json, TextReader? answers, TextWriter output, TextWriter errors, CancellationToken stop)
    {
        var answer = new CommandOutput(output, errors, json);
        try
        {
            await (task switch
            {
                StoreTask.CopyCluster copy =>
                    new CopyCommand(copy.copy, answer).RunAsync(() => AgreesAsync(copy.consent), stop),
                StoreTask.PromoteStandby promote =>
                    new PromoteCommand(answer).PromoteAsync(promote.url, () => AgreesAsync(promote.consent), stop),
                StoreTask.ListLostRecords lost => new PromoteCommand(answer).ListLostAsync(lost.oldUrl, lost.url, stop),
                StoreTask.DrillStandby drill => DrillCommand.RunAsync(drill.url, drill.dataUrl, answer, stop),
                StoreTask.ListForks list => ListAsync(list.url, answer, stop),
                StoreTask.ReleaseFork release =>
                    ReleaseAsync(release, answer, () => AgreesAsync(release.consent), stop),
                _ => throw new ArgumentOutOfRangeException(nameof(task)),
            });
        }
        catch (Exception failure) when (ProblemOf(failure, stop) is { } problem)
        {
            answer.Fail(problem);
        }

        return answer.HasFailed ? 1 : 0;

        Task<bool> AgreesAsync(Consent consent) => new Confirmation(consent, answers, answer, errors).AgreesAsync(stop);
    }

    /// <summary>The line for a failure that is no fault of the program; otherwise null.</summary>
    internal static string? ProblemOf(Exception failure, CancellationToken stop) => failure switch
    {
        OperationCanceledException when stop.IsCancellationRequested => "stopped",
        RestoreException or StoreException or TimeoutException => failure.Message,
        _ => null,
    };

    private static async Task ListAsync(string url, CommandOutput answer, CancellationToken stop)
    {
        await RoleNotice.ReportAsync(url, answer.Notice, stop);
        var holds = Array.ConvertAll(await Forks.ListAsync(url, stop), ClientValues.ToReport);
        answer.Table(HistoryText.TableOf(holds));
        answer.Document(json => json.WriteReport("holds", holds));
    }

    private static async Task ReleaseAsync(
        StoreTask.ReleaseFork task, CommandOutput answer, Func<Task<bool>> agreesAsync, CancellationToken stop)
    {
        await RoleNotice.ReportAsync(task.url, answer.Notice, stop);
        var hold = ClientValues.ToReport(
            Array.Find(await Forks.ListAsync(task.url, stop), one => one.HoldId == task.id)
                ?? throw new RestoreException(
                    $"the cluster has no fork {task.id}. List its forks with `tansu fork list`."));
        answer.Line($"Plan (cannot be undone): release the {(hold.IsFork ? "fork" : "restore")} in {hold.Store}, "
            + $"created by {hold.Principal} as of {HistoryText.Moment(hold.MomentMs)}.");
        var agrees = await agreesAsync();
        if (agrees)
        {
            await Forks.ReleaseAsync(task.url, task.id, stop);
            answer.Line(hold.IsFork
                ? "Released. The fork's brokers stop within a minute. Delete its store."
                : "Released. The restore will fail once its point in time leaves the recovery window.");
        }

        answer.Document(json => json.WriteChange(agrees, hold));
    }
}
