using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>The history of a cluster, as an operator sees it.</summary>
/// <param name="Length">The time for which the cluster keeps its past.</param>
/// <param name="Wanted">The time that was set, or the default. <c>--erase-within</c> may allow less.</param>
/// <param name="IsDefault">Whether no time was set.</param>
/// <param name="OldestMs">The oldest moment that can be restored, in milliseconds since 1970.</param>
/// <param name="Bytes">An estimate of the bytes that the store keeps only for the past.</param>
/// <param name="Holds">The forks, and the restores that are running.</param>
public sealed record HistoryStatus(
    TimeSpan Length, TimeSpan Wanted, bool IsDefault, long OldestMs, long Bytes, IReadOnlyList<Hold> Holds);

/// <summary>An offset that a group had committed.</summary>
/// <param name="Topic">The name that the topic had.</param>
/// <param name="Partition">The partition's number.</param>
/// <param name="Offset">The committed offset.</param>
/// <param name="IsSameTopic">Whether the name still belongs to the same topic id.</param>
public sealed record PastOffset(string Topic, int Partition, long Offset, bool IsSameTopic);

/// <summary>
/// The past of a cluster, as a broker offers it. Safe to use from any thread. Each member may throw
/// <see cref="RestoreException"/>, <see cref="TimeoutException"/>, and the exceptions of a store.
/// </summary>
public sealed class ClusterHistory
{
    private readonly Cluster _cluster;
    private readonly IStore _store;
    private readonly ClusterOptions _options;
    private readonly PastCluster _past;
    private readonly long _createdAtMs;
    private int _readers;

    internal ClusterHistory(Cluster cluster, ClusterObject identity, IStore store, ClusterOptions options)
    {
        (_cluster, _store, _options, _createdAtMs) = (cluster, store, options, identity.CreatedAtMs);
        Holds = new HoldKeeper(cluster, new HoldStore(ObjectsOf(store)), options);
        _past = new PastCluster(
            identity, (name, token) => store.OpenLogAsync(name, token).AsTask(), ObjectsOf(store), StorePatience.None);
    }

    /// <summary>The holds of forks and running restores.</summary>
    public HoldKeeper Holds { get; }

    /// <summary>The time for which the cluster keeps its past, by the known catalog.</summary>
    public TimeSpan Length => LengthOf(_cluster.Catalog, _store, _options);

    /// <summary>The length of the history unless one is set.</summary>
    public TimeSpan DefaultLength => _options.UsualHistory;

    /// <summary>The longest history that <c>--erase-within</c> allows.</summary>
    public TimeSpan MostLength => _options.MostHistory;

    /// <summary>The time for which a cluster keeps its past.</summary>
    internal static TimeSpan LengthOf(CatalogState catalog, IStore store, ClusterOptions options) =>
        TimeSpan.FromTicks(Math.Min(WantedOf(catalog, store, options).Ticks, options.MostHistory.Ticks));

    /// <summary>The place of checkpoints and holds. Brokers need them while a data store is away.</summary>
    internal static IBlobStore ObjectsOf(IStore store) => ((store as TwoStores)?.First ?? store).Blobs;

    /// <summary>Describes the history. This costs some dozen requests for each shard.</summary>
    public async Task<HistoryStatus> DescribeAsync(CancellationToken cancellationToken)
    {
        var oldestMs = await FindOldestMsAsync(cancellationToken);
        var bytes = 0L;
        foreach (var shard in _cluster.Shards)
        {
            var log = await _past.ShardAsync(shard.Index, cancellationToken);
            bytes += await HistoryCost.EstimateAsync(log, shard.Replica.Current, _store.Blobs, cancellationToken);
        }

        var catalog = _cluster.Catalog;
        return new HistoryStatus(
            LengthOf(catalog, _store, _options),
            WantedOf(catalog, _store, _options),
            catalog.History.KeptMs.IsNone,
            oldestMs,
            bytes,
            await Holds.ListAsync(cancellationToken));
    }

    /// <summary>The deleted topics that the history still reaches, the newest first.</summary>
    public async Task<DeletedTopic[]> DeletedTopicsAsync(CancellationToken cancellationToken)
    {
        var oldestMs = await FindOldestMsAsync(cancellationToken);
        return [.. _cluster.Catalog.History.DeletedTopics.Where(one => one.DeletedAtMs > oldestMs).Reverse()];
    }

    /// <summary>The offsets that a group had committed at a moment, by topic and partition.</summary>
    public Task<PastOffset[]> OffsetsAsync(string groupId, long momentMs, CancellationToken cancellationToken) =>
        ReadAsync(momentMs, async () =>
        {
            var shard = _cluster.ShardOf(groupId);
            var catalog = await _past.ReadCatalogAsync(momentMs, _cluster.CatalogLog, [], cancellationToken);
            var topics = catalog.State.TopicsById;
            var log = await _past.ShardAsync(shard.Index, cancellationToken);
            var state = (await log.ReadAsync(momentMs, shard.Replica.Current, 0, cancellationToken)).State;
            return (state.Groups.GetValueOrDefault(groupId) ?? GroupModule.initial).Offsets
                .Where(item => topics.ContainsKey(item.Key.TopicId))
                .Select(item => new PastOffset(
                    topics[item.Key.TopicId].Name,
                    item.Key.Partition,
                    item.Value.Offset,
                    _cluster.Catalog.TopicsById.ContainsKey(item.Key.TopicId)))
                .OrderBy(static one => one.Topic, StringComparer.Ordinal)
                .ThenBy(static one => one.Partition)
                .ToArray();
        });

    /// <summary>Makes a new topic from a deleted one, or from a topic as it was at a moment.</summary>
    /// <param name="source">The name that the topic had.</param>
    /// <param name="name">The name of the new topic.</param>
    /// <param name="momentMs">The moment, in milliseconds since 1970; null for the name's last deletion.</param>
    /// <param name="submit">
    /// Makes the write that creates the topic; null to change nothing, and only get the plan.
    /// </param>
    /// <param name="onStep">Receives the present step, as words for the operator.</param>
    /// <param name="cancellationToken">Abandons the restore, which then leaves nothing behind.</param>
    public async Task<TopicRestorePlan> RestoreTopicAsync(
        string source,
        string name,
        long? momentMs,
        Func<CatalogCommand, TimeSpan, Task<CatalogReply>>? submit,
        Action<string> onStep,
        CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(onStep);
        await _cluster.CatchUpCatalogAsync(_options.StoreTimeout);
        if (FormatLevel.require(HistoryRules.Level, "Restoring a topic", _cluster.Catalog.Level)
            is { IsSome: true, Value: Refusal.FormatLevelTooLow low })
        {
            throw new RestoreException(low.reason);
        }

        var deleted = _cluster.Catalog.History.DeletedTopics.FindLast(one => one.DeletedName == source);
        var atMs = momentMs ?? deleted?.DeletedAtMs ?? throw new RestoreException(
            $"no deleted topic has the name {source}. `tansu topic list --deleted` shows those that can come back.");
        return await ReadAsync(atMs, async () =>
        {
            onStep("reading the history");
            var restore = momentMs is null
                ? await TopicRestore.OfDeletedAsync(_cluster, _past, _options, deleted!, name, cancellationToken)
                : await TopicRestore.OfMomentAsync(_cluster, _past, _options, (source, name, atMs), cancellationToken);
            await restore.ValidateAsync();
            if (submit is not null)
            {
                await restore.RunAsync(_store.Blobs, submit, onStep, cancellationToken);
            }

            return restore.Plan;
        });
    }

    /// <summary>Gives up restores whose brokers are gone.</summary>
    internal Task AbandonOverdueAsync() => AbandonAsync(HistoryRules.overdue(
        _options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds(),
        (long)_options.MostHistory.TotalMilliseconds,
        _cluster.Catalog.History));

    /// <summary>Gives up restores. The shards keep their partitions until the removals are finished.</summary>
    internal Task AbandonAsync(IEnumerable<TopicId> ids) => Task.WhenAll(
        ids.Select(id => _cluster.SubmitAsync(CatalogCommand.NewAbandonRestore(id), _options.StoreTimeout)));

    private static TimeSpan WantedOf(CatalogState catalog, IStore store, ClusterOptions options) =>
        catalog.Level < HistoryRules.Level || store.Limits.Forgets ? TimeSpan.Zero
        : catalog.History.KeptMs.TryGet(out var keptMs) ? TimeSpan.FromMilliseconds(keptMs)
        : options.Disk is { Level: > RoomLevel.Ample } ? TimeSpan.Zero
        : options.UsualHistory;

    /// <summary>
    /// Runs work that holds a past state. Each takes as much memory as a present one, so one runs at a time.
    /// </summary>
    private async Task<T> ReadAsync<T>(long momentMs, Func<Task<T>> work)
    {
        await _cluster.CatchUpAsync(_options.StoreTimeout);
        if (momentMs > _cluster.Shards.Max(static shard => shard.Replica.NowMs) + Cut.MostSkewMs)
        {
            throw new RestoreException($"{HistoryRules.momentText(momentMs)} lies in the future.");
        }

        var budget = _cluster.StateBudget;
        var needed = budget.Size + _cluster.Shards.Select(static shard => shard.Replica.Current.Size).MaxBy(BytesOf);
        if (BytesOf(needed) > budget.CapacityBytes)
        {
            throw new RestoreException(
                "this broker has no memory for a past state beside the present one. Ask a broker with a higher "
                + "--memory-limit, or use `tansu fork`.");
        }

        try
        {
            return Interlocked.Increment(ref _readers) == 1
                ? await PastCluster.AtAsync(momentMs, work)
                : throw new RestoreException("this broker is reading the history for another request. Try again soon.");
        }
        finally
        {
            Interlocked.Decrement(ref _readers);
        }

        static long BytesOf(StateSize size) => size.IndexBytes + size.LastingBytes;
    }

    private async Task<long> FindOldestMsAsync(CancellationToken cancellationToken)
    {
        await _cluster.CatchUpAsync(_options.StoreTimeout);
        var catalog = await _past.CatalogAsync(cancellationToken);
        var oldestMs = Math.Max(
            _createdAtMs, (await catalog.FindOldestAsync(_cluster.CatalogLog, cancellationToken)).TimeMs);
        foreach (var shard in _cluster.Shards)
        {
            var (log, latest) = (await _past.ShardAsync(shard.Index, cancellationToken), shard.Replica.Current);
            var (_, timeMs) = await log.FindOldestAsync(latest, cancellationToken);
            oldestMs = Math.Max(oldestMs, Math.Max(timeMs, latest.State.ObjectsCollectedBeforeMs));
        }

        return oldestMs;
    }
}
