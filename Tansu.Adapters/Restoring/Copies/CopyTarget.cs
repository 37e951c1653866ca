using System.Buffers;
using Tansu.Adapters.Checking;
using Tansu.Adapters.Log;
using Tansu.Adapters.Schemas;
using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Domain.Schemas;

namespace Tansu.Adapters.Restoring;

/// <summary>
/// Writes the logs of a copy. Each gets its whole state with one entry, at the time of the moment. The catalog's entry
/// comes last, and brokers refuse a copy whose shards are newer than its catalog.
/// </summary>
internal sealed class CopyTarget : IAsyncDisposable
{
    /// <summary>The texts of schemas in one entry have about this many characters.</summary>
    private const int SchemaTextsAtOnce = 256 * 1024;

    /// <summary>A directory and PostgreSQL take heads of up to 128 MiB.</summary>
    private const int MostStateBytes = 120 * 1024 * 1024;

    private readonly CopyRequest _request;
    private readonly PastCluster _past;
    private readonly Guid _writer = Guid.NewGuid();

    /// <summary>The last entry of each log when it was read, so that no write of a broker is ever replaced.</summary>
    private readonly Dictionary<string, long> _ends = new(StringComparer.Ordinal);

    private CopyTarget(IStore store, ClusterObject identity, CopyRequest request)
    {
        (Store, Identity, _request) = (store, identity, request);
        _past = new PastCluster(
            identity, (name, token) => store.OpenLogAsync(name, token).AsTask(), store.Blobs, request.Patience);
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
                $"the state of a shard has {encoded.Length >> 20} MiB, and a copy takes at most {MostStateBytes >> 20}. "
                + "Try again after the next pass has merged its records, or use `tansu mirror`.");
        }
    }

    /// <summary>Looks at the target without changing it; null if it holds no cluster.</summary>
    /// <exception cref="RestoreException">The target cannot take the copy.</exception>
    public static async Task<CopyTarget?> FindAsync(
        CopyRequest request, ClusterObject wanted, long momentMs, CancellationToken cancellationToken)
    {
        try
        {
            var options = new StoreOptions { IsReadOnly = true, IsBesideBroker = true };
            var store = await OpenAsync(request, options, cancellationToken);
            Task<byte[]?> ReadAsync() => store.FindClusterAsync(cancellationToken).AsTask();
            return await CheckAsync(store, request, wanted, momentMs, ReadAsync, cancellationToken);
        }
        catch (StoreRefusedException)
        {
            // The directory, the tables or the catalog do not exist yet. Any other cause comes again with the copy.
            return null;
        }
    }

    /// <summary>Opens the target for writing, and creates its cluster object if it has none.</summary>
    /// <exception cref="RestoreException">The target cannot take the copy.</exception>
    public static async Task<CopyTarget> CreateAsync(
        CopyRequest request, ClusterObject wanted, long momentMs, CancellationToken cancellationToken)
    {
        var store = await OpenAsync(request, new StoreOptions { OnNotice = request.OnNotice }, cancellationToken);
        return (await CheckAsync(store, request, wanted, momentMs, GetOrCreateAsync, cancellationToken))!;

        async Task<byte[]?> GetOrCreateAsync()
        {
            await ClusterGuard.RestoreAsync(store, request.OnNotice, cancellationToken);
            var stored = await store.GetOrCreateClusterAsync(ClusterIdentity.Encode(wanted), cancellationToken);
            await ClusterGuard.CompareAsync(store, request.OnNotice, isReadOnly: false, cancellationToken);
            return stored.ToArray();
        }
    }

    /// <summary>Gives the logs their states. After that, the states of an earlier restore are gone.</summary>
    /// <param name="momentMs">The moment, in milliseconds since 1970.</param>
    /// <param name="catalog">The catalog.</param>
    /// <param name="shards">The shards.</param>
    /// <param name="schemas">The registry as the source has it, and the source's log; null for none.</param>
    /// <param name="cancellationToken">Abandons the writing.</param>
    public async Task CommitAsync(
        long momentMs,
        CatalogState catalog,
        ShardState[] shards,
        (RegistryState State, IEventLog Log)? schemas,
        CancellationToken cancellationToken)
    {
        for (var index = 0; index < shards.Length; index++)
        {
            await ReadEndAsync(await _past.ShardAsync(index, cancellationToken), momentMs, cancellationToken);
        }

        // A broker registers in the catalog before it writes to a shard.
        var catalogLog = await _past.CatalogAsync(cancellationToken);
        if ((await catalogLog.ReadHeadsAsync(_ends[Cluster.CatalogName], 1, cancellationToken)).Count > 0)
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
            var registry = await CopyTextsAsync(state, log, momentMs, cancellationToken);
            var texts = registry.Schemas.Values.Select(static one => one.Entry).DefaultIfEmpty(long.MaxValue).Min();
            finishing.Add(await ReplaceAsync(SchemaLog.Name, new RegistryCodec(), registry, texts));
        }

        finishing.Add(await ReplaceAsync(Cluster.CatalogName, new CatalogCodec(_past.Settings), catalog));
        await Task.WhenAll(finishing.Select(finish => _request.Patience.DoAsync(finish, cancellationToken)));

        // Returns the step that marks the log, and trims the states before this one.
        async Task<Func<Task>> ReplaceAsync<TState, TEvent>(
            string name, ILogCodec<TState, TEvent> logCodec, TState replacing, long oldestEntry = long.MaxValue)
        {
            var codec = new EntryCodec<TState, TEvent>(logCodec, name);
            var number = await AppendAsync(
                name, id => codec.EncodeRestored(id, momentMs, replacing), cancellationToken);
            return async () =>
            {
                await (Store.Marks is { } marks
                    ? new StoreMarks(marks, null).WriteEndAsync(name, number, cancellationToken)
                    : Task.CompletedTask);
                if (number > 1)
                {
                    var opened = await Store.OpenLogAsync(name, cancellationToken);
                    using var snapshot = codec.EncodeSnapshot(new Published<TState>(replacing, number, momentMs));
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
            $"the backup keeps older records, also erased ones, for its copy in {stored.Hold.HeldFor}. To remove them, "
            + $"run `tansu fork release` with the backup and {stored.Hold.HoldId}, and then this command again"));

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
        long momentMs,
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
                throw new RestoreException($"{store.Description} holds a cluster already. Name an empty place.");
            }

            var target = new CopyTarget(store, found, request);
            var catalog = await target.ReadEndAsync(
                await target._past.CatalogAsync(cancellationToken), momentMs, cancellationToken);
            target.MomentMs = catalog.EntryNumber > 0 ? catalog.TimeMs : null;
            return result = target;
        }
        finally
        {
            await (result is null ? store.DisposeAsync() : default);
        }
    }

    private RestoreException Changed() => new(
        $"a broker or another restore has written to {Store.Description}, so it is no backup any more. "
        + "Name an empty place.");

    private async Task<Published<TState>> ReadEndAsync<TState, TEvent>(
        PastLog<TState, TEvent> log, long momentMs, CancellationToken cancellationToken)
        where TState : class
    {
        var latest = await log.ReadAsync(long.MaxValue, null, 0, cancellationToken);
        _ends[log.Log.Name] = latest.EntryNumber;
        return latest.State is CatalogState { Nodes.IsEmpty: false } ? throw Changed()
            : latest.TimeMs <= momentMs ? latest
            : throw new RestoreException(
                $"{Store.Description} has a restore of a later moment, {HistoryRules.momentText(latest.TimeMs)}. "
                + "Name an empty place.");
    }

    /// <summary>Appends the texts that the target's log lacks. Returns the registry that refers to them.</summary>
    private async Task<RegistryState> CopyTextsAsync(
        RegistryState state, IEventLog source, long momentMs, CancellationToken cancellationToken)
    {
        var known = (await ReadEndAsync(
            await _past.SchemasAsync(cancellationToken), momentMs, cancellationToken)).State;
        var entries = known.Schemas
            .Where(item => state.Schemas.TryGetValue(item.Key, out var one) && one.Hashes.Equals(item.Value.Hashes))
            .ToDictionary(static item => item.Key, static item => item.Value.Entry);
        var codec = new EntryCodec<RegistryState, RegistryEvent>(new RegistryCodec(), SchemaLog.Name);
        var (waiting, length) = (new List<RegistryEvent.SchemaStored>(), 0);
        var missing = state.Schemas.Where(item => !entries.ContainsKey(item.Key))
            .ToLookup(static item => item.Value.Entry, static item => item.Key);
        foreach (var ofEntry in missing)
        {
            var stored = await _request.Patience.RunAsync(
                () => SchemaLog.ReadEntryAsync(source, ofEntry.Key, cancellationToken), cancellationToken);
            foreach (var one in stored.Where(one => ofEntry.Contains(one.schemaGuid)))
            {
                waiting.Add(one);
                length += one.content.Text.Length;
                await (length < SchemaTextsAtOnce ? Task.CompletedTask : AppendTextsAsync());
            }
        }

        await (waiting.Count == 0 ? Task.CompletedTask : AppendTextsAsync());
        return Restoration.registryOfCopy(entries, state);

        async Task AppendTextsAsync()
        {
            var number = await AppendAsync(
                SchemaLog.Name, id => codec.EncodeEntry(id, momentMs, [.. waiting], state), cancellationToken);
            waiting.ForEach(one => entries[one.schemaGuid] = number);
            (waiting, length) = ([], 0);
        }
    }

    /// <summary>Appends an entry after the known end of a log, and returns its number.</summary>
    private async Task<long> AppendAsync(
        string name, Func<CommitId, ReadOnlyMemory<byte>> encode, CancellationToken cancellationToken)
    {
        var number = _ends[name] + 1;
        var head = encode(new CommitId(_writer, number));
        await _request.Patience.DoAsync(
            async () =>
            {
                var log = await Store.OpenLogAsync(name, cancellationToken);
                if (await log.TryAppendAsync(number, new ReadOnlySequence<byte>(head), default, cancellationToken)
                    == AppendOutcome.Appended)
                {
                    return;
                }

                var found = await log.ReadHeadsAsync(number - 1, 1, cancellationToken);
                if (found.Count == 0 || !found[0].Head.Span.SequenceEqual(head.Span))
                {
                    throw found.Count == 0
                        ? new StoreUnavailableException($"log {name} has not taken its entry")
                        : Changed();
                }
            },
            cancellationToken);
        return _ends[name] = number;
    }
}
