using Tansu.Adapters.Stores;

namespace Tansu.Engine.Compaction;

/// <summary>Lets passes rest between their jobs, so that producers get processors and disk.</summary>
/// <param name="options">The lease, the disk and the clock.</param>
internal sealed class Pace(CompactorOptions options)
{
    /// <summary>A pass rests this many times as long as its last job took.</summary>
    private const int RestsPerJob = 3;

    /// <summary>
    /// The further rest of a pass while producers saturate a database, where a job takes half of their bandwidth. The
    /// limit lets retention and merging keep up with producers that never pause.
    /// </summary>
    private static readonly TimeSpan RestForBackfill = TimeSpan.FromMinutes(5);

    private long _slowWrites;

    /// <summary>Whether the last job got less rest than it should, so that one job at a time is too slow.</summary>
    public bool IsHurried { get; private set; }

    /// <summary>Runs a job, and rests after it. <paramref name="jobs"/> counts it and those that follow.</summary>
    public async Task RunAsync(CompactionScope scope, int jobs, Func<Task> job)
    {
        var begun = options.TimeProvider.GetTimestamp();
        await job();
        await RestAsync(scope, options.TimeProvider.GetElapsedTime(begun), jobs);
    }

    /// <summary>
    /// Rests three times as long as a job took, but less if many <paramref name="jobs"/> share the rest that the pass
    /// has left. Never rests so long that this broker's claim would expire.
    /// </summary>
    public async Task RestAsync(CompactionScope scope, TimeSpan took, int jobs)
    {
        var (wanted, share) = (took.Ticks * RestsPerJob, Math.Max(0, scope.RestLeft.Ticks / jobs));
        var slowWrites = options.SlowWrites();
        if (Interlocked.Exchange(ref _slowWrites, slowWrites) != slowWrites && scope.RestLeft > -RestForBackfill)
        {
            share = wanted;
        }

        var rest = TimeSpan.FromTicks(Math.Min(wanted, Math.Min(share, options.ClaimLease.Ticks / 4)));
        var isUrgent = options.IsUrgent();
        IsHurried = isUrgent || wanted > share;
        scope.RestLeft -= rest;
        if (rest > TimeSpan.Zero && !isUrgent && options.Disk is not { Level: > RoomLevel.Ample })
        {
            await Task.Delay(rest, options.TimeProvider, scope.Token);
        }
    }
}
