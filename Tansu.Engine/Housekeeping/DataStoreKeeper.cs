using System.Collections.Concurrent;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Engine.Compaction;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Keeps the first of two stores small. Moves its objects to the data store, and has producers refused while too many
/// records wait there (<c>--data-store-backlog</c>). Each shard has an equal share of that limit.
/// </summary>
public sealed class DataStoreKeeper : IAsyncDisposable
{
    private static readonly TimeSpan LongestLookInterval = TimeSpan.FromSeconds(2);

    private readonly Cluster _cluster;
    private readonly TwoStores _stores;
    private readonly ClusterOptions _options;
    private readonly ConcurrentDictionary<int, Backlog> _backlogs = new();
    private readonly CancellationTokenSource _stopping = new();
    private readonly TroubleNotice _refusals;
    private readonly DateTimeOffset _startedAt;
    private readonly Task _loop;

    internal DataStoreKeeper(Cluster cluster, TwoStores stores, ClusterOptions options)
    {
        (_cluster, _stores, _options) = (cluster, stores, options);
        _refusals = new TroubleNotice(options.OnNotice ?? delegate { }, options.TimeProvider) { Counted = "refusals" };
        _startedAt = options.TimeProvider.GetUtcNow();
        _loop = RunAsync();
    }

    /// <summary>The requests to the data store.</summary>
    public StoreMeasures Measures => _stores.Data.Measures;

    /// <summary>The bytes of records that wait for the data store, in the shards that this broker uses.</summary>
    public long BacklogBytes => _backlogs.Values.Sum(static backlog => backlog.Bytes);

    private long ShareBytes => _options.DataStoreBacklogBytes / _cluster.Shards.Count;

    /// <summary>Returns the refusal of new records for a shard, and reports it; null if the shard takes them.</summary>
    public StateFullException? Judge(ClusterShard shard)
    {
        ArgumentNullException.ThrowIfNull(shard);
        if (!_backlogs.TryGetValue(shard.Index, out var backlog) || backlog.Bytes <= ShareBytes)
        {
            return null;
        }

        var reason = $"{backlog.Bytes >> 20} MiB of records of log {ClusterShard.LogName(shard.Index)} wait for the data "
            + "store, which is away or too slow. Bring it back, or raise --data-store-backlog";
        _refusals.Tell($"Producers are refused: {reason}");
        return new StateFullException($"{reason}.");
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (!_stopping.IsCancellationRequested)
        {
            await _stopping.CancelAsync();
            await _loop;
            _stopping.Dispose();
        }
    }

    /// <summary>
    /// Moves a shard's objects out of the first store, for as long as the least pause between two passes. The caller
    /// has the turn, since the objects take the memory of compaction.
    /// </summary>
    internal async Task MoveAsync(ClusterShard shard, CancellationToken cancellationToken)
    {
        var (clock, name) = (_options.TimeProvider, ClusterShard.LogName(shard.Index));
        var pause = Housekeeping.LeastPause(_options);

        // Leave the newest objects: consumers at other brokers read them soon, and the first store is faster.
        var before = clock.GetUtcNow() - pause;
        var (begun, objects, bytes, isLeft) = (clock.GetTimestamp(), 0, 0L, true);
        while (isLeft && clock.GetElapsedTime(begun) < pause)
        {
            var moved = await _stores.Objects.MoveAsync(
                DataObjectName.Prefix(name), before, _options.CompactionMemoryBytes, cancellationToken);
            (objects, bytes, isLeft) = (objects + moved.Objects, bytes + moved.Bytes, moved.Objects > 0);
        }

        if (objects > 0)
        {
            _options.OnCompacted?.Invoke(
                $"moved {objects} objects of {name} with {bytes} bytes to the data store; {(isLeft ? "more follow" : "no older one is left")}");
        }

        if (isLeft)
        {
            shard.Compactor.OnBacklog?.Invoke();
        }
    }

    /// <summary>Measures the shards that have changed, or that refuse producers. Otherwise a timer does.</summary>
    internal async Task MeasureAsync()
    {
        foreach (var shard in _cluster.Shards)
        {
            var known = _backlogs.GetValueOrDefault(shard.Index);
            var isFull = known?.Bytes > ShareBytes;
            if (isFull)
            {
                // No producer makes this broker read the log now, or asks for a pass.
                shard.Compactor.OnBacklog?.Invoke();
                await shard.Replica.CatchUpAsync(_options.StoreTimeout).WaitAsync(_stopping.Token);
            }

            var current = shard.Replica.Current;
            if (isFull || known?.EntryNumber != current.EntryNumber)
            {
                var inEntries = current.State.Partitions.Sum(static item =>
                    item.Value.Chunks.Sum(static chunk => chunk.Source.IsInlineEntry ? chunk.Length : 0L));
                var inObjects = known is null ? 0 : await NewObjectBytesAsync(shard);
                _backlogs[shard.Index] = new Backlog(current.EntryNumber, inEntries + inObjects);
            }
        }
    }

    /// <summary>Older objects do not count: a cluster that has just gained its data store may have terabytes.</summary>
    private async Task<long> NewObjectBytesAsync(ClusterShard shard)
    {
        var (bytes, prefix) = (0L, DataObjectName.Prefix(ClusterShard.LogName(shard.Index)));
        await foreach (var found in _stores.First.Blobs.ListAsync(prefix, _stopping.Token))
        {
            bytes += found.LastModified >= _startedAt ? found.Length : 0;
        }

        return bytes;
    }

    private async Task RunAsync()
    {
        var (clock, took) = (_options.TimeProvider, TimeSpan.Zero);
        var interval = LongestLookInterval < _options.PassInterval ? LongestLookInterval : _options.PassInterval;
        while (true)
        {
            // Look less often while a large state or a long listing takes time.
            await Task.Delay(interval + (took * 20), clock, _stopping.Token).Settled();
            if (_stopping.IsCancellationRequested)
            {
                return;
            }

            // A failure is one of the first store, which the replicas report.
            var begun = clock.GetTimestamp();
            await MeasureAsync().Settled();
            took = TimeSpan.FromTicks(Math.Min(clock.GetElapsedTime(begun).Ticks, interval.Ticks));
        }
    }

    private sealed record Backlog(long EntryNumber, long Bytes);
}
