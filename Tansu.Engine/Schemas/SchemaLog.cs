using Tansu.Adapters.Stores;
using Tansu.Domain.Schemas;
using Tansu.Engine.Guards;
using Tansu.Engine.Nodes;
using Tansu.Log;

namespace Tansu.Engine.Schemas;

using RegistryReplica = Replica<RegistryState, RegistryCommand, RegistryEvent, RegistryReply>;

/// <summary>The open log of schemas: its replica, its mark, and a cache of the texts in its entries.</summary>
internal sealed class SchemaLog : ICommitObserver<RegistryEvent>, IAsyncDisposable
{
    public const string Name = StoredLog.SchemasName;

    /// <summary>Entries stay small, since reading one text reads its whole entry.</summary>
    private const int MaxCommandsPerEntry = 64;
    private const int MaxHeadBytes = 4 * 1024 * 1024;

    private static readonly EntryCodec<RegistryState, RegistryEvent> Codec = new(new RegistryCodec(), Name);

    private readonly IEventLog _log;
    private readonly SchemaCache<(Guid, long), SchemaContent> _texts;
    private readonly SemaphoreSlim _reads = new(4);
    private CatalogNews? _news;

    private SchemaLog(IEventLog log, long cacheBytes) => (_log, _texts) = (log, new(cacheBytes));

    public RegistryReplica Replica { get; private set; } = null!;

    public LogGuard? Guard { get; private set; }

    /// <summary>Opens the log, and creates it if the store has none.</summary>
    /// <exception cref="StoreRefusedException">The log is damaged, or has lost entries.</exception>
    /// <exception cref="StoreUnavailableException">The store cannot be reached now.</exception>
    public static async Task<SchemaLog> OpenAsync(
        IStore store,
        CommonOptions options,
        ReplicaOptions replicaOptions,
        long cacheBytes,
        bool isCopy,
        CancellationToken cancellationToken)
    {
        var log = await store.OpenLogAsync(Name, cancellationToken);
        var opened = new SchemaLog(log, store.Limits.Forgets ? long.MaxValue : cacheBytes);
        var guard = LogGuard.Begin(store, Name, options with { Patience = StorePatience.None }, cancellationToken);
        replicaOptions = replicaOptions with
        {
            MaxCommandsPerEntry = MaxCommandsPerEntry,
            MaxHeadBytes = MaxHeadBytes,
            CommitInterval = TimeSpan.Zero,
            Patience = StorePatience.None,
            OnSnapshot = null,
        };
        var decider = new RegistryDecider(isCopy);
        var replica = await RegistryReplica.OpenAsync(
            log, store.PayloadBlobs, decider, new RegistryCodec(), opened, replicaOptions, cancellationToken);
        try
        {
            await LateLog.RequireSameStoreAsync(replica.Current.Note, replicaOptions);
            await (guard?.ProveAtStartAsync(
                    replica, static () => Task.FromResult<string?>(null), catchUpAsync: null, cancellationToken)
                ?? Task.CompletedTask);
        }
        catch
        {
            // The next request tries again, and its state counts anew.
            await replica.DisposeAsync();
            replicaOptions.StateBudget.Add(Domain.StateSize.Zero - replica.Current.Size);
            guard?.Dispose();
            throw;
        }

        (opened.Replica, opened.Guard) = (replica, guard);
        opened._news = store.Limits.IsShared ? new CatalogNews(() => replica.Age, replica.RefreshAsync, options.StoreTimeout) : null;
        return opened;
    }

    /// <summary>Reads the schemas that an entry has stored.</summary>
    /// <exception cref="EntryMissingException">The store has no such entry.</exception>
    /// <exception cref="StoreRefusedException">The entry is damaged.</exception>
    public static async Task<IEnumerable<RegistryEvent.SchemaStored>> ReadEntryAsync(
        IEventLog log, long entry, CancellationToken cancellationToken)
    {
        var heads = await log.ReadHeadsAsync(entry - 1, 1, cancellationToken);
        return heads.Count > 0
            ? Codec.DecodeEntry(heads[0]).Events.OfType<RegistryEvent.SchemaStored>()
            : throw new EntryMissingException(Name, entry);
    }

    /// <summary>Completes once the state is at most this old, or soon if the store does not answer.</summary>
    public Task NotOlderThanAsync(TimeSpan maxAge) => _news?.NotOlderThanAsync(maxAge) ?? Task.CompletedTask;

    /// <summary>Gets a schema's content from the cache, or else from its entry.</summary>
    /// <exception cref="StoreRefusedException">The entry is damaged or lost.</exception>
    public async ValueTask<SchemaContent> ContentAsync(Guid guid, long entry, CancellationToken cancellationToken)
    {
        if (_texts.Find((guid, entry)) is { } cached)
        {
            return cached;
        }

        await _reads.WaitAsync(cancellationToken);
        try
        {
            var found = _texts.Find((guid, entry));
            foreach (var stored in found is null ? await ReadEntryAsync(_log, entry, cancellationToken) : [])
            {
                Keep(entry, stored);
                found = stored.schemaGuid == guid ? stored.content : found;
            }

            return found ?? throw new EntryMissingException(Name, entry);
        }
        catch (EntryMissingException missing)
        {
            throw new StoreRefusedException(
                $"entry {entry} of log {Name} with the schema {guid} is missing. Restore it from a backup.", missing);
        }
        finally
        {
            _reads.Release();
        }
    }

    public void OnAppending(long entryNumber, IReadOnlyList<RegistryEvent> events, IReadOnlyList<WrittenPayload> written)
    {
    }

    public void OnCommitted(long entryNumber, IReadOnlyList<RegistryEvent> events, bool isPrepared)
    {
        foreach (var stored in events.OfType<RegistryEvent.SchemaStored>())
        {
            Keep(entryNumber, stored);
        }
    }

    public void OnPublished(IReadOnlyList<RegistryEvent> events, bool isOwn) => Guard?.OnPublished();

    public void OnSkipped()
    {
    }

    public async ValueTask DisposeAsync()
    {
        Guard?.Dispose();
        await Replica.DisposeAsync();
    }

    private void Keep(long entry, RegistryEvent.SchemaStored stored) => _texts.Add(
        (stored.schemaGuid, entry),
        stored.content,
        2L * (stored.content.Text.Length + stored.content.Metadata.Length + stored.content.RuleSet.Length
            + stored.content.References.Sum(static one => one.Name.Length + one.Subject.Length + 50)));
}
