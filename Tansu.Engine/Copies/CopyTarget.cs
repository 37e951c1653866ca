using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Guards;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Copies;

/// <summary>
/// Writes the logs of a copy. Each gets its whole state with one entry, at the time of the moment. The catalog's entry
/// comes last, and brokers refuse a copy whose shards are newer than its catalog.
/// </summary>
internal sealed class CopyTarget : IAsyncDisposable
{
    /// <summary>A directory and PostgreSQL take heads of up to 128 MiB.</summary>
    private const int MostStateBytes = 120 * 1024 * 1024;

    private readonly CopyRequest _request;
    private readonly ClusterMoment _moment;
    private readonly PastCluster _past;
    private readonly Guid _writer = RandomGuid.Next();

    /// <summary>The last entry of each log when it was read, so that no write of a broker is ever replaced.</summary>
    private readonly Dictionary<string, (long Number, CommitId Id)> _ends = new(StringComparer.Ordinal);

    private CopyTarget(IStore store, ClusterObject identity, CopyRequest request, ClusterMoment moment)
    {
        (Store, Identity, _request, _moment) = (store, identity, request, moment);
        _past = PastCluster.Of(store, identity);
    }

    public IStore Store { get; }

    public ClusterObject Identity { get; }

    /// <summary>The moment of the earlier restore; null if none has finished.</summary>
    public long? MomentMs { get; private set; }

    /// <summary>Checks that the state of a shard fits into an entry, before anything is copied.</summary>
    /// <exception cref="RestoreException">The state is too large.</exception>
    public static void RequireRoom(Published<ShardState> shard)
    {
        using var encoded = new Codec.KafkaWriter();
        new ShardCodec().WriteState(encoded, shard.State);
        if (encoded.Length > MostStateBytes)
        {
            throw new RestoreException(
                $"a shard's state is {encoded.Length >> 20} MiB, and the limit for a copy is {MostStateBytes >> 20} "
                + "MiB. Try again after the next maintenance run has merged its records, or use `tansu mirror`.");
        }
    }

    /// <summary>Looks at the target without changing it; null if it holds no cluster.</summary>
    /// <exception cref="RestoreException">The target cannot take the copy.</exception>
    public static async Task<CopyTarget?> FindAsync(
        CopyRequest request, ClusterObject wanted, ClusterMoment moment, CancellationToken cancellationToken)
    {
        IStore? store = null;
        try
        {
            store = await OpenAsync(request, StoreOptions.Reading, cancellationToken);
            Task<byte[]?> ReadAsync() => store.FindClusterAsync(cancellationToken).AsTask();
            return await CheckAsync(store, request, wanted, moment, ReadAsync, cancellationToken);
        }
        catch (StoreRefusedException refusal) when (refusal.InnerException is null || store is not null)
        {
            // The directory, the tables or the catalog do not exist yet. Any other cause comes again with the copy.
            return null;
        }
    }

    /// <summary>Opens the target for writing, and creates its cluster object if it has none.</summary>
    /// <exception cref="RestoreException">The target cannot take the copy.</exception>
    public static async Task<CopyTarget> CreateAsync(
        CopyRequest request, ClusterObject wanted, ClusterMoment moment, CancellationToken cancellationToken)
    {
        var store = await OpenAsync(request, new StoreOptions { OnNotice = request.OnNotice }, cancellationToken);
        return (await CheckAsync(store, request, wanted, moment, GetOrCreateAsync, cancellationToken))!;

        async Task<byte[]?> GetOrCreateAsync()
        {
            await ClusterGuard.RestoreAsync(store, request.OnNotice, cancellationToken);
            if (await store.FindClusterAsync(cancellationToken) is null
                && await store.Blobs.ListAsync("data/", cancellationToken)
                    .AnyAsync(static found => !DataObjectName.IsForeign(found.Name), cancellationToken))
            {
                throw new RestoreException(
                    $"{store.Description} contains objects of another cluster. Specify an empty location.");
            }

            var stored = await store.GetOrCreateClusterAsync(ClusterIdentity.Encode(wanted), cancellationToken);
            await ClusterGuard.CompareAsync(store, request.OnNotice, isReadOnly: false, cancellationToken);
            return stored.ToArray();
        }
    }

    /// <summary>
    /// Finds the time up to which a shard's objects belong to the earlier moment. Later ones are left from a run that
    /// did not finish. After a repair any object may be damaged.
    /// </summary>
    public async Task<long> FindProvenUntilAsync(int index, CancellationToken cancellationToken)
    {
        var log = await _past.ShardAsync(index, cancellationToken);
        var last = await log.FindEntryAsync(_ends.GetValueOrDefault(log.Log.Name).Number, cancellationToken);
        return MomentMs is { } momentMs && last?.Restored is not null ? momentMs - Cut.MostSkewMs : 0;
    }

    /// <summary>Gives the logs their states. After that, the states of an earlier restore are gone.</summary>
    /// <param name="catalog">The catalog.</param>
    /// <param name="shards">The shards.</param>
    /// <param name="schemas">The registry as the source has it, and the source's log; null for none.</param>
    /// <param name="cancellationToken">Abandons the writing.</param>
    public async Task CommitAsync(
        CatalogState catalog,
        ShardState[] shards,
        (RegistryState State, IEventLog Log)? schemas,
        CancellationToken cancellationToken)
    {
        // Read all that may be damaged before the first entry, from which on brokers refuse the earlier moment.
        var momentMs = _moment.TimeMs;
        foreach (var index in Enumerable.Range(0, shards.Length)
            .Where(one => !_ends.ContainsKey(ClusterShard.LogName(one))))
        {
            await ReadEndAsync(await _past.ShardAsync(index, cancellationToken), cancellationToken);
        }

        var entries = schemas is null ? [] : await FindTextsAsync(schemas.Value.State, cancellationToken);
        if (schemas is not null)
        {
            await SchemaTexts.ReadLackingAsync(schemas.Value.State, schemas.Value.Log, entries, cancellationToken)
                .CountAsync(cancellationToken);
        }

        // A broker registers in the catalog before it writes to a shard.
        var catalogLog = (await _past.CatalogAsync(cancellationToken)).Log;
        if ((await catalogLog.ReadHeadsAsync(_ends[catalogLog.Name].Number, 1, cancellationToken)).Count > 0)
        {
            throw Changed();
        }

        // Brokers always read shard 0, so its entry shows them that a restore has begun to replace the states.
        var finishing = new List<Func<Task>>();
        for (var index = 0; index < shards.Length; index++)
        {
            finishing.Add(await ReplaceAsync(ClusterShard.LogName(index), new ShardCodec(), shards[index]));
        }

        if (schemas is var (state, log))
        {
            var registryCodec = new RegistryCodec();
            var registry = await CopyTextsAsync(state, log, registryCodec, entries, cancellationToken);
            var texts = SchemaTexts.OldestEntry(registry);
            finishing.Add(await ReplaceAsync(SchemaLog.Name, registryCodec, registry, texts));
        }

        finishing.Add(await ReplaceAsync(StoredLog.CatalogName, new CatalogCodec(_past.Settings), catalog));
        if (!_request.IsFork && Store.Marks is { } noted)
        {
            finishing.AddRange(_moment.LogEnds.Where(static end => end.Value.Entry > 0).Select(end => (Func<Task>)(() =>
                new StoreMarks(noted, null).WriteSourceAsync(
                    end.Key + _moment.MarkSuffix, end.Value.Entry, end.Value.TimeMs, cancellationToken))));
        }

        await Task.WhenAll(finishing.Select(static finish => finish()));

        // Returns the step that marks the log, and trims the states before this one.
        async Task<Func<Task>> ReplaceAsync<TState, TEvent>(
            string name, ILogCodec<TState, TEvent> logCodec, TState replacing, long oldestEntry = long.MaxValue)
        {
            var codec = new EntryCodec<TState, TEvent>(logCodec, name);
            var number = await AppendAsync(
                name, (id, previous) => codec.EncodeRestored(id, previous, momentMs, replacing), cancellationToken);
            return async () =>
            {
                await (Store.Marks is { } marks
                    ? new StoreMarks(marks, null).WriteEndAsync(name, number, cancellationToken)
                    : Task.CompletedTask);
                if (number > 1)
                {
                    var opened = await Store.OpenLogAsync(name, cancellationToken);
                    using var snapshot = codec.EncodeSnapshot(
                        new Published<TState>(replacing, number, momentMs) { CommitId = _ends[name].Id });
                    await opened.SaveSnapshotAsync(number, snapshot.Payload(), cancellationToken);
                    await opened.TrimAsync(Math.Min(number, oldestEntry), cancellationToken);
                }
            };
        }
    }

    /// <summary>Deletes objects of an earlier moment, but none that a fork of the backup may need.</summary>
    public async Task DeleteUnheldAsync(List<string> names, CancellationToken cancellationToken)
    {
        var now = _request.TimeProvider.GetUtcNow();
        var keeping = (await new HoldStore(Store.Blobs).ListAsync(null, cancellationToken))
            .FindAll(stored => stored.IsLiveAt(now) && names.Exists(name => Keeps(stored, name)));
        await Store.Blobs.DeleteAsync(
            names.FindAll(name => !keeping.Exists(stored => Keeps(stored, name))), cancellationToken);
        keeping.ForEach(stored => _request.OnNotice?.Invoke(
            $"the backup keeps older records, including erased ones, for its copy in {stored.Hold.HeldFor}. To remove "
            + $"them, run `tansu fork release` with the backup and {stored.Hold.HoldId}, and then repeat this "
            + "command"));

        static bool Keeps(StoredHold stored, string name) => !(DataObjectName.TimeOf(name) > stored.Hold.NewestHeldMs);
    }

    public ValueTask DisposeAsync() => Store.DisposeAsync();

    private static Task<IStore> OpenAsync(
        CopyRequest request, StoreOptions options, CancellationToken cancellationToken) =>
        request.Patience.RunAsync(() => request.Open(request.ToUrl, options, cancellationToken), cancellationToken);

    /// <summary>Checks whose cluster a store holds. Disposes the store unless it returns a target.</summary>
    private static async Task<CopyTarget?> CheckAsync(
        IStore store,
        CopyRequest request,
        ClusterObject wanted,
        ClusterMoment moment,
        Func<Task<byte[]?>> findAsync,
        CancellationToken cancellationToken)
    {
        CopyTarget? result = null;
        try
        {
            if (await request.Patience.RunAsync(findAsync, cancellationToken) is not { } stored)
            {
                return null;
            }

            var found = ClusterIdentity.Decode(stored, store.Description);
            var isEarlierRestore = found.CopyOf == wanted.CopyOf && !request.IsFork && found.ParentUrl.Length == 0;
            if (found.ClusterId != wanted.ClusterId && !isEarlierRestore)
            {
                throw new RestoreException($"{store.Description} already holds a cluster. Specify an empty location.");
            }

            if (found.StoreId != Guid.Empty)
            {
                throw new RestoreException($"{store.Description} is or was a standby. Specify an empty location.");
            }

            var target = new CopyTarget(new RetryingStore(store, request.Patience), found, request, moment);
            await target.ReadEarlierAsync(cancellationToken);
            return result = target;
        }
        finally
        {
            await (result is null ? store.DisposeAsync() : default);
        }
    }

    private RestoreException Changed() => new(
        $"a broker or another restore has written to {Store.Description}, so it is no longer a backup. Specify an "
        + "empty location.");

    /// <summary>Reads the earlier restore, and refuses a source that has gone back behind it.</summary>
    private async Task ReadEarlierAsync(CancellationToken cancellationToken)
    {
        var catalog = await ReadEndAsync(await _past.CatalogAsync(cancellationToken), cancellationToken);
        if (catalog.EntryNumber == 0)
        {
            return;
        }

        if (_moment.IsSuperseded)
        {
            throw new RestoreException(
                $"the cluster has moved from the source to another store, so the backup in {Store.Description} is not "
                + "updated from it. Back up the primary store instead, or specify an empty location.");
        }

        MomentMs = catalog.TimeMs;
        var lacking = Restoration.topicAheadOfSource(_moment.LogEnds[StoredLog.CatalogName].TimeMs, catalog.State);
        for (var index = 0; index < Domain.Catalog.shardCount(_past.Settings, catalog.State); index++)
        {
            var shard = await ReadEndAsync(await _past.ShardAsync(index, cancellationToken), cancellationToken);
            var ofSource = _moment.LatestShards.ElementAtOrDefault(index) ?? Shard.initial;
            lacking ??= Restoration.offsetsAheadOfSource(_moment.LatestCatalog, ofSource, shard.State)
                ?? Rollback.offsetsOnlyInCopy(_moment.LatestCatalog, catalog.State, shard.TimeMs, shard.State);
        }

        // States do not show every loss, and a backup of 0.2.0 has no such marks.
        foreach (var name in Store.Marks is null ? [] : _ends.Keys.Append(SchemaLog.Name))
        {
            var marks = new StoreMarks(Store.Marks!, null);
            if (lacking is null
                && await marks.ReadSourceAsync(name + _moment.MarkSuffix, cancellationToken) is var (entry, timeMs)
                && !await _moment.HasEntryAsync(name, entry, timeMs, cancellationToken))
            {
                lacking = $"entry {entry} of log {name}";
            }
        }

        if (lacking is not null)
        {
            throw new RestoreException(
                $"the source is older than the backup in {Store.Description}: it no longer has {lacking}. The source "
                + "was restored from an older copy or has lost entries. Keep this backup, and specify an empty "
                + "location.");
        }
    }

    private async Task<Published<TState>> ReadEndAsync<TState, TEvent>(
        PastLog<TState, TEvent> log, CancellationToken cancellationToken)
        where TState : class
    {
        Published<TState> latest;
        try
        {
            latest = await log.ReadAsync(long.MaxValue, null, 0, cancellationToken);
        }
        catch (EntryMissingException lost)
        {
            throw new RestoreException(
                $"{Store.Description} is corrupt: {lost.Message} Specify an empty location.", lost);
        }

        _ends[log.Log.Name] = (latest.EntryNumber, latest.CommitId);
        return latest.Role != StoreRole.Open || latest.State is CatalogState { Nodes.IsEmpty: false } ? throw Changed()
            : latest.TimeMs <= _moment.TimeMs ? latest
            : throw new RestoreException(
                $"{Store.Description} already holds a later recovery point, {HistoryRules.momentText(latest.TimeMs)}. "
                + "Specify an empty location.");
    }

    /// <summary>Finds the schemas whose texts the target's log has whole, with their entries.</summary>
    private async Task<Dictionary<Guid, long>> FindTextsAsync(RegistryState state, CancellationToken cancellationToken)
    {
        var log = await _past.SchemasAsync(cancellationToken);
        var known = SchemaTexts.Shared((await ReadEndAsync(log, cancellationToken)).State, state);
        var entries = new Dictionary<Guid, long>();
        foreach (var ofEntry in known.GroupBy(static item => item.Entry, static item => item.Schema))
        {
            try
            {
                await SchemaLog.ReadEntryAsync(log.Log, ofEntry.Key, cancellationToken);
                ofEntry.ToList().ForEach(guid => entries[guid] = ofEntry.Key);
            }
            catch (Exception failure) when (failure is EntryMissingException or StoreRefusedException)
            {
                _request.OnNotice?.Invoke(
                    $"entry {ofEntry.Key} of the target's schemas is corrupt: copying them again");
            }
        }

        return entries;
    }

    /// <summary>Appends the texts that the target's log lacks. Returns the registry that refers to them.</summary>
    private async Task<RegistryState> CopyTextsAsync(
        RegistryState state,
        IEventLog source,
        RegistryCodec registryCodec,
        Dictionary<Guid, long> entries,
        CancellationToken cancellationToken)
    {
        var codec = new EntryCodec<RegistryState, RegistryEvent>(registryCodec, SchemaLog.Name);
        await foreach (var texts in SchemaTexts.ReadLackingAsync(state, source, entries, cancellationToken))
        {
            var number = await AppendAsync(
                SchemaLog.Name,
                (id, previous) => codec.EncodeEntry(id, previous, _moment.TimeMs, [.. texts]),
                cancellationToken);
            texts.ForEach(one => entries[one.schemaGuid] = number);
        }

        return Restoration.registryOfCopy(entries, state);
    }

    /// <summary>Appends an entry after the known end of a log, and returns its number.</summary>
    private async Task<long> AppendAsync(
        string name, Func<CommitId, CommitId, ReadOnlyMemory<byte>> encode, CancellationToken cancellationToken)
    {
        var number = _ends[name].Number + 1;
        var id = new CommitId(_writer, number);
        var head = encode(id, _ends[name].Id);
        var isAppended = await _request.Patience.RunAsync(
            async () => await SingleAppend.TryAsync(
                await Store.OpenLogAsync(name, cancellationToken), number, head, default, cancellationToken),
            cancellationToken);
        _ends[name] = isAppended ? (number, id) : throw Changed();
        return number;
    }
}
