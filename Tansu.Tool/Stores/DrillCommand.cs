using System.Diagnostics;
using Tansu.Engine.Checking;
using Tansu.Engine.Standby;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>Runs `tansu standby drill`.</summary>
internal static class DrillCommand
{
    /// <summary>Opens a standby read-only at its recovery point, and reads all its records.</summary>
    public static async Task RunAsync(string url, string? dataUrl, CommandOutput output, CancellationToken stop)
    {
        var watch = Stopwatch.StartNew();
        var stores = CheckCommand.OpenerOf(url, dataUrl, output);
        var checker = stores.NewChecker(CheckCommand.Progress(output));
        var drill = new StandbyDrill(stores, checker);
        RecoveryPoint? point = null;
        IReadOnlyList<Finding> findings = [];
        string? problem;
        try
        {
            point = await drill.OpenAsync(stop);
            output.Line($"standby         {stores.Place.Name}");
            output.Line($"source          {point.Source}");
            output.Line($"recovery point  {HistoryText.Moment(point.MomentMs)}");
            output.Line($"topics          {point.Topics}");
            output.Line($"opened in       {point.OpenTime.TotalSeconds:F1} s");
            findings = await drill.CheckAsync(stop);
            CheckCommand.Show(checker, findings, output);
            problem = findings.Any(StandbyDrill.Fails) ? "the standby is corrupt. Run `tansu check --repair`." : null;
        }
        catch (Exception failure) when (StoreCommand.ProblemOf(failure, stop) is { } reason)
        {
            problem = reason;
        }

        if (problem is null)
        {
            output.Line($"The drill passed in {watch.Elapsed.TotalSeconds:F1} s. Nothing was changed.");
        }
        else
        {
            output.Fail($"the drill failed: {problem}");
        }

        output.Document(json =>
        {
            json.WriteBoolean("passed", problem is null);
            json.WriteString("standby", stores.Place.Name);
            json.WriteString("source", point?.Source);
            json.WriteNumberOrNull("momentMs", point?.MomentMs);
            json.WriteNumberOrNull("topics", point?.Topics);
            json.WriteNumber("checkedBytes", checker.CheckedBytes);
            json.WriteNumberOrNull("openMs", (long?)point?.OpenTime.TotalMilliseconds);
            json.WriteNumber("elapsedMs", watch.ElapsedMilliseconds);
            json.WriteObjects("findings", findings, finding => CheckCommand.Write(
                json, finding with { Repair = null, Lost = null }, isRepaired: false));
            json.WriteString("problem", problem);
        });
    }
}
