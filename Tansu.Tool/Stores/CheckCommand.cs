using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Tansu.Adapters.Stores;
using Tansu.CommandLine;
using Tansu.Engine.Checking;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>
/// Runs `tansu check`, which reads a whole store and lists what is damaged or missing. With `--repair` it then gives up
/// the lost offsets, so that consumers go on.
/// </summary>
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
        var trouble = new TroubleNotice(answer.Notice, TimeProvider.System);
        var patience = StoreUrl.PatienceWith(
            storageEngine, task.DataStoreUrl, StorePatience.OfCommand, trouble.Tell, TimeProvider.System);
        var stores = new DataStoreCheck(
            options => StoreUrl.OpenAsync(storageEngine, options, CancellationToken.None),
            task.DataStoreUrl is { } url ? options => DataStoreConnection.OpenAsync(url, options, CancellationToken.None) : null,
            patience);
        var checker = new StoreChecker(stores.OpenAsync, patience) { OnProgress = Progress(answer) };
        IReadOnlyList<Finding> findings = [];
        var repaired = new HashSet<Finding>();
        string? problem = null;
        try
        {
            var unlabelled = await stores.FindAsync(CancellationToken.None).ConfigureAwait(false);
            findings = unlabelled is null ? await checker.CheckAsync(CancellationToken.None).ConfigureAwait(false) : [unlabelled];
            if (!stores.IsKnown)
            {
                // The records may be in a data store, which only the catalog could tell.
                findings = [.. findings.Select(static finding => finding.IsOfObject ? finding with { Repair = null } : finding)];
            }

            Show(checker, findings, answer);
            if (findings.Any(static finding => finding.Repair is not null)
                && await IsConfirmedAsync(findings, task, answers, answer, errors).ConfigureAwait(false))
            {
                if (unlabelled is null)
                {
                    await new StoreRepairer(stores.OpenAsync, patience).RepairAsync(
                        findings, NoteDone, CancellationToken.None).ConfigureAwait(false);
                }
                else
                {
                    await stores.RepairAsync(CancellationToken.None).ConfigureAwait(false);
                    NoteDone(unlabelled, isRepaired: true);
                }

                if (repaired.Any(static finding => finding.Topic is null))
                {
                    answer.Line("Run tansu check again: it reads no records of a log that it cannot open.");
                }
            }
        }
        catch (Exception failure) when (
            failure is StoreRefusedException or StoreUnavailableException or TimeoutException)
        {
            problem = failure.Message;
            answer.Fail(problem);
        }

        answer.Document(document =>
        {
            document.WriteString("store", checker.Description);
            document.WriteNumber("checkedBytes", checker.CheckedBytes);
            document.WriteObjects(
                "findings", findings, finding => Write(document, finding, repaired.Contains(finding)));
            document.WriteString("problem", problem);
        });
        return answer.HasFailed || findings.Count > repaired.Count ? 1 : 0;

        void NoteDone(Finding finding, bool isRepaired)
        {
            if (isRepaired)
            {
                repaired.Add(finding);
                answer.Line($"Done: {Subject(finding)}: {finding.Repair}");
            }
            else
            {
                answer.Fail(
                    $"{Subject(finding)} has changed since the check, and was left as it is; run tansu check again");
            }
        }
    }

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
                + (findings.Count == 0 ? "nothing is damaged or missing." : $"{findings.Count} damaged or missing."));
    }

    private static async Task<bool> IsConfirmedAsync(
        IReadOnlyList<Finding> findings, CheckTask task, TextReader? answers, CommandOutput answer, TextWriter errors)
    {
        if (!task.Repair)
        {
            answer.Line("Put the named objects back from a backup if you can. Otherwise tansu check --repair gives up "
                + "what is lost.");
            return false;
        }

        answer.Line("The plan, which cannot be undone:");
        foreach (var finding in findings.Where(static finding => finding.Repair is not null))
        {
            answer.Line($"  {Subject(finding)}: {finding.Repair}");
        }

        var consent = task.OnlyPlansRepair ? Consent.Withheld : task.IsConfirmed ? Consent.Given : Consent.Asked;
        return await new Confirmation(consent, answers, answer, errors).AgreesAsync(CancellationToken.None)
            .ConfigureAwait(false);
    }

    private static string Subject(Finding finding) =>
        finding.Log is null ? "the data store"
        : finding.Topic is null ? $"log {finding.Log}"
        : $"topic {finding.Topic}, partition {finding.Partition}";

    private static void Write(Utf8JsonWriter document, Finding finding, bool isRepaired)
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
