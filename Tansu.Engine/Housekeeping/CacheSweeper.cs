using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Lets the memory for merging follow the load. Tells the record cache which of its records are merged, on whichever
/// broker that has happened.
/// </summary>
internal sealed class CacheSweeper(RecordCache cache, MergeMemory memory, ShardSet shards, TimeProvider clock)
{
    private static readonly TimeSpan LeastPause = TimeSpan.FromSeconds(1);

    /// <summary>A sweep visits every partition, so the pause is at least this many times as long.</summary>
    private const int PausesPerSweep = 20;

    /// <summary>Ends this job's use of the merge buffers when the broker stops; null if it has none.</summary>
    private CancellationTokenRegistration? _buffers;

    /// <summary>Wake the job when the cache has grown.</summary>
    public Job Job => field ??= new Job("cache sweep", stopping => Task.FromResult(Sweep(stopping)))
    {
        FirstPause = Pause.UntilWoken,
    };

    private Pause Sweep(CancellationToken stopping)
    {
        var begun = clock.GetTimestamp();
        var unmerged = new Dictionary<int, HashSet<ChunkSource>>();
        var isBusy = cache.Sweep(key => UnmergedOf(key.Shard).Contains(key.Source));
        KeepBuffers(isBusy, stopping);
        var pause = TimeSpan.FromTicks(Math.Max(LeastPause.Ticks, clock.GetElapsedTime(begun).Ticks * PausesPerSweep));
        return isBusy ? Pause.Of(pause) : new Pause(pause, Timeout.InfiniteTimeSpan);

        HashSet<ChunkSource> UnmergedOf(int shard) => unmerged.TryGetValue(shard, out var found)
            ? found
            : unmerged[shard] = shards.All.ElementAtOrDefault(shard)?.Compactor.FindUnmerged() ?? [];
    }

    /// <summary>Keeps the buffers of merge jobs between busy runs, since touching new pages is slow.</summary>
    private void KeepBuffers(bool isBusy, CancellationToken stopping)
    {
        if (isBusy && _buffers is null)
        {
            memory.Enter();
            _buffers = stopping.Register(memory.Leave);
        }
        else if (!isBusy && _buffers?.Unregister() == true)
        {
            memory.Leave();
            _buffers = null;
        }
    }
}
