using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;

namespace Tansu.Engine.Standby;

/// <summary>
/// Detects that the standby which a broker reads was emptied, refilled or restored. The broker's replicas would wait
/// for their next entry forever, and serve stale records and ACLs.
/// </summary>
public sealed class ReaderWatch
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RefillPause = TimeSpan.FromSeconds(1);

    private readonly FollowedCluster _cluster;
    private readonly StorePlace _place;
    private readonly TaskCompletionSource<StoreMove> _moved = new(TaskCreationOptions.RunContinuationsAsynchronously);

    internal ReaderWatch(FollowedCluster cluster, StorePlace place)
    {
        _cluster = cluster;
        _place = place;
    }

    /// <summary>Completes when the store no longer has the history that the broker has read.</summary>
    internal Task<StoreMove> Moved => _moved.Task;

    /// <summary>Waits until a store can be served. A broker would create a new cluster in an empty one.</summary>
    public static async Task AwaitRefillAsync(StorePlace place, CancellationToken token)
    {
        while (true)
        {
            var looking = place.LookAsync(readsAll: false, token);
            await looking.Settled();
            if (looking.IsCompletedSuccessfully
                && await looking is { Facts.CatalogRole: not StoreRole.Following } or { NotedCut.IsEmpty: false })
            {
                return;
            }

            await Task.Delay(RefillPause, place.Clock, token);
        }
    }

    internal void Start(JobRunner runner)
    {
        runner.Watch(Moved);
        runner.Start(Stage.Housekeeping, new Job("standby watch", WatchAsync)
        {
            FirstPause = Pause.Of(Period),
            OnFailure = static (_, _) => Pause.Of(Period),
            IsQuiet = static _ => true,
        });
    }

    /// <summary>Whether the store is the same, and still has the last entry that the broker read in each log.</summary>
    internal async Task<bool> IsIntactAsync(CancellationToken token)
    {
        try
        {
            // The broker's own connection caches the cluster object and entries.
            await using var store = await _place.OpenToReadAsync(token);
            return await HasSeenEntriesAsync(store, token);
        }
        catch (StoreRefusedException refusal) when (refusal.IsAbsent)
        {
            return false;
        }
    }

    private async Task<bool> HasSeenEntriesAsync(IStore store, CancellationToken token)
    {
        if ((await ClusterIdentity.FindAsync(store, token))?.StoreId != _cluster.Identity.StoreId)
        {
            return false;
        }

        var seen = await TrackedStore.OpenAsync(store, _place.Url, _cluster.Identity, token);
        _cluster.ShareStates(seen);
        await seen.OpenLogsAsync(token);
        _cluster.ShareStates(seen);
        return !(await Task.WhenAll(seen.All.Select(log => log.HasEndAsync(token)))).Contains(false);
    }

    private async Task<Pause> WatchAsync(CancellationToken stopping)
    {
        if (!await IsIntactAsync(stopping))
        {
            _moved.TrySetResult(new StoreMove(StoreRole.Following, "") { Replaced = _place });
        }

        return Pause.Of(Period);
    }
}
