using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Guards;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The logs of one store of a pair. One caller uses it at a time.</summary>
internal sealed class TrackedStore
{
    private const int SchemasPlace = 1, FirstShardPlace = 2;

    private readonly PastCluster _past;

    private TrackedStore(IStore store, string url, ClusterObject identity)
    {
        (Store, Url, Identity) = (store, StoreUrl.ToKeep(url), identity);
        _past = new(identity, store.OpenLogAsync, store.FirstBlobs);
    }

    public IStore Store { get; }

    /// <summary>The store's URL, without secrets.</summary>
    public string Url { get; }

    public ClusterObject Identity { get; }

    public CatalogSettings Settings => _past.Settings;

    public TrackedLog<CatalogState, CatalogEvent> Catalog { get; private set; } = null!;

    /// <summary>The log of schemas; null until the catalog names it.</summary>
    public TrackedLog<RegistryState, RegistryEvent>? Schemas { get; private set; }

    public List<TrackedLog<ShardState, ShardEvent>> Shards { get; } = [];

    /// <summary>All logs but the catalog.</summary>
    public TrackedLog[] Others => Schemas is null ? [.. Shards] : [Schemas, .. Shards];

    public TrackedLog[] All => [Catalog, .. Others];

    /// <summary>The objects that this store's catalog knows of.</summary>
    public IBlobStore Blobs => Catalog.Latest.State.DataStore.IsSome ? Store.Blobs : Store.FirstBlobs;

    /// <summary>The facts as of the metadata log's end.</summary>
    public StoreFacts Facts => FactsOf(Identity, Catalog.Latest);

    /// <summary>The leader epoch, which each promotion raises.</summary>
    public int Epoch => RememberedIds.storeEpoch(Catalog.Latest.State.EpochStarts);

    /// <summary>Names the store and its role, for messages.</summary>
    public string Description =>
        $"{Url} {ClusterMovedException.Describe(Facts.CatalogRole, Catalog.Note?.OtherUrl ?? "another store")}";

    /// <summary>The newest cut that the ends of the logs name.</summary>
    public StandbyCut NotedCut =>
        All.Aggregate(StandbyCut.Nothing, static (cut, log) => log.Note is { } note ? cut.Join(note.Cut) : cut);

    /// <summary>The facts of a store. A new standby follows before it has an entry.</summary>
    public static StoreFacts FactsOf(ClusterObject identity, Published<CatalogState> catalog) => new(
        ClusterIdentity.NameOf(identity),
        identity.StoreId,
        catalog.EntryNumber == 0 && identity.StoreId != Guid.Empty ? StoreRole.Following : catalog.Role,
        catalog.Note?.OtherId ?? Guid.Empty,
        PairMachine.failovers(catalog.State.EpochStarts),
        catalog.Lineage);

    /// <summary>Opens the catalog, and reads nothing.</summary>
    public static async Task<TrackedStore> OpenAsync(
        IStore store, string url, ClusterObject identity, CancellationToken cancellationToken)
    {
        var opened = new TrackedStore(store, url, identity);
        opened.Catalog = new(await opened._past.CatalogAsync(cancellationToken)) { Place = 0, OwnUrl = opened.Url };
        return opened;
    }

    /// <summary>Reads the cluster object and the catalog.</summary>
    /// <exception cref="StoreRefusedException">The store holds no cluster, or is damaged.</exception>
    public static async Task<TrackedStore> ReadAsync(IStore store, string url, CancellationToken cancellationToken)
    {
        var identity = await ClusterIdentity.ReadAsync(store, cancellationToken);
        var read = await OpenAsync(store, url, identity, cancellationToken);
        await read.RefreshAsync(read.Catalog, cancellationToken);
        if (read.Catalog.Latest.State.DataStore.TryGet(out var attached))
        {
            store.Data?.Expect(ClusterIdentity.NameOf(read.Identity), (attached.DataStoreId, attached.DataStorePlace));
        }

        return read;
    }

    /// <summary>Makes a note for the other store, which names this one.</summary>
    public StandbyNote NoteForOther(StoreRole role) => new(role, Identity.StoreId, Url);

    /// <summary>The ends of all logs as a cut.</summary>
    public StandbyCut EndsAsCut(long timeMs)
    {
        var entries = new long[FirstShardPlace + Shards.Count];
        Array.ForEach(All, log => entries[log.Place] = log.End.Entry);
        return new StandbyCut(entries, timeMs);
    }

    /// <summary>Whether a catalog names a log that is not open here.</summary>
    public bool LacksLogsOf(CatalogState catalog) =>
        Shards.Count < Domain.Catalog.shardCount(Settings, catalog) || (catalog.HasSchemaLog && Schemas is null);

    /// <summary>Opens the logs that the catalog names, and reads nothing.</summary>
    public async Task OpenLogsAsync(CancellationToken cancellationToken)
    {
        while (Shards.Count is var index && index < Domain.Catalog.shardCount(Settings, Catalog.Latest.State))
        {
            Shards.Add(new(await _past.ShardAsync(index, cancellationToken)) { Place = FirstShardPlace + index });
        }

        if (Catalog.Latest.State.HasSchemaLog)
        {
            Schemas ??= new(await _past.SchemasAsync(cancellationToken)) { Place = SchemasPlace };
        }
    }

    /// <summary>Takes over the shards' states from an earlier look, if the store and its role are the same.</summary>
    public async Task LearnShardsAsync(TrackedStore earlier, CancellationToken cancellationToken)
    {
        await OpenLogsAsync(cancellationToken);
        if (earlier.Catalog.Role == Catalog.Role && earlier.Identity.StoreId == Identity.StoreId
            && Lineages.ancestry(Lineages.tip(earlier.Catalog.Lineage), Catalog.Lineage) == Ancestry.Ancestor)
        {
            Shards.Zip(earlier.Shards).ToList().ForEach(static both => both.First.Learn(both.Second.Latest));
        }
    }

    /// <summary>Reads all logs to their ends, the catalog last. So its role is not older than any other end.</summary>
    public async Task RefreshAsync(CancellationToken cancellationToken)
    {
        do
        {
            await OpenLogsAsync(cancellationToken);
            await Task.WhenAll(Others.Select(log => RefreshAsync(log, cancellationToken)));
            await RefreshAsync(Catalog, cancellationToken);
        }
        while (LacksLogsOf(Catalog.Latest.State));
    }

    /// <summary>Reads all logs to their ends, and checks that none has lost entries.</summary>
    /// <exception cref="StoreRefusedException">A log has a gap, or has lost its end.</exception>
    public async Task RequireWholeAsync(CancellationToken cancellationToken)
    {
        await RefreshAsync(cancellationToken);
        var (cut, marks) = (NotedCut, Store.Marks is null ? null : new StoreMarks(Store.Marks, null));
        await Task.WhenAll(All.Select(async log =>
        {
            var mark = marks is null ? null : await marks.ReadEndAsync(log.Log.Name, cancellationToken);
            var least = Math.Max(mark ?? 0, cut.EntryAt(log.Place));
            await (log.End.Entry < least ? RefreshAsync(log, cancellationToken) : Task.CompletedTask);
            await LogGuard.RequireWholeAsync(
                log.Log, log.End.Entry, least, static () => Task.FromResult<string?>(null), cancellationToken);
        }));
    }

    /// <summary>Appends a note to each log but the catalog, as long as the catalog gets no further entry.</summary>
    /// <param name="noteFor">Makes the note for a log's end; null if the log needs none.</param>
    /// <param name="cancellationToken">Abandons the work.</param>
    /// <exception cref="OvertakenException">The catalog has changed.</exception>
    public async Task NoteOthersAsync(Func<TrackedLog, StandbyNote?> noteFor, CancellationToken cancellationToken)
    {
        await OpenLogsAsync(cancellationToken);
        await Task.WhenAll(Others.Select(async log =>
        {
            do
            {
                // Read the catalog after the log, or a broker that slept here could close a log that is open again.
                await RefreshAsync(log, cancellationToken);
                if (!await HasSameCatalogAsync(cancellationToken))
                {
                    throw new OvertakenException(Catalog.Log.Name);
                }
            }
            while (noteFor(log) is { } note && !await log.TryNoteAsync(note, Catalog.End.TimeMs, cancellationToken));
        }));
    }

    /// <summary>Gives the note of a closed or fenced catalog to the logs that are still open.</summary>
    public Task CloseOthersAsync(CancellationToken cancellationToken) =>
        NoteOthersAsync(log => log.Role == StoreRole.Open ? Catalog.Note : null, cancellationToken);

    /// <summary>Ends the writing in this store, if a promotion of the other one supersedes it.</summary>
    public async Task FenceAsync(TrackedStore promoted, long nowMs, CancellationToken cancellationToken)
    {
        do
        {
            await RefreshAsync(Catalog, cancellationToken);
        }
        while (Catalog.Role == StoreRole.Open
            && PairMachine.isSuperseded(Facts, promoted.Facts)
            && await IsPromotionCurrentAsync()
            && !await Catalog.TryNoteAsync(promoted.NoteForOther(StoreRole.Fenced), nowMs, cancellationToken));
        await (Catalog.Role == StoreRole.Fenced ? CloseOthersAsync(cancellationToken) : Task.CompletedTask);

        // A promotion under way has no epoch yet, so a caller that has slept must not go by an old one.
        async Task<bool> IsPromotionCurrentAsync() => promoted.Catalog.Role != StoreRole.Promoting
            || PairMachine.isSuperseded(
                Facts, (await ReadAsync(promoted.Store, promoted.Url, cancellationToken)).Facts);
    }

    /// <summary>Whether the metadata log has no entry after its known end.</summary>
    public async Task<bool> HasSameCatalogAsync(CancellationToken cancellationToken)
    {
        try
        {
            return (await Catalog.Log.ReadHeadsAsync(Catalog.End.Entry, 1, cancellationToken)).Count == 0;
        }
        catch (EntryMissingException)
        {
            // Later entries have been written and trimmed.
            return false;
        }
    }

    private async Task RefreshAsync(TrackedLog log, CancellationToken cancellationToken)
    {
        try
        {
            await log.RefreshAsync(cancellationToken);
        }
        catch (EntryMissingException lost)
        {
            throw new StoreRefusedException($"{Url} is corrupt: {lost.Message} Run `tansu check` on it.", lost);
        }
    }
}
