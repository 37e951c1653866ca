using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Tansu.Adapters.Stores;
using Tansu.CommandLine;
using Tansu.Engine.Checking;
using Tansu.Engine.Standby;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>Runs `tansu check`, which reads a whole store, and lists or repairs what is damaged or missing.</summary>
internal static class CheckCommand
{
    /// <summary>Checks a store, and repairs it if the task says so.</summary>
    /// <param name="storageEngine">The store's URL.</param>
    /// <param name="task">Whether to repair, and the form of the output.</param>
    /// <param name="answers">The user's terminal, for the confirmation; null in a script.</param>
    /// <param name="output">Gets the findings and the plan.</param>
    /// <param name="errors">Gets the progress, the question and the failures.</param>
    /// <returns>The exit code: 0 if nothing is damaged or all damage was repaired, else 1.</returns>
    public static async Task<int> RunAsync(
        string storageEngine, CheckTask task, TextReader? answers, TextWriter output, TextWriter errors)
    {
        var answer = new CommandOutput(output, errors, task.Json);
        var consent = task.OnlyPlansRepair ? Consent.Withheld : task.IsConfirmed ? Consent.Given : Consent.Asked;
        var run = new CheckRun(
            OpenerOf(storageEngine, task.DataStoreUrl, answer), task, new(consent, answers, answer, errors), answer);
        string? problem = null;
        try
        {
            await run.RunAsync(CancellationToken.None);
        }
        catch (Exception failure) when (StoreCommand.ProblemOf(failure, CancellationToken.None) is { } reason)
        {
            problem = reason;
            answer.Fail(problem);
        }

        answer.Document(document =>
        {
            Finding[] all = [.. run.Repaired.Except(run.Findings), .. run.Findings];
            document.WriteString("store", run.Checker.Description);
            document.WriteNumber("checkedBytes", run.Checker.CheckedBytes);
            document.WriteObjects("findings", all, finding => Write(document, finding, run.Repaired.Contains(finding)));
            document.WriteString("problem", problem ?? Array.Find(all, static one => one.Obstacle != null)?.Obstacle);
        });
        return answer.HasFailed || !run.Findings.All(run.Repaired.Contains) ? 1 : 0;
    }

    /// <summary>Makes the opener of the stores that a check or a drill reads.</summary>
    internal static OfflineOpener OpenerOf(string url, string? dataUrl, CommandOutput output) => new(
        new(url, dataUrl, StoreOptions.Default, StoreUrl.OpenAsync),
        StorePatience.ForCommand(url, dataUrl, output.Notice));

    /// <summary>Prints the findings and the verdict.</summary>
    internal static void Show(StoreChecker checker, IReadOnlyList<Finding> findings, CommandOutput answer)
    {
        var table = new TextTable("LOG", "TOPIC", "PARTITION", "OFFSETS", "PROBLEM");
        foreach (var finding in findings)
        {
            table.Add(
                finding.Log,
                finding.Topic,
                finding.Partition?.ToString(CultureInfo.InvariantCulture),
                finding.Unreadable is { } offsets ? $"{offsets.First}-{offsets.Last}" : null,
                finding.Problem);
        }

        answer.Table(table);
        answer.Line(checker.Description.Length == 0
            ? "Nothing else was checked."
            : $"Checked {checker.Description}, with {checker.CheckedBytes} bytes of records: "
                + (findings.Count == 0 ? "nothing is corrupt or missing." : $"{findings.Count} corrupt or missing."));
    }

    /// <summary>Writes the fields of a finding.</summary>
    internal static void Write(Utf8JsonWriter document, Finding finding, bool isRepaired)
    {
        document.WriteString("log", finding.Log);
        document.WriteString("topic", finding.Topic);
        document.WriteNumberOrNull("partition", finding.Partition);
        document.WriteNumberOrNull("firstOffset", finding.Unreadable?.First);
        document.WriteNumberOrNull("lastOffset", finding.Unreadable?.Last);
        document.WriteNumberOrNull("firstLostOffset", finding.Lost?.First);
        document.WriteNumberOrNull("lastLostOffset", finding.Lost?.Last);
        document.WriteString("problem", finding.Problem);
        document.WriteString("repair", finding.Repair);
        document.WriteBoolean("isRepaired", isRepaired);
    }

    /// <summary>Makes a callback that tells once a second how far the check of a log is.</summary>
    internal static Action<string, long, long> Progress(CommandOutput answer)
    {
        var clock = new Stopwatch();
        var (gate, current, toldAtSeconds) = (new Lock(), "", 0.0);
        return (log, bytes, allBytes) =>
        {
            lock (gate)
            {
                if (log != current)
                {
                    (current, toldAtSeconds) = (log, 0);
                    clock.Restart();
                }

                if (clock.Elapsed.TotalSeconds is var seconds && seconds >= toldAtSeconds + 1)
                {
                    toldAtSeconds = seconds;
                    answer.Notice(
                        $"checking {log}: {ValueText.Progress((double)bytes / allBytes, bytes, seconds)}");
                }
            }
        };
    }
}
