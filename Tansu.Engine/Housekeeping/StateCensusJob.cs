using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Background;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Finds the large holders of the state while memory is short, and gives them to the budget. The walk runs here,
/// because it would delay commits.
/// </summary>
internal sealed class StateCensusJob(
    CatalogLog catalog, ShardSet shards, SchemaRegistry schemas, StateBudget budget, TimeProvider clock)
{
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(250);

    /// <summary>Wake the job when the budget's census is due.</summary>
    public Job Job => field ??= new Job("census", _ => Task.FromResult(Run()))
    {
        FirstPause = budget.IsLastingLarge ? Pause.None : Pause.UntilWoken,
    };

    private Pause Run()
    {
        var (begun, lastingBytes) = (clock.GetTimestamp(), budget.Size.LastingBytes);
        var census = !budget.IsLastingLarge ? null : StateHolders.census(
            budget.LargeHolderBytes,
            catalog.State,
            shards.All.Where(static shard => shard.Replica.IsRead).Select(static shard => shard.Replica.Current.State),
            schemas.Log?.Replica.Current.State ?? Registry.initial);
        budget.SetCensus(census, lastingBytes);

        // The state may stay large for months, so the walks get at most a twentieth of a core.
        var restTicks = Math.Max(MinPause.Ticks, 20 * clock.GetElapsedTime(begun).Ticks);
        return Pause.UntilWoken with { Rest = TimeSpan.FromTicks(restTicks) };
    }
}
