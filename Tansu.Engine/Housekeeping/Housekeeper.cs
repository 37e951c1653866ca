using System.Runtime.ExceptionServices;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Groups;
using Tansu.Engine.Lake;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Does the work that no request asks for: finishes upgrades and topic deletions after a crash, forgets expired
/// producers, applies retention, and compacts. Writes only if there is something to do, so an idle cluster is silent.
/// </summary>
internal sealed class Housekeeping : IAsyncDisposable
{
    /// <summary>
    /// The first pass waits this long, so that a start stays cheap, unless producers write much meanwhile.
    /// </summary>
    private static readonly TimeSpan StartDelay = TimeSpan.FromMinutes(1);

    /// <summary>
    /// The least time between the starts of two passes, unless the interval is shorter. Each pass has a cost that does
    /// not depend on its work.
    /// </summary>
    private static readonly TimeSpan LeastPauseUnderLoad = TimeSpan.FromSeconds(15);

    /// <summary>Passes are busy if the jobs of all shards together take half of the time between two passes.</summary>
    public static readonly TimeSpan BusyAfter = LeastPauseUnderLoad / 2;

    private readonly Cluster _cluster;
    private readonly ClusterOptions _options;
    private readonly CancellationTokenSource _stopping = new();
    private readonly SemaphoreSlim _turn = new(1);
    private readonly WakeSignal _wakeSignal;
    private readonly Task _loop;
    private readonly Task _urgentLoop;

    public Housekeeping(Cluster cluster, ClusterOptions options)
    {
        _cluster = cluster;
        _options = options;
        _wakeSignal = new WakeSignal(options.TimeProvider);
        _stopping.Token.Register(_wakeSignal.Wake);
        var urgent = new UrgentCompaction(cluster, options, _stopping.Token);
        cluster.ForEachShard(shard =>
        {
            shard.Compactor.BetweenPartitions = urgent.ShortenAsync;
            shard.Compactor.OnBacklog = _wakeSignal.Wake;
            shard.Compactor.Helpers = () =>
                cluster.Peers is { } linked ? MergeLinks.HelpersOf(linked, shard.Index, options.StoreTimeout) : [];
        });
        if (cluster.Peers is { } peers)
        {
            MergeLinks.Serve(peers, index => cluster.Shards.ElementAtOrDefault(index)?.Compactor, _stopping.Token);
        }

        Erasures = new Erasures(cluster, options, _turn, _stopping.Token);
        _loop = RunAsync();
        _urgentLoop = urgent.RunAsync(_turn);
    }

    public Erasures Erasures { get; }

    public async Task StopAsync()
    {
        _stopping.Cancel();
        await _loop;
        await _urgentLoop;
        await Erasures.WaitAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stopping.Dispose();
        _turn.Dispose();
    }

    /// <summary>
    /// The least time between the starts of two passes. The compaction of all shards may rest as long within one pass,
    /// in total.
    /// </summary>
    public static TimeSpan LeastPause(ClusterOptions options) =>
        LeastPauseUnderLoad < options.PassInterval ? LeastPauseUnderLoad : options.PassInterval;

    private async Task RunAsync()
    {
        var interval = _options.PassInterval;
        var leastPause = LeastPause(_options);
        var pauseAfterFailure = TimeSpan.Zero;
        await PauseAsync(leastPause);
        await _wakeSignal.WaitAsync((StartDelay < interval ? StartDelay : interval) - leastPause);
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                _wakeSignal.Reset();
                var begun = _options.TimeProvider.GetTimestamp();
                await DoAsync();
                pauseAfterFailure = TimeSpan.Zero;
                await PauseAsync(leastPause - _options.TimeProvider.GetElapsedTime(begun));
                await _wakeSignal.WaitAsync(interval - leastPause);
            }
            catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception) when (_cluster.Completion.IsCompleted)
            {
                // A log has failed for good, which ends the broker.
                return;
            }
#pragma warning disable CA1031 // Try again after any failure, or storage would grow for ever.
            catch (Exception failure)
#pragma warning restore CA1031
            {
                _options.OnNotice?.Invoke($"housekeeping goes on later: {Failures.Describe(failure)}");

                // Report a lasting failure less and less often, in the end once for each interval.
                pauseAfterFailure = TimeSpan.FromTicks(Math.Clamp(pauseAfterFailure.Ticks * 2, _options.StoreTimeout.Ticks, Math.Max(interval.Ticks, _options.StoreTimeout.Ticks)));

                // Producers may be waiting for a data store to come back, so do not pause for long then.
                await PauseAsync(_cluster.DataStore is null ? pauseAfterFailure : leastPause);
            }
        }
    }

    private async Task PauseAsync(TimeSpan time)
    {
        if (time > TimeSpan.Zero)
        {
            await Task.Delay(time, _options.TimeProvider, _stopping.Token).Settled();
        }
    }

    /// <summary>Runs one pass, after the one under way has ended.</summary>
    public async Task DoAsync()
    {
        await _turn.WaitAsync(_stopping.Token);
        try
        {
            await DoAllAsync();
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task DoAllAsync()
    {
        var first = await TryAsync(() => _cluster.FinishUpgradeAsync(_options.StoreTimeout));
        var unfinished = await TryAsync(async () =>
        {
            await _cluster.History.AbandonOverdueAsync();
            await _cluster.FinishRemovalsAsync(_options.StoreTimeout);
        });
        first ??= unfinished;
        var unnoted = await TryAsync(() => TableHealth.NoteBacklogsAsync(_cluster, _options));
        first ??= unnoted;
        foreach (var shard in _cluster.Shards)
        {
            shard.GroupRecords.ForgetIfUnread();
            var failure = await TryAsync(() => DoAsync(shard));
            first ??= failure;
        }

        var unsaved = await TryAsync(() => _cluster.KeepHistoryAsync(_stopping.Token));
        first ??= unsaved;
        await _cluster.MarkLogsAsync().WaitAsync(_stopping.Token);
        first?.Throw();
    }

    /// <summary>
    /// Runs one part, so that its failure does not keep the others waiting. Returns the failure, or null.
    /// </summary>
    private async Task<ExceptionDispatchInfo?> TryAsync(Func<Task> part)
    {
        try
        {
            await part();
            return null;
        }
        catch (Exception failure) when (!_stopping.IsCancellationRequested && !_cluster.Completion.IsCompleted)
        {
            return ExceptionDispatchInfo.Capture(failure);
        }
    }

    /// <summary>Does the work of a shard if this node leads it. Other shards cost this broker no request.</summary>
    private async Task DoAsync(ClusterShard shard)
    {
        if (_cluster.Nodes.HousekeeperOf(shard.Index).Id != _cluster.Self.Id)
        {
            // Without this, each later commit would wake this broker for nothing.
            shard.Compactor.ForgetBacklog();
            return;
        }

        var failure = await TryAsync(() => shard.Replica.SubmitAsync(ShardCommand.ForgetExpired, Payload.None, _options.StoreTimeout));
        failure ??= await TryAsync(() => UnreadOffsets.ExpireAsync(shard, _cluster.Catalog, _options));
        failure ??= await TryAsync(() => _cluster.SpreadEpochAsync([shard], _options.StoreTimeout));
        await CompactAsync(shard);
        await (_cluster.DataStore?.MoveAsync(shard, _stopping.Token) ?? Task.CompletedTask);
        failure?.Throw();
    }

    /// <summary>
    /// Runs one pass over a shard. Brokers behind one address agree by a claim in the log.
    /// </summary>
    private async Task CompactAsync(ClusterShard shard)
    {
        var begun = _options.TimeProvider.GetTimestamp();
        var done = await shard.Compactor.PassAsync(_stopping.Token);
        if (done.Passes + done.PartitionsCut + done.ObjectsWritten + done.ObjectsDeleted > 0)
        {
            var elapsed = _options.TimeProvider.GetElapsedTime(begun);
            _options.OnCompacted?.Invoke(
                $"compacted {ClusterShard.LogName(shard.Index)} in {elapsed.TotalMilliseconds:F0} ms: {done.ChunksReplaced} chunks became {done.ChunksMade}, "
                + $"{done.ReadBytes} bytes read with {done.Reads} requests, {done.WrittenBytes} written to {done.ObjectsWritten} objects, "
                + $"{done.PartitionsCut} partitions cut by retention, {done.PartitionsCleaned} compacted by key ({done.RecordsRemoved} records removed), "
                + $"{done.ObjectsDeleted} objects deleted");
        }
    }
}
