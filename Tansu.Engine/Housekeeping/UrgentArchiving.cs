using Tansu.Engine.Background;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Archives idle clients as soon as this broker's memory is short. It does not wait for a maintenance run, and includes
/// shards that other nodes lead, since those may have more memory.
/// </summary>
internal sealed class UrgentArchiving(ShardSet shards, StateBudget budget, CommonOptions options)
{
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(5);

    /// <summary>Wake the job while memory is short.</summary>
    public Job Job => field ??= new Job("archiving", RunAsync)
    {
        FirstPause = budget.IsLastingLarge ? Pause.None : Pause.UntilWoken,
    };

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        var (begun, hasFreed) = (options.TimeProvider.GetTimestamp(), false);
        foreach (var shard in shards.All.Where(shard => shard.Replica.IsRead && budget.IsLastingLarge))
        {
            hasFreed |= await shard.Archiver.ArchiveAsync(isMemoryShort: true, stopping);
        }

        if (hasFreed || !budget.IsLastingLarge)
        {
            return hasFreed ? Pause.None : Pause.UntilWoken;
        }

        // Active clients may keep memory short for months, and each search walks the whole state.
        var restTicks = 50 * options.TimeProvider.GetElapsedTime(begun).Ticks;
        var rest = TimeSpan.FromTicks(Math.Clamp(restTicks, MinPause.Ticks, MaxPause.Ticks));
        return Pause.UntilWoken with { Rest = rest };
    }
}
