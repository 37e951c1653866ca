using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Schemas;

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
public sealed record PastOffset(string Topic, int Partition, long Offset, bool IsSameTopic)
{
    /// <summary>Whether this is the start offset of a share group.</summary>
    public bool IsShare { get; init; }
}

/// <summary>
/// The past of a cluster, as a broker offers it. Safe to use from any thread. Each member may throw
/// <see cref="RestoreException"/>, <see cref="TimeoutException"/>, and the exceptions of a store.
/// </summary>
public sealed class ClusterHistory
{
    /// <summary>Measuring a deleted topic replays its shards, which can take minutes on object storage.</summary>
    private static readonly TimeSpan MaxMeasuringTime = TimeSpan.FromSeconds(10);

    private readonly CatalogLog _catalog;
    private readonly ShardSet _shards;
    private readonly SchemaRegistry _schemas;
    private readonly IStore _store;
    private readonly HistoryOptions _options;
    private readonly PastCluster _past;
    private readonly long _createdAtMs;
    private int _readers;

    internal ClusterHistory(
        ClusterObject identity,
        IStore store,
        CatalogLog catalog,
        ShardSet shards,
        SchemaRegistry schemas,
        HoldKeeper holds,
        HistoryOptions options)
    {
        (_store, _catalog, _shards, _schemas, Holds, _options) = (store, catalog, shards, schemas, holds, options);
        _createdAtMs = identity.CreatedAtMs;
        _past = new PastCluster(identity, store.OpenLogAsync, store.FirstBlobs);
    }

    /// <summary>The holds of forks and running restores.</summary>
    public HoldKeeper Holds { get; }

    /// <summary>The time for which the cluster keeps its past, by the known catalog.</summary>
    public TimeSpan Length => _options.Limits.LengthOf(_catalog.State);

    /// <summary>The length of the history unless one is set.</summary>
    public TimeSpan DefaultLength => _options.Limits.Usual;

    /// <summary>The longest history that <c>--erase-within</c> allows.</summary>
    public TimeSpan MostLength => _options.Limits.Most;

    /// <summary>Describes the history. This costs some dozen requests for each shard.</summary>
    public async Task<HistoryStatus> DescribeAsync(CancellationToken cancellationToken)
    {
        var oldestMs = await FindOldestMsAsync(cancellationToken);
        var bytes = 0L;
        foreach (var shard in _shards.All)
        {
            var log = await _past.ShardAsync(shard.Index, cancellationToken);
            bytes += await HistoryCost.EstimateAsync(
                log, shard.Replica.Current, _store.Blobs, _options.TimeProvider, cancellationToken);
        }

        var catalog = _catalog.State;
        return new HistoryStatus(
            _options.Limits.LengthOf(catalog),
            _options.Limits.WantedOf(catalog),
            catalog.History.KeptMs.IsNone,
            oldestMs,
            bytes,
            await Holds.ListAsync(cancellationToken));
    }

    /// <summary>The deleted topics that the history still reaches, the newest first.</summary>
    public async Task<DeletedTopic[]> DeletedTopicsAsync(CancellationToken cancellationToken)
    {
        var oldestMs = await FindOldestMsAsync(cancellationToken);
        return [.. _catalog.State.History.DeletedTopics.Where(one => one.DeletedAtMs > oldestMs).Reverse()];
    }

    /// <summary>Adds sizes to deleted topics, in order, as far as time and memory allow.</summary>
    public async Task<Deletion[]> MeasureAsync(DeletedTopic[] topics, CancellationToken cancellationToken)
    {
        try
        {
            return await ReadAsync(0, () => ReadSizesAsync(topics, cancellationToken));
        }
        catch (RestoreException)
        {
            return Array.ConvertAll(topics, static one => new Deletion(one));
        }
    }

    /// <summary>The offsets that a group had committed at a moment, by topic and partition.</summary>
    public Task<PastOffset[]> OffsetsAsync(string groupId, long momentMs, CancellationToken cancellationToken) =>
        ReadAsync(momentMs, async () =>
        {
            var shard = _shards.Of(groupId);
            var catalog = await _past.ReadCatalogAsync(momentMs, _catalog.Replica.Current, [], cancellationToken);
            var topics = catalog.State.TopicsById;
            var log = await _past.ShardAsync(shard.Index, cancellationToken);
            var state = (await log.ReadAsync(momentMs, shard.Replica.Current, 0, cancellationToken)).State;
            var group = await shard.Archive.FindGroupAsync(state, groupId, momentMs) ?? GroupModule.initial;
            return group.Offsets.Select(static item => (item.Key, item.Value.Offset))
                .Concat(ShareState.partitions(group)
                    .Select(static item => (Key: item.Item1, Offset: item.Item2.ShareStartOffset)))
                .Where(item => topics.ContainsKey(item.Key.TopicId))
                .Select(item => new PastOffset(
                    topics[item.Key.TopicId].Name,
                    item.Key.Partition,
                    item.Offset,
                    _catalog.State.TopicsById.ContainsKey(item.Key.TopicId))
                {
                    IsShare = group.Kind.IsShare,
                })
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
    /// <param name="withGroups">Whether groups get their offsets in the new topic.</param>
    public async Task<TopicRestorePlan> RestoreTopicAsync(
        string source,
        string name,
        long? momentMs,
        Func<CatalogCommand, TimeSpan, Task<CatalogReply>>? submit,
        Action<string> onStep,
        CancellationToken cancellationToken,
        bool withGroups = true)
    {
        await _catalog.CatchUpAsync(_options.StoreTimeout);
        var deleted = _catalog.State.History.DeletedTopics.FindLast(one => one.DeletedName == source);
        var atMs = momentMs ?? deleted?.DeletedAtMs ?? throw new RestoreException(
            $"there is no deleted topic named {source}. `tansu topic list --deleted` shows the recoverable topics.");
        return await ReadAsync(atMs, async () =>
        {
            onStep("loading the recovery point");
            var topic = momentMs is null
                ? await PastTopic.ReadDeletedAsync(_past, deleted!, _shards.Count, cancellationToken)
                : await PastTopic.ReadAsync(
                    _past, _catalog.Replica.Current, _shards, (source, atMs), cancellationToken);
            var others = momentMs is null ? await MeasureOthersAsync(deleted!, cancellationToken) : [];
            if (topic.Offsets == 0 && Array.Exists(others, static one => one.Offsets != 0))
            {
                throw new RestoreException(
                    $"the topic {source} was empty at its last deletion, so a client may have re-created it. Choose a "
                    + $"deletion with --id: {Deletion.Describe([new(deleted!, 0, 0), .. others])}.");
            }

            topic = withGroups ? topic : topic.WithoutGroups();
            var plan = await RestoreAsync(topic, name, submit, onStep, cancellationToken);
            return others.Length == 0
                ? plan
                : Warn(plan, $"The name has earlier deletions, which --id selects: {Deletion.Describe(others)}.");
        });
    }

    /// <summary>Like <see cref="RestoreTopicAsync"/>, for the deleted topic with a <see cref="Deletion.Id"/>.</summary>
    public async Task<TopicRestorePlan> UndeleteAsync(
        string source,
        string name,
        string id,
        Func<CatalogCommand, TimeSpan, Task<CatalogReply>>? submit,
        Action<string> onStep,
        CancellationToken cancellationToken)
    {
        await _catalog.CatchUpAsync(_options.StoreTimeout);
        var deleted = FindDeleted(source, id);
        return await ReadAsync(deleted.DeletedAtMs, async () =>
        {
            onStep("loading the recovery point");
            var topic = await PastTopic.ReadDeletedAsync(_past, deleted, _shards.Count, cancellationToken);
            return await RestoreAsync(topic, name, submit, onStep, cancellationToken);
        });
    }

    /// <summary>Gives up restores whose brokers are gone.</summary>
    internal Task AbandonOverdueAsync() => AbandonAsync(HistoryRules.overdue(
        _options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds(),
        (long)_options.Limits.Most.TotalMilliseconds,
        _catalog.State.History));

    /// <summary>Gives up restores. The shards keep their partitions until the removals are finished.</summary>
    internal Task AbandonAsync(IEnumerable<TopicId> ids) => Task.WhenAll(
        ids.Select(id => _catalog.SubmitAsync(CatalogCommand.NewAbandonRestore(id), _options.StoreTimeout)));

    private static TopicRestorePlan Warn(TopicRestorePlan plan, string warning) =>
        plan with { Warnings = [.. plan.Warnings, warning] };

    private DeletedTopic FindDeleted(string name, string id) =>
        _catalog.State.History.DeletedTopics.FindLast(one => one.DeletedName == name && new Deletion(one).Id == id)
        ?? throw new RestoreException(
            $"there is no deleted topic {name} with the id {id}. `tansu topic list --deleted` shows the ids.");

    private async Task<TopicRestorePlan> RestoreAsync(
        PastTopic topic,
        string name,
        Func<CatalogCommand, TimeSpan, Task<CatalogReply>>? submit,
        Action<string> onStep,
        CancellationToken cancellationToken)
    {
        var restore = new TopicRestore(topic, name, await _schemas.ReadAsync(), _catalog, _shards, _past, _options);
        await restore.ValidateAsync();
        var plan = await restore.Archived.AddToAsync(restore.Plan, cancellationToken);
        if (topic.Offsets == 0)
        {
            plan = Warn(plan, "The topic had no records at that time. See `tansu topic list --deleted` for others.");
        }

        if (submit is not null)
        {
            await restore.RunAsync(_store.Blobs, submit, onStep, cancellationToken);
        }

        if (restore.PausesGroups)
        {
            plan = Warn(plan, (restore.Replaced is null
                    ? $"Consumers may still hold positions in the deleted topic {name}. "
                    : $"This replaces the empty topic {name}, which was re-created after the deletion. ")
                + "Running groups with restored offsets pause, usually for 20 s, and continue at those offsets. All "
                + "other consumers, including those that use assign(), keep their position and may repeat or skip "
                + "records. They must be stopped during the restore, and so must producers.");
        }

        if (submit is null || restore.Replaced is not { } replaced)
        {
            return plan;
        }

        return await KeepLateRecordsAsync(replaced, submit, onStep, cancellationToken) is { } kept
            ? Warn(plan, $"Records arrived while the empty topic was being replaced. They are in the topic {kept}.")
            : plan;
    }

    /// <summary>
    /// Undeletes a replaced topic under another name if it got records after its last check. No write spans the catalog
    /// and the shards, so they accept records until they have dropped the topic. Returns the name, or null.
    /// </summary>
    private async Task<string?> KeepLateRecordsAsync(
        Topic replaced,
        Func<CatalogCommand, TimeSpan, Task<CatalogReply>> submit,
        Action<string> onStep,
        CancellationToken cancellationToken)
    {
        var (id, name) = (KafkaUuid.ToText(replaced.Id.Value), HistoryRules.nameOfReplaced(replaced.Name, replaced.Id));
        try
        {
            onStep("checking the replaced topic for late records");
            await _catalog.FinishRemovalsAsync(_options.StoreTimeout);
            var late = await PastTopic.ReadDeletedAsync(
                _past, FindDeleted(replaced.Name, id), _shards.Count, cancellationToken);
            return late.Offsets == 0
                ? null
                : (await RestoreAsync(late, name, submit, onStep, cancellationToken)).Topic.Name;
        }
        catch (Exception failure) when (failure is RestoreException or StoreException or TimeoutException)
        {
            throw new RestoreException(
                $"{replaced.Name} is restored, but the topic that it replaced may have received records, which could "
                + $"not be recovered: {failure.Message.TrimEnd('.')}. Run `tansu topic undelete {replaced.Name} "
                + $"--id {id} --as {name}`.",
                failure);
        }
    }

    /// <summary>Measures the other recoverable deletions of a name.</summary>
    private async Task<Deletion[]> MeasureOthersAsync(DeletedTopic chosen, CancellationToken cancellationToken)
    {
        return _catalog.State.History.DeletedTopics.Exists(IsOther)
            ? await ReadSizesAsync(
                Array.FindAll(await DeletedTopicsAsync(cancellationToken), IsOther), cancellationToken)
            : [];

        bool IsOther(DeletedTopic one) => one.DeletedName == chosen.DeletedName && !one.Equals(chosen);
    }

    private async Task<Deletion[]> ReadSizesAsync(DeletedTopic[] topics, CancellationToken cancellationToken)
    {
        var all = Array.ConvertAll(topics, static one => new Deletion(one));
        using var timeout = new CancellationTokenSource(MaxMeasuringTime, _options.TimeProvider);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, timeout.Token);
        for (var index = 0; index < all.Length && !deadline.IsCancellationRequested; index++)
        {
            try
            {
                var topic = await PastTopic.ReadDeletedAsync(_past, topics[index], _shards.Count, deadline.Token);
                all[index] = new Deletion(topics[index], topic.Offsets, topic.Bytes);
            }
            catch (Exception failure) when (failure is RestoreException or StoreException or OperationCanceledException)
            {
                // The size stays unknown, and an undelete of this topic reports the cause.
            }
        }

        cancellationToken.ThrowIfCancellationRequested();
        return all;
    }

    /// <summary>
    /// Runs work that holds a past state. Each takes as much memory as a present one, so one runs at a time.
    /// </summary>
    private async Task<T> ReadAsync<T>(long momentMs, Func<Task<T>> work)
    {
        await _catalog.CatchUpWithShardsAsync(_options.StoreTimeout);
        if (momentMs > _shards.All.Max(static shard => shard.Replica.NowMs) + Cut.MostSkewMs)
        {
            throw new RestoreException($"{HistoryRules.momentText(momentMs)} is in the future.");
        }

        var budget = _options.StateBudget;
        var neededBytes = budget.Size.TotalBytes + _shards.All.Max(static one => one.Replica.Current.Size.TotalBytes);
        if (neededBytes > budget.CapacityBytes)
        {
            throw new RestoreException(
                "this broker does not have enough memory to load the recovery point. Use a broker with a higher "
                + "--memory-limit, or run `tansu fork`.");
        }

        try
        {
            return Interlocked.Increment(ref _readers) == 1
                ? await PastCluster.AtAsync(momentMs, work)
                : throw new RestoreException(
                    "this broker is loading a recovery point for another request. Try again shortly.");
        }
        finally
        {
            Interlocked.Decrement(ref _readers);
        }
    }

    private async Task<long> FindOldestMsAsync(CancellationToken cancellationToken)
    {
        await _catalog.CatchUpWithShardsAsync(_options.StoreTimeout);
        var catalog = await _past.CatalogAsync(cancellationToken);
        var oldestMs = Math.Max(
            _createdAtMs, (await catalog.FindOldestAsync(_catalog.Replica.Current, cancellationToken)).TimeMs);
        foreach (var shard in _shards.All)
        {
            var (log, latest) = (await _past.ShardAsync(shard.Index, cancellationToken), shard.Replica.Current);
            var (_, timeMs) = await log.FindOldestAsync(latest, cancellationToken);
            oldestMs = Math.Max(oldestMs, Math.Max(timeMs, latest.State.ObjectsCollectedBeforeMs));
        }

        return oldestMs;
    }
}
