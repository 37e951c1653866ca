using Tansu.Engine.Compaction;
using Tansu.Engine.Lake;
using Tansu.Engine.Nodes;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// The cluster on which a <see cref="Housekeeper"/> works. A duty is a sequence of steps, which fail separately.
/// </summary>
internal interface IClusterDuties
{
    /// <summary>The compactors of the shards that this node leads. They do the duties that concern records.</summary>
    IEnumerable<Compactor> Compactors { get; }

    /// <summary>Notes the start of a run.</summary>
    void OnRunBegins();

    /// <inheritdoc cref="Domain.Duty.FinishChanges"/>
    IEnumerable<Func<Task>> FinishChanges();

    /// <inheritdoc cref="Domain.Duty.ExpireClients"/>
    IEnumerable<Func<Task>> ExpireClients();

    /// <inheritdoc cref="Domain.Duty.ArchiveClients"/>
    IEnumerable<Func<Task>> ArchiveClients();

    /// <inheritdoc cref="Domain.Duty.MoveObjects"/>
    IEnumerable<Func<Task>> MoveObjects();

    /// <inheritdoc cref="Domain.Duty.KeepHistory"/>
    IEnumerable<Func<Task>> KeepHistory();

    /// <summary>Moves the marks of all logs to their ends, as far as the store allows now.</summary>
    Task MarkLogsAsync();
}

/// <summary>Does a broker's duties on the shards that its node leads. Other shards cost it no request.</summary>
internal sealed class ClusterDuties(
    CatalogLog catalog,
    ShardSet shards,
    ClusterNodes nodes,
    ClusterHistory history,
    SchemaRegistry schemas,
    DataStoreKeeper? dataStore,
    ClientExpiry clients,
    CommonOptions options,
    CancellationToken stopping) : IClusterDuties
{
    /// <summary>Limits the archiving of one run, so that a stream of new clients cannot delay compaction.</summary>
    private const int MaxArchiveRounds = 16;

    public IEnumerable<Compactor> Compactors => Led.Select(static shard => shard.Compactor);

    private IEnumerable<ClusterShard> Led => shards.All.Where(shard => nodes.Keeps(shard.Index));

    public void OnRunBegins()
    {
        foreach (var shard in shards.All)
        {
            // In a shard that another node leads, each later commit would otherwise wake this broker for nothing.
            shard.Compactor.ForgetBacklog();
            shard.GroupRecords.ForgetIfUnread();
        }
    }

    public IEnumerable<Func<Task>> FinishChanges() => Steps(
        FinishChangesAsync,
        FinishRemovalsAsync,
        () => TableHealth.NoteBacklogsAsync(catalog, shards, nodes, options));

    public IEnumerable<Func<Task>> ExpireClients() => Steps(clients.ExpireAsync);

    public IEnumerable<Func<Task>> ArchiveClients() => Steps(ArchiveAsync);

    public IEnumerable<Func<Task>> MoveObjects() =>
        dataStore is null ? [] : Steps(shard => dataStore.MoveAsync(shard, stopping));

    public IEnumerable<Func<Task>> KeepHistory() => Steps(
        shard => shard.Replica.KeepHistoryAsync(stopping),
        () => catalog.Replica.KeepHistoryAsync(stopping),
        () => schemas.Log?.Replica.KeepHistoryAsync(stopping) ?? Task.CompletedTask);

    public Task MarkLogsAsync() => Task.WhenAll(shards.All
        .Select(static shard => shard.Guard)
        .Append(catalog.Guard)
        .Append(schemas.Log?.Guard)
        .Select(static guard => guard?.MarkAsync() ?? Task.CompletedTask));

    /// <summary>Lists the steps for the whole cluster, and then a step for each shard that this node leads.</summary>
    private IEnumerable<Func<Task>> Steps(Func<ClusterShard, Task> ofShard, params Func<Task>[] ofCluster)
    {
        foreach (var step in ofCluster)
        {
            yield return step;
        }

        foreach (var shard in Led)
        {
            yield return () => ofShard(shard);
        }
    }

    private async Task FinishRemovalsAsync()
    {
        await history.AbandonOverdueAsync();
        await catalog.FinishRemovalsAsync(options.StoreTimeout);
    }

    /// <summary>Also reads the shard's log, on which the later duties plan.</summary>
    private async Task FinishChangesAsync(ClusterShard shard)
    {
        await shard.Replica.CatchUpAsync(options.StoreTimeout);
        await catalog.SpreadEpochAsync([shard], options.StoreTimeout);
    }

    private async Task ArchiveAsync(ClusterShard shard)
    {
        var rounds = 1;
        while (await shard.Archiver.ArchiveAsync(isMemoryShort: false, stopping) && rounds < MaxArchiveRounds)
        {
            rounds++;
        }
    }
}
