using System.Collections.Concurrent;
using System.Globalization;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Keeps the first of two stores small. Moves its objects to the data store, except the archive, and has producers
/// refused while too many records wait there (<c>--data-store-backlog</c>). Each shard has an equal share of it.
/// </summary>
public sealed class DataStoreKeeper
{
    /// <summary>Begins the name of an empty mark. A time at which the cluster had its data store follows.</summary>
    private const string SinceMark = "backlog/since-";

    private static readonly TimeSpan LongestLookInterval = TimeSpan.FromSeconds(2);

    private readonly ShardSet _shards;
    private readonly IBlobStore _first;
    private readonly IBlobStore _marks;
    private readonly DataStoreConnection _data;
    private readonly PassTurn _turn;
    private readonly (long BacklogBytes, long MemoryBytes) _limits;
    private readonly CommonOptions _options;
    private readonly ConcurrentDictionary<int, Backlog> _backlogs = new();
    private readonly TroubleNotice _refusals;
    private readonly DateTimeOffset _startedAt;
    private long? _sinceMs;

    internal DataStoreKeeper(
        ShardSet shards,
        IStore store,
        DataStoreConnection data,
        PassTurn turn,
        (long BacklogBytes, long MemoryBytes) limits,
        CommonOptions options)
    {
        (_shards, _data, _turn, _limits, _options) = (shards, data, turn, limits, options);
        (_first, _marks) = (store.FirstBlobs, store.Marks ?? store.FirstBlobs);
        _refusals = new TroubleNotice(options.OnNotice ?? delegate { }, options.TimeProvider) { Counted = "rejections" };
        _startedAt = options.TimeProvider.GetUtcNow();
        Job = new Job("data store", _ => RunAsync()) { FirstPause = Pause.Of(LookInterval) };
    }

    /// <summary>The data store.</summary>
    public DataStoreConnection Connection => _data;

    /// <summary>The requests to the data store.</summary>
    public StoreMeasures Measures => _data.Measures;

    /// <summary>The bytes of records that wait for the data store, in the shards that this broker uses.</summary>
    public long BacklogBytes => _backlogs.Values.Sum(static backlog => backlog.Bytes);

    /// <summary>Measures the backlogs.</summary>
    internal Job Job { get; }

    private long ShareBytes => _limits.BacklogBytes / _shards.Count;

    private TimeSpan LookInterval => LongestLookInterval < _turn.Interval ? LongestLookInterval : _turn.Interval;

    /// <summary>Returns the refusal of new records for a shard, and reports it; null if the shard takes them.</summary>
    public StateFullException? Judge(ClusterShard shard)
    {
        if (!_backlogs.TryGetValue(shard.Index, out var backlog) || backlog.Bytes <= ShareBytes)
        {
            return null;
        }

        var reason =
            $"{backlog.Bytes >> 20} MiB of records of log {ClusterShard.LogName(shard.Index)} are waiting for the data "
            + "store, which is unavailable or too slow. Restore access to it, or raise --data-store-backlog";
        _refusals.Tell($"Rejecting produce requests: {reason}");
        return new StateFullException($"{reason}.");
    }

    /// <summary>
    /// Moves a shard's objects out of the first store, for as long as the least pause between two passes. The caller
    /// has the turn, since the objects take the memory of compaction.
    /// </summary>
    internal async Task MoveAsync(ClusterShard shard, CancellationToken cancellationToken)
    {
        var (clock, name) = (_options.TimeProvider, ClusterShard.LogName(shard.Index));
        var (pause, both) = (_turn.LeastPause, new TwoStoreBlobs(_first, _data));
        Invariant.Require(_turn.IsTaken, "objects move only in the turn of a pass");

        // Leave the newest objects: consumers at other brokers read them soon, and the first store is faster.
        var (before, state) = (clock.GetUtcNow() - pause, shard.Replica.Current.State);
        var runs = RunsOf(state);
        var (begun, objects, bytes, isLeft) = (clock.GetTimestamp(), 0, 0L, true);
        while (isLeft && clock.GetElapsedTime(begun) < pause)
        {
            var moved = await both.MoveAsync(
                DataObjectName.Prefix(name), MayMove, _limits.MemoryBytes, cancellationToken);
            (objects, bytes, isLeft) = (objects + moved.Objects, bytes + moved.Bytes, moved.Objects > 0);
        }

        if (objects > 0)
        {
            _options.OnCompacted?.Invoke(
                $"moved {objects} objects of {name} ({bytes} bytes) to the data store; "
                + $"{(isLeft ? "more remain" : "no older objects remain")}");
        }

        if (isLeft)
        {
            shard.Compactor.OnBacklog?.Invoke();
        }

        // Version 0.4.0, a restore or a standby's follower may have put runs into the data store.
        if (runs.Count > 0)
        {
            await both.CopyBackAsync(DataObjectName.Prefix(name), runs, cancellationToken);
        }

        // An object that the state does not know may be a new run, whose date came from a lagging server.
        bool MayMove(BlobInfo found) => !runs.ContainsKey(found.Name) && found.LastModified < before.AddMinutes(
            state.Objects.ContainsKey(found.Name) || state.Garbage.ContainsKey(found.Name) ? 0 : -1);
    }

    /// <summary>Measures the shards that have changed, or that refuse producers. Otherwise the job does.</summary>
    internal async Task MeasureAsync()
    {
        foreach (var shard in _shards.All)
        {
            var known = _backlogs.GetValueOrDefault(shard.Index);
            var isFull = known?.Bytes > ShareBytes;
            if (isFull)
            {
                // No producer makes this broker read the log now, or asks for a pass.
                shard.Compactor.OnBacklog?.Invoke();
                await shard.Replica.CatchUpAsync(_options.StoreTimeout).WaitAsync(_turn.Stopping);
            }

            var current = shard.Replica.Current;
            if (isFull || known?.EntryNumber != current.EntryNumber)
            {
                var inEntries = current.State.Partitions.Sum(static item =>
                    item.Value.Chunks.Sum(static chunk => chunk.Source.IsInlineEntry ? chunk.Length : 0L));

                // Spare a start the listing of unused shards. Later, objects that the state does not name count too.
                var inObjects = known is null && current.State.Objects.Count == 0
                    ? 0
                    : await NewObjectBytesAsync(shard);
                _backlogs[shard.Index] = new Backlog(current.EntryNumber, inEntries + inObjects);
            }
        }
    }

    /// <summary>The archive's objects with their lengths. Producers and groups need them during an outage.</summary>
    private static Dictionary<string, int> RunsOf(ShardState state) =>
        state.Archive.ToDictionary(static run => run.Index.ObjectName, RunCodec.LengthOf);

    /// <summary>Older objects do not count: a cluster that has just gained its data store may have terabytes.</summary>
    private async Task<long> NewObjectBytesAsync(ClusterShard shard)
    {
        var (bytes, prefix) = (0L, DataObjectName.Prefix(ClusterShard.LogName(shard.Index)));
        var runs = RunsOf(shard.Replica.Current.State);
        await foreach (var found in _first.ListAsync(prefix, _turn.Stopping))
        {
            _sinceMs ??= await FindSinceAsync();
            bytes += DataObjectName.TimeOf(found.Name) >= _sinceMs && !runs.ContainsKey(found.Name) ? found.Length : 0;
        }

        return bytes;
    }

    /// <summary>Finds the earliest known start of a broker with the data store, and keeps it for later ones.</summary>
    /// <returns>The time in milliseconds since 1970.</returns>
    private async Task<long> FindSinceAsync()
    {
        var started = _startedAt.ToUnixTimeMilliseconds();
        await foreach (var mark in _marks.ListAsync(SinceMark, _turn.Stopping))
        {
            if (long.TryParse(mark.Name.AsSpan(SinceMark.Length), CultureInfo.InvariantCulture, out var since)
                && since <= started)
            {
                return since;
            }
        }

        await _marks.PutAsync($"{SinceMark}{started}", default, _turn.Stopping);
        return started;
    }

    private async Task<Pause> RunAsync()
    {
        // A failure is one of the first store, which the replicas report.
        var begun = _options.TimeProvider.GetTimestamp();
        await MeasureAsync().Settled();

        // Look less often while a large state or a long listing takes time.
        var took = _options.TimeProvider.GetElapsedTime(begun);
        return Pause.Of(LookInterval + ((took < LookInterval ? took : LookInterval) * 20));
    }

    private sealed record Backlog(long EntryNumber, long Bytes);
}
