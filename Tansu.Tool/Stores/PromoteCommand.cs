using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Copies;
using Tansu.Engine.Standby;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.HistoryText;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Stores;

/// <summary>Runs `tansu promote` and `tansu standby lost`.</summary>
internal sealed class PromoteCommand(CommandOutput output)
{
    private readonly StorePatience _patience =
        new(StorePatience.OfCommand, new TroubleNotice(output.Notice, TimeProvider.System).Tell, TimeProvider.System);

    /// <summary>Shows the moment that a standby has reached, and opens it if the user agrees.</summary>
    public async Task PromoteAsync(string url, Func<Task<bool>> agreesAsync, CancellationToken stop)
    {
        var promotion = new Promotion(PlaceOf(url), CopyRequest.LocalActor);
        var report = await _patience.RunAsync(() => promotion.PlanAsync(stop), stop);
        ShowPlan(report);
        var agrees = await agreesAsync();
        if (agrees)
        {
            report = await _patience.RunAsync(() => promotion.RunAsync(report, stop), stop);
            ShowResult(report);
        }

        output.Document(json =>
        {
            json.WriteBoolean("executed", agrees);
            json.WriteString("store", report.Store);
            json.WriteString("oldStore", report.OldStore);
            json.WriteNumber("momentMs", report.MomentMs);
            json.WriteNumber("topics", report.Topics);
            json.WriteNumber("bytes", report.RecordBytes);
            json.WriteBoolean("oldStoreIsClosed", report.OldRole is not (null or StoreRole.Open));
            json.WriteBoolean("finishesSwitch", report.FinishesSwitch);
            json.WriteBoolean("isCopy", report.Step == PromotionStep.OpenCopy);
        });
    }

    /// <summary>Lists the records that only the store from before a promotion has.</summary>
    public async Task ListLostAsync(string oldUrl, string url, CancellationToken stop)
    {
        var lost = await _patience.RunAsync(() => LostRecords.FindAsync(PlaceOf(oldUrl), PlaceOf(url), stop), stop);
        var rows = new TextTable("TOPIC", "PARTITION", "FIRST OFFSET", "LAST OFFSET");
        Array.ForEach(lost, one => rows.Add(
            one.Topic, Number(one.Partition), Number(one.FirstOffset), Number(one.LastOffset)));
        output.Table(rows);
        output.Line(lost.Length == 0
            ? "The promoted cluster has all records of the old store."
            : "To read them, start a broker on the old store, with its own --listener-url and no --standby-store.");
        output.Document(json => json.WriteObjects("partitions", lost, one =>
        {
            json.WriteString("topic", one.Topic);
            json.WriteNumber("partition", one.Partition);
            json.WriteNumber("firstOffset", one.FirstOffset);
            json.WriteNumber("lastOffset", one.LastOffset);
        }));
    }

    private static StorePlace PlaceOf(string url) => new(url, null, new() { Hedges = true }, StoreUrl.OpenAsync);

    private void ShowPlan(PromotionReport plan)
    {
        if (plan.FinishesSwitch)
        {
            output.Line($"Plan: finish the switchover from {plan.OldStore} to {plan.Store}. Nothing is lost.");
            return;
        }

        output.Line($"Plan (cannot be undone): promote {plan.Store}, as of {Moment(plan.MomentMs)}");
        output.Line($"  topics {plan.Topics}, size {SizeOf(plan.RecordBytes)}");
        output.Line("  later records are lost, open transactions are aborted, and group members rejoin");
        output.Line(plan.OldRole switch
        {
            _ when plan.Step == PromotionStep.OpenCopy && plan.RecordedUrl == plan.Store =>
                "  this standby was detached or replaced: it becomes independent, and no other store is changed",
            _ when plan.Step == PromotionStep.OpenCopy =>
                $"  this store is a copy of {plan.RecordedUrl}: it becomes independent, and no other store is changed",
            null => $"  the old store {plan.OldStore} cannot be read",
            StoreRole.Open =>
                $"  the old store {plan.OldStore} is still reachable: if the standby is current, `tansu standby "
                + "switch` would lose nothing",
            _ => $"  the old store {plan.OldStore} does not accept writes",
        });
    }

    private void ShowResult(PromotionReport done)
    {
        output.Line(done.FinishesSwitch ? "Switched." : $"Promoted, as of {Moment(done.MomentMs)}.");
        if (done.Step == PromotionStep.OpenCopy)
        {
            output.Line($"{done.OldStore} and its standby are unaffected. Start a broker with only this store.");
            return;
        }

        if (done.OldRole is null or StoreRole.Open)
        {
            output.Line("The old store is not fenced. Stop its brokers if they cannot reach this store.");
            output.Line("Brokers that can reach it fail over within about a second, or within 15 s if they are idle.");
        }

        output.Line("Brokers configured with both stores continue on this one. If they have exited, restart them with "
            + "the same flags.");
    }
}
