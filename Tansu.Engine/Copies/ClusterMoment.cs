using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Guards;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Copies;

/// <summary>The states of all logs of another cluster at one moment: a consistent <see cref="Cut"/>.</summary>
internal sealed class ClusterMoment
{
    /// <summary>A broker may trim a log, or change the files of a directory, while its end is read.</summary>
    private const int Tries = 3;

    private readonly SourceStore _source;

    /// <summary>
    /// The catalog's last entry if the source is a copy that no broker has used; otherwise null. Such a backup has only
    /// its last whole moment.
    /// </summary>
    private long? _backupEntry;

    /// <summary>The shards as the plan has read them, from which a later read continues.</summary>
    private Published<ShardState>[] _latest = [];

    private ClusterMoment(SourceStore source)
    {
        _source = source;
        Past = new PastCluster(source.Identity, source.OpenLogAsync, source.First.Blobs) { ParallelShards = 8 };
    }

    public PastCluster Past { get; }

    /// <summary>Ends the names of the source's marks in a backup. Each store numbers its entries by itself.</summary>
    public string MarkSuffix => _source.Identity.StoreId == Guid.Empty ? "" : $".{_source.Identity.StoreId:N}";

    /// <summary>The moment, in milliseconds since 1970.</summary>
    public long TimeMs { get; private set; }

    /// <summary>Whether a switchover or failover has moved the cluster to another store.</summary>
    public bool IsSuperseded { get; private set; }

    public CatalogState LatestCatalog { get; private set; } = null!;

    public ShardState[] LatestShards { get; private set; } = [];

    /// <summary>The last entry of each log, with its time.</summary>
    public Dictionary<string, (long Entry, long TimeMs)> LogEnds { get; } = new(StringComparer.Ordinal);

    public CatalogState Catalog { get; private set; } = null!;

    /// <summary>The shards, without the partitions of topics that the catalog lacks.</summary>
    public Published<ShardState>[] Shards { get; private set; } = [];

    /// <summary>For each shard, the time of its last entry in the cut.</summary>
    public long[] LastEntryTimesMs { get; private set; } = [];

    public TransactionEnds Ends { get; private set; } = null!;

    /// <summary>The registry; null if the cluster had no log of schemas.</summary>
    public RegistryState? Schemas { get; private set; }

    public static async Task<ClusterMoment> ReadAsync(
        SourceStore source, CopyRequest request, CancellationToken cancellationToken)
    {
        var moment = new ClusterMoment(source);
        await moment.ReadAsync(request, cancellationToken);
        return moment;
    }

    /// <summary>Checks that no collection has reached the moment. A later one sees a hold that exists now.</summary>
    public async Task RequireObjectsAsync(CancellationToken cancellationToken)
    {
        RequireObjects(await ReadLatestShardsAsync(Shards.Length, cancellationToken));
        if (_backupEntry is { } entry && entry != (await ReadLatestCatalogAsync(cancellationToken)).EntryNumber)
        {
            throw new RestoreException(
                $"{_source.First.Description} has changed since the copy was planned. Try again.");
        }
    }

    /// <summary>
    /// Whether a log still has an entry that it once had, as far as its trimmed beginning allows to say.
    /// </summary>
    public async Task<bool> HasEntryAsync(string name, long entry, long timeMs, CancellationToken cancellationToken)
    {
        var end = LogEnds.GetValueOrDefault(name);
        return entry >= end.Entry ? (entry, timeMs) == end
            : name == StoredLog.CatalogName ? await HasAsync(await Past.CatalogAsync(cancellationToken))
            : name == SchemaLog.Name ? await HasAsync(await Past.SchemasAsync(cancellationToken))
            : await HasAsync(await Past.ShardAsync(ShardNames.IndexOf(name), cancellationToken));

        async Task<bool> HasAsync<TState, TEvent>(PastLog<TState, TEvent> log)
            where TState : class => ((await log.FindEntryAsync(entry, cancellationToken))?.TimeMs ?? timeMs) == timeMs;
    }

    private Task<Published<CatalogState>> ReadLatestCatalogAsync(CancellationToken cancellationToken) =>
        ReadLatestAsync(StoredLog.CatalogName, () => Past.CatalogAsync(cancellationToken), null, cancellationToken);

    private async Task ReadAsync(CopyRequest request, CancellationToken cancellationToken)
    {
        await ClusterGuard.CompareAsync(_source.First, null, isReadOnly: true, cancellationToken);
        var catalog = await ReadLatestCatalogAsync(cancellationToken);
        LatestCatalog = catalog.State;
        if (catalog.EntryNumber == 0)
        {
            throw new RestoreException(
                $"{_source.First.Description} has no metadata log yet, so there is nothing to copy.");
        }

        IsSuperseded = catalog.Role is StoreRole.Closed or StoreRole.Fenced;
        if (catalog.Note is { Role: not StoreRole.Open } role)
        {
            var source = $"the source {ClusterMovedException.Describe(role.Role, role.OtherUrl)}";
            if (request.IsBackup && !IsSuperseded && await request.IsDetachedAsync(role.OtherUrl))
            {
                (IsSuperseded, source) = (true, $"the source was detached from {role.OtherUrl}");
            }

            if (request.IsBackup && IsSuperseded)
            {
                throw new RestoreException(
                    $"{source}, so it lacks the cluster's newer records. Back up the primary store instead. To copy "
                    + "the old store anyway, use `tansu restore`.");
            }

            request.OnNotice?.Invoke($"{source}, and may lack newer records");
        }

        var attached = LatestCatalog.DataStore.TryGet(out var named) ? named : null;
        await _source.RequireDataStoreAsync(attached, cancellationToken);
        var latest = await ReadLatestShardsAsync(
            Domain.Catalog.shardCount(Past.Settings, LatestCatalog), cancellationToken);
        var schemas = LatestCatalog.HasSchemaLog
            ? await ReadLatestAsync(SchemaLog.Name, () => Past.SchemasAsync(cancellationToken), null, cancellationToken)
            : null;
        _latest = latest;
        LatestShards = Array.ConvertAll(latest, static one => one.State);
        LogEnds[StoredLog.CatalogName] = (catalog.EntryNumber, catalog.TimeMs);
        LogEnds[SchemaLog.Name] = (schemas?.EntryNumber ?? 0, schemas?.TimeMs ?? 0);
        foreach (var (index, shard) in latest.Index())
        {
            LogEnds[ClusterShard.LogName(index)] = (shard.EntryNumber, shard.TimeMs);
        }

        // "Now" has all that was acknowledged, also by a broker whose clock is ahead.
        var nowMs = LogEnds.Values.Select(static end => end.TimeMs)
            .Append(request.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds()).Max();
        if (request.MomentMs > nowMs + Cut.MostSkewMs)
        {
            throw new RestoreException($"{HistoryRules.momentText(request.MomentMs.Value)} is in the future.");
        }

        TimeMs = Math.Min(request.MomentMs ?? nowMs, nowMs);
        if (catalog.Role is StoreRole.Following or StoreRole.Promoting)
        {
            // Entries after a standby's cut may lack their causes.
            var cutMs = latest.Select(static one => one.Note).Concat([catalog.Note, schemas?.Note])
                .Max(static note => note?.Cut.CutMs ?? 0);
            TimeMs = cutMs > 0
                ? Math.Min(TimeMs, cutMs)
                : throw new RestoreException("the source is a standby whose initial copy has not finished.");
        }

        if (UnusedCopy.Is(_source.Identity, LatestCatalog) && TimeMs >= catalog.TimeMs)
        {
            (_backupEntry, TimeMs) = (catalog.EntryNumber, catalog.TimeMs);
        }

        RequireObjects(latest);
        await PastCluster.AtAsync(TimeMs, async () =>
        {
            var shards = _backupEntry is null
                ? await Past.ReadShardsAsync(TimeMs, latest, static state => state, cancellationToken)
                : await ReadCopiedShardsAsync(latest, cancellationToken);
            ShardState[] states = [.. shards.Select(static one => one.State)];
            Catalog = (await Past.ReadCatalogAsync(TimeMs, catalog, states, cancellationToken)).State;
            if (Domain.Catalog.shardCount(Past.Settings, Catalog) > shards.Length)
            {
                throw new RestoreException("shards were added to the source during the copy. Run the command again.");
            }

            Ends = Cut.ends(states);
            LastEntryTimesMs = Array.ConvertAll(shards, static one => one.TimeMs);
            Shards = Array.ConvertAll(shards[..Domain.Catalog.shardCount(Past.Settings, Catalog)], one => one with
            {
                State = Restoration.withoutUnknown(Catalog, TimeMs, one.State),
                TimeMs = Math.Max(one.TimeMs, TimeMs),
            });
            var log = Catalog.HasSchemaLog ? await Past.SchemasAsync(cancellationToken) : null;
            return Schemas = log is null ? null : (await log.ReadAsync(TimeMs, schemas, 0, cancellationToken)).State;
        });
    }

    private async Task<Published<ShardState>[]> ReadCopiedShardsAsync(
        Published<ShardState>[] latest, CancellationToken cancellationToken)
    {
        Published<ShardState>[] shards = [.. latest];
        foreach (var (index, _) in latest.Index().Where(one => one.Item.TimeMs > TimeMs))
        {
            var log = await Past.ShardAsync(index, cancellationToken);
            shards[index] = (await log.ReadCopiedAsync(TimeMs, cancellationToken)).State;
        }

        return shards;
    }

    private void RequireObjects(Published<ShardState>[] latest)
    {
        if (_backupEntry is null && Array.Exists(latest, one => one.State.ObjectsCollectedBeforeMs > TimeMs))
        {
            throw PastCluster.Unreachable(TimeMs);
        }
    }

    private async Task<Published<ShardState>[]> ReadLatestShardsAsync(int count, CancellationToken cancellationToken)
    {
        var latest = new Published<ShardState>[count];
        await Past.ForEachShardAsync(
            count,
            async index => latest[index] = await ReadLatestAsync(
                ClusterShard.LogName(index),
                () => Past.ShardAsync(index, cancellationToken),
                _latest.ElementAtOrDefault(index),
                cancellationToken),
            cancellationToken);
        return latest;
    }

    /// <summary>Reads a log to its end. A log that brokers would refuse must not replace a whole backup.</summary>
    private async Task<Published<TState>> ReadLatestAsync<TState, TEvent>(
        string name,
        Func<Task<PastLog<TState, TEvent>>> openAsync,
        Published<TState>? known,
        CancellationToken cancellationToken)
        where TState : class
    {
        var mark = _source.First.Marks is { } marks
            ? await new StoreMarks(marks, null).ReadEndAsync(name, cancellationToken)
            : null;
        var own = _source.Identity.ParentUrl.Length > 0 ? _source.First.Blobs : _source.Blobs;
        Task<string?> FindUseAsync() => LogGuard.FindObjectAsync(own, name, cancellationToken);
        for (var tries = known is null ? 1 : 0; ; tries++)
        {
            try
            {
                var past = await openAsync();
                var latest = await past.ReadAsync(long.MaxValue, tries == 0 ? known : null, 0, cancellationToken);
                await LogGuard.RequireWholeAsync(past.Log, latest.EntryNumber, mark, FindUseAsync, cancellationToken);
                return latest;
            }
            catch (Exception failure) when (failure is EntryMissingException or StoreRefusedException)
            {
                if (tries == Tries)
                {
                    throw new RestoreException(
                        $"the source cannot be read: {failure.Message} Run `tansu check` on it.", failure);
                }
            }
        }
    }
}
