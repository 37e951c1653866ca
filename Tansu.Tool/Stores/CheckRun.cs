using Tansu.CommandLine;
using Tansu.Engine.Checking;
using Tansu.Engine.Standby;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>Checks a store, restores what other copies have, checks again, and only then discards the rest.</summary>
internal sealed class CheckRun(OfflineOpener stores, CheckTask task, Confirmation confirmation, CommandOutput output)
{
    /// <summary>A restored log or index page may reveal further damage, once for each level of the index.</summary>
    private const int MaxPasses = 8;

    public StoreChecker Checker { get; private set; } = stores.NewChecker(CheckCommand.Progress(output));

    /// <summary>The findings of the last check, including those that were repaired afterwards.</summary>
    public IReadOnlyList<Finding> Findings { get; private set; } = [];

    public HashSet<Finding> Repaired { get; } = new(ReferenceEqualityComparer.Instance);

    public async Task RunAsync(CancellationToken token)
    {
        await RoleNotice.ReportAsync(stores.Place.Url, output.Notice, token);
        if (await stores.FindAsync(token) is { } unlabelled)
        {
            Findings = [unlabelled];
            CheckCommand.Show(Checker, Findings, output);
            if (WantsRepair() && await AgreesAsync([unlabelled], token))
            {
                await stores.RepairAsync(token);
                NoteDone(unlabelled, isRepaired: true);
            }
        }
        else
        {
            await CheckAsync(token);
            for (var pass = 0; pass < MaxPasses && WantsRepair() && await RepairAsync(token); pass++)
            {
                await CheckAsync(token);
            }
        }

        if (Repaired.Any(static finding => finding is { Topic: null, IsRestored: false }))
        {
            output.Line("Run tansu check again: it skipped the records of logs that it could not open.");
        }
    }

    private static string Subject(Finding finding) =>
        finding.Log is null ? "the data store"
        : finding.Topic is null ? $"log {finding.Log}"
        : $"topic {finding.Topic}, partition {finding.Partition}";

    private async Task CheckAsync(CancellationToken token)
    {
        Checker = stores.NewChecker(CheckCommand.Progress(output));
        Findings = await Checker.CheckAsync(token);
        if (!stores.IsKnown)
        {
            // The records may be in a data store, which only the catalog could tell.
            Findings = [.. Findings.Select(static one => one.IsOfObject ? one with { Repair = null } : one)];
        }

        CheckCommand.Show(Checker, Findings, output);
    }

    private bool WantsRepair()
    {
        if (!task.Repair && Findings.Any(static finding => finding.Repair is not null))
        {
            output.Line("tansu check --repair restores the data from the paired standby or primary store, or from a "
                + "backup (--from), and discards unrecoverable data.");
        }

        return task.Repair && Findings.Count > 0;
    }

    /// <summary>Plans and repairs. Returns whether data was restored, so that another check is due.</summary>
    private async Task<bool> RepairAsync(CancellationToken token)
    {
        await using var repair = new CopyRepair(stores)
        {
            AcceptsLoss = task.AcceptsLoss,
            OnProgress = HistoryText.Progress(output),
        };
        var plan = await repair.PlanAsync(Findings, task.CopyUrls.Select(stores.Beside), token);
        Findings = plan;
        var restores = !task.OnlyPlansRepair && plan.Exists(static finding => finding.IsRestored);
        foreach (var finding in plan.Where(finding => !restores && finding.Obstacle is not null)
            .DistinctBy(static finding => (Subject(finding), finding.Obstacle)))
        {
            output.Fail($"{Subject(finding)} was not repaired: {finding.Obstacle}");
        }

        var steps = plan.FindAll(finding => restores ? finding.IsRestored : finding.Repair is not null);
        if (steps.Count == 0 || !await AgreesAsync(steps, token))
        {
            return false;
        }

        await repair.RepairAsync(steps, NoteDone, token);
        return restores && !output.HasFailed;
    }

    private Task<bool> AgreesAsync(List<Finding> steps, CancellationToken token)
    {
        output.Line("Plan (cannot be undone):");
        steps.ForEach(finding => output.Line($"  {Subject(finding)}: {finding.Repair}"));
        return confirmation.AgreesAsync(token);
    }

    private void NoteDone(Finding finding, bool isRepaired)
    {
        if (isRepaired)
        {
            Repaired.Add(finding);
            output.Line($"Done: {Subject(finding)}: {finding.Repair}");
        }
        else
        {
            output.Fail(
                $"{Subject(finding)} has changed since the check, and was skipped; run tansu check again");
        }
    }
}
