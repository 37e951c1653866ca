using Tansu.Domain;
using Tansu.Engine.Compaction;

namespace Tansu.Engine.Housekeeping;

/// <summary>The progress of one maintenance run: its waiting duties, and its work on each shard.</summary>
/// <param name="giveWay">Lets other duties run, between the steps of a long one.</param>
/// <param name="options">The clock, and the log.</param>
/// <param name="stopping">Abandons the work.</param>
internal sealed class MaintenanceRun(
    Func<MaintenanceRun, Task> giveWay, CommonOptions options, CancellationToken stopping) : IDisposable
{
    private readonly OrderedDictionary<Compactor, (CompactionScope Scope, TimeSpan Took)> _shards = [];

    /// <summary>The duties that have not begun, in their order.</summary>
    public List<Duty> Waiting { get; } = [.. Duties.all];

    /// <summary>Does a duty of a shard's compactor.</summary>
    public async Task DoAsync(Compactor shard, Func<Compactor, CompactionScope, Task> duty)
    {
        if (!_shards.TryGetValue(shard, out var known))
        {
            known = (shard.BeginPass(() => giveWay(this), onCounted: null, stopping), TimeSpan.Zero);
            _shards[shard] = known;
        }

        // A duty that interrupts another is part of that one's time.
        var (scope, took) = known;
        var begun = options.TimeProvider.GetTimestamp();
        await shard.DoAsync(scope, duty);
        _shards[shard] = (scope, took + options.TimeProvider.GetElapsedTime(begun));
    }

    /// <summary>Frees the run's memory, and logs its work.</summary>
    public void Dispose()
    {
        foreach (var (scope, took) in _shards.Values)
        {
            scope.Dispose();
            var done = scope.Counts;
            if (done.Passes + done.PartitionsCut + done.ObjectsWritten + done.ObjectsDeleted > 0)
            {
                options.OnCompacted?.Invoke(
                    $"compacted {scope.Log.Name} in {took.TotalMilliseconds:F0} ms: "
                    + $"{done.ChunksReplaced} chunks became {done.ChunksMade}, "
                    + $"{done.ReadBytes} bytes read with {done.Reads} requests, "
                    + $"{done.WrittenBytes} written to {done.ObjectsWritten} objects, "
                    + $"{done.PartitionsCut} partitions cut by retention, "
                    + $"{done.PartitionsCleaned} compacted by key ({done.RecordsRemoved} records removed), "
                    + $"{done.ObjectsDeleted} objects deleted");
            }
        }
    }
}
