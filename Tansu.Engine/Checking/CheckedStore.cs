using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Checking;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;
using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>
/// A store that a check or a repair has opened, with the replicas that they need. No node is registered, and nothing
/// runs in the background.
/// </summary>
internal sealed class CheckedStore(IStore store) : IAsyncDisposable
{
    /// <summary>The longest time to wait for a command, or for the end of a log.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromMinutes(1);

    private readonly List<IAsyncDisposable> _replicas = [];
    private TimeProvider _clock = TimeProvider.System;

    public IStore Store => store;

    /// <summary>
    /// Makes the entries of an <see cref="UnusedCopy"/> keep the time of its moment. With a later time, a restore
    /// would take it for newer than its source.
    /// </summary>
    public async Task KeepMomentOfCopyAsync(CancellationToken cancellationToken)
    {
        var identity = await ClusterIdentity.ReadAsync(store, cancellationToken);
        if (identity.CopyOf.Length > 0
            && UnusedCopy.Is(identity, (await OpenCatalogAsync(cancellationToken)).Current.State))
        {
            _clock = new LogTime();
        }
    }

    /// <summary>Opens the catalog, and reads it to its end.</summary>
    public async Task<CatalogReplica> OpenCatalogAsync(CancellationToken cancellationToken)
    {
        var identity = await ClusterIdentity.ReadAsync(store, cancellationToken);
        var settings = new CatalogSettings(identity.ShardCount, int.MaxValue);
        var decider = new CatalogDecider(settings, identity.FormatLevel);
        return await OpenAsync(StoredLog.CatalogName, decider, new CatalogCodec(settings), cancellationToken);
    }

    /// <summary>Opens a shard, and reads it to its end. The reader has no cache.</summary>
    public async Task<(ShardReplica Replica, RecordsReader Reader)> OpenShardAsync(
        string name, CancellationToken cancellationToken)
    {
        // Settings affect only the decisions about producers, groups and transactions, and none are made here.
        var settings = new ShardSettings(long.MaxValue, GroupSettings.Default, TransactionSettings.Default);
        var identity = await ClusterIdentity.ReadAsync(store, cancellationToken);
        var decider = new ShardDecider(settings, ClusterIdentity.FirstLevel(identity, ShardNames.IndexOf(name)));
        var replica = await OpenAsync(name, decider, new ShardCodec(), cancellationToken);
        var log = await store.OpenLogAsync(name, cancellationToken);
        return (replica, new RecordsReader(0, log, store.Blobs, new RecordCache(0), 0));
    }

    /// <summary>Reads the log of schemas to its end.</summary>
    public async Task<Published<RegistryState>> ReadSchemasAsync(CancellationToken cancellationToken) =>
        (await OpenAsync(SchemaLog.Name, new RegistryDecider(), new RegistryCodec(), cancellationToken)).Current;

    public async ValueTask DisposeAsync()
    {
        foreach (var replica in _replicas)
        {
            await replica.DisposeAsync();
        }

        await store.DisposeAsync();
    }

    private async Task<Replica<TState, TCommand, TEvent, TReply>> OpenAsync<TState, TCommand, TEvent, TReply>(
        string name,
        IDecider<TState, TCommand, TEvent, TReply> decider,
        ILogCodec<TState, TEvent> codec,
        CancellationToken cancellationToken)
        where TState : class
    {
        var options = new ReplicaOptions
        {
            IsShared = store.Limits.IsShared,
            Trims = false,
            ReadsStandby = true,
            TimeProvider = _clock,
            MaxBackoff = TimeSpan.FromMilliseconds(50),
        };
        var log = await store.OpenLogAsync(name, cancellationToken);
        var replica = await Replica<TState, TCommand, TEvent, TReply>.OpenAsync(
            log, store.Blobs, decider, codec, new NoObserver<TEvent>(), options, cancellationToken);
        _replicas.Add(replica);
        await replica.CatchUpAsync(Timeout).WaitAsync(cancellationToken);
        return replica;
    }

    /// <summary>A clock that is always behind, so that a replica takes the time of its log's last entry.</summary>
    private sealed class LogTime : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch;
    }
}
