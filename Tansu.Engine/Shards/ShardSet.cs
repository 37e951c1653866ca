using System.Collections;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;
using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>
/// The shards that this broker has opened. Opens more when the catalog names more, and hides the catalog's newer states
/// until then. So every partition that a request finds has an open shard. Safe to use from any thread.
/// </summary>
/// <param name="settings">The number of shards that the cluster was created with.</param>
/// <param name="options">The clock, and the receivers of notices.</param>
/// <param name="openAsync">Opens the shard of a number, in a cluster with the given number of shards.</param>
internal sealed class ShardSet(
    CatalogSettings settings, CommonOptions options, Func<int, int, CancellationToken, Task<ClusterShard>> openAsync)
    : ICommitObserver<CatalogEvent>, IReadOnlyList<ShardReplica>, IDisposable
{
    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _stopping = new();
    private readonly TaskCompletionSource _completion = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile ClusterShard[] _shards = [];
    private volatile CatalogState? _served;
    private CatalogReplica? _catalog;
    private Action<ClusterShard>? _onOpened;
    private Task? _opening;
    private int? _leaderEpoch;

    /// <summary>The open shards, by number. The array never changes.</summary>
    public ClusterShard[] All => _shards;

    /// <summary>The newest state of the catalog whose shards are all open; null during the start.</summary>
    public CatalogState? Catalog => _catalog?.Current.State is { } newest && Has(newest) ? newest : _served;

    /// <summary>Completes when a shard has stopped. Faults when one has failed for good, or cannot be opened.</summary>
    public Task Completion => _completion.Task;

    /// <summary>Whether this broker has a data store. Without one it must end when the catalog names one.</summary>
    public required bool HasDataStore { get; init; }

    /// <summary>The shard in memory with the own groups of a broker on a standby; otherwise null.</summary>
    public ClusterShard? Local { get; set; }

    public CatalogSettings Settings => settings;

    public int Count => _shards.Length;

    public ShardReplica this[int index] => _shards[index].Replica;

    /// <summary>The shard of a partition.</summary>
    public ClusterShard Of(Topic topic, int partition) => _shards[Domain.Catalog.shardOf(settings, topic, partition)];

    /// <summary>The shard of a group or a transactional id: one of those that the cluster was created with.</summary>
    public ClusterShard Of(string key)
    {
        var stored = _shards[Placement.shardOfKey(settings.ShardCount, key)];
        return Local is { } local && (Has(local) || !Has(stored)) ? local : stored;

        bool Has(ClusterShard shard) => shard.Replica.Current.State is var state
            && (state.Groups.ContainsKey(key) || state.Transactions.ContainsKey(key));
    }

    /// <summary>Finds a group, which may be archived; null if it does not exist.</summary>
    public async ValueTask<Group?> FindGroupAsync(string groupId)
    {
        var (shard, stored) = (Of(groupId), _shards[Placement.shardOfKey(settings.ShardCount, groupId)]);
        var group = await shard.Archive.FindGroupAsync(groupId);
        if (ReferenceEquals(shard, stored)
            || stored.Groups.Find(groupId) is not null
            || await stored.Archive.FindGroupAsync(groupId) is not { } archived)
        {
            return group;
        }

        return group is null ? archived : ArchiveLookup.continued(archived, group);
    }

    /// <summary>The shards of a topic's partitions, each once.</summary>
    public IEnumerable<ClusterShard> Of(Topic topic) =>
        Enumerable.Range(0, topic.PartitionCount).Select(index => Of(topic, index)).DistinctBy(static one => one.Index);

    /// <summary>A partition in the newest committed state of its shard.</summary>
    public Partition PartitionOf(Topic topic, int index) => Of(topic, index).Partition(new(topic.Id, index));

    /// <summary>Opens the first shards while the catalog is opened, and then the added ones.</summary>
    public async Task StartAsync(Task<CatalogReplica> opening, CancellationToken cancellationToken)
    {
        await OpenAllAsync(settings.ShardCount, cancellationToken);
        var catalog = await opening;
        var state = catalog.Current.State;
        if (FindMissingStore(state) is { } refusal)
        {
            throw refusal;
        }

        await OpenAllAsync(Domain.Catalog.shardCount(settings, state), cancellationToken);
        lock (_gate)
        {
            (_served, _catalog) = (state, catalog);
        }

        _ = Notice();
    }

    /// <summary>
    /// Returns the leader epoch for the readers. Cached batches carry it, so a later rollback's epoch fails
    /// <see cref="Completion"/>, and the broker reloads.
    /// </summary>
    public int PinLeaderEpoch()
    {
        lock (_gate)
        {
            return _leaderEpoch ??= RememberedIds.leaderEpoch(_catalog!.Current.State.EpochStarts);
        }
    }

    /// <summary>Calls back for each open shard, and for each later one before any request can reach it.</summary>
    public void ForEach(Action<ClusterShard> onOpened)
    {
        lock (_gate)
        {
            _onOpened += onOpened;
            Array.ForEach(_shards, onOpened);
        }
    }

    /// <summary>Completes once <see cref="Catalog"/> has every entry that the catalog's replica has read.</summary>
    /// <exception cref="TimeoutException">Added shards could not be opened in time.</exception>
    public Task KeepUpAsync(TimeSpan timeout) => Notice()?.WaitAsync(timeout, options.TimeProvider) ?? Task.CompletedTask;

    /// <summary>Opens no more shards.</summary>
    public async Task StopAsync()
    {
        if (!_stopping.IsCancellationRequested)
        {
            await _stopping.CancelAsync();
        }

        await (Notice() ?? Task.CompletedTask).Settled();
    }

    public void Dispose() => _stopping.Dispose();

    public void OnAppending(long entryNumber, IReadOnlyList<CatalogEvent> events, IReadOnlyList<WrittenPayload> written)
    {
    }

    public void OnCommitted(long entryNumber, IReadOnlyList<CatalogEvent> events, bool isPrepared)
    {
    }

    public void OnPublished(IReadOnlyList<CatalogEvent> events, bool isOwn) => Notice();

    public void OnSkipped() => Notice();

    public IEnumerator<ShardReplica> GetEnumerator() => _shards.Select(static shard => shard.Replica).GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    private StoreRefusedException? FindMissingStore(CatalogState? state) =>
        !HasDataStore && state is { DataStore.IsSome: true }
            ? DataStoreConnection.NotGiven(state.DataStore.Value.DataStorePlace)
            : null;

    private bool Has(CatalogState state) => Domain.Catalog.shardCount(settings, state) <= _shards.Length;

    /// <summary>Takes over the catalog's newest state. Returns the opening of its new shards; null if none.</summary>
    private Task? Notice()
    {
        lock (_gate)
        {
            var newest = _catalog?.Current.State;
            if (FindMissingStore(newest) is { } refusal)
            {
                _completion.TrySetException(refusal);
            }

            if (newest is { EpochStarts: [.., { IsRollback: true } start] } && start.StartedEpoch > _leaderEpoch)
            {
                _completion.TrySetException(new StoreRolledBackException(
                    $"another broker has detected a rollback, and has begun leader epoch {start.StartedEpoch}"));
                return null;
            }

            if (newest is not null && !Has(newest))
            {
                return _opening ??= OpenAddedAsync();
            }

            _served = Catalog;
            return null;
        }
    }

    private async Task OpenAllAsync(int count, CancellationToken cancellationToken) => Add(await Task.WhenAll(
        Enumerable.Range(Count, count - Count).Select(index => openAsync(index, count, cancellationToken))));

    /// <summary>Opens one shard after the other, so that a failure leaves none open that nobody would close.</summary>
    private async Task OpenAddedAsync()
    {
        // The caller holds the lock, and may be the catalog's loop.
        await Task.Yield();
        while (FindMissing() is { } count)
        {
            try
            {
                if (_stopping.IsCancellationRequested)
                {
                    throw new OperationCanceledException();
                }

                Add([await openAsync(Count, count, _stopping.Token)]);
            }
            catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
            {
                throw new TimeoutException("The broker is stopping.");
            }
            catch (StoreUnavailableException failure)
            {
                options.OnTrouble?.Invoke(
                    $"cannot open log {ClusterShard.LogName(Count)}: {failure.Message}; retrying");
                await Task.Delay(PauseAfterFailure, options.TimeProvider, _stopping.Token).Settled();
            }
            catch (Exception failure)
            {
                _completion.TrySetException(failure);
                throw;
            }
        }
    }

    /// <summary>Returns the catalog's number of shards if some are not open. Otherwise ends the opening.</summary>
    private int? FindMissing()
    {
        lock (_gate)
        {
            var newest = _catalog!.Current.State;
            if (!Has(newest))
            {
                return Domain.Catalog.shardCount(settings, newest);
            }

            (_served, _opening) = (newest, null);
            return null;
        }
    }

    private void Add(ClusterShard[] opened)
    {
        lock (_gate)
        {
            foreach (var shard in opened)
            {
                _onOpened?.Invoke(shard);
                _ = WatchAsync(shard);
            }

            _shards = [.. _shards, .. opened];
            Invariant.Require(opened is [] || opened[^1].Index == Count - 1, "shards are opened in order, each once");
        }
    }

    private async Task WatchAsync(ClusterShard shard) =>
        _completion.TrySetFromTask(await Task.WhenAny(shard.Replica.Completion));
}
