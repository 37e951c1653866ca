using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Guards;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;

namespace Tansu.Engine.Standby;

/// <summary>The parts of an open cluster that following reads.</summary>
internal sealed record FollowedCluster(
    IStore Store, ClusterObject Identity, CatalogLog Catalog, ShardSet Shards, SchemaRegistry Schemas)
{
    /// <summary>Gives the replicas' states to the open logs of a tracked store.</summary>
    public void ShareStates(TrackedStore tracked)
    {
        tracked.Catalog.Learn(Catalog.Replica.Current);
        foreach (var (log, replica) in tracked.Shards.Zip(Shards))
        {
            log.Learn(replica.Current);
        }

        if (Schemas.Log is { } schemas)
        {
            tracked.Schemas?.Learn(schemas.Replica.Current);
        }
    }
}

/// <summary>An open standby and its follower, which learns the source's states from the broker's replicas.</summary>
internal sealed class StandbySession : IAsyncDisposable
{
    private readonly FollowedCluster _cluster;
    private readonly TimeSpan _timeout;
    private readonly Dictionary<string, IDisposable> _followed = new(StringComparer.Ordinal);

    private StandbySession(FollowedCluster cluster, FollowScope scope, TimeSpan timeout)
    {
        (_cluster, _timeout) = (cluster, timeout);
        Follower = new Follower(scope, LookAsync);
    }

    public Follower Follower { get; }

    public TrackedStore Source => Follower.Scope.Source;

    public TrackedStore Target => Follower.Scope.Target;

    /// <summary>Opens the standby, and makes one of an empty store.</summary>
    /// <exception cref="RestoreException">The cluster can have no standby, or the store belongs to another.</exception>
    public static async Task<StandbySession> OpenAsync(
        FollowedCluster cluster, StorePair stores, FollowOptions options, TimeSpan timeout, CancellationToken token)
    {
        if (cluster.Identity.ParentUrl.Length > 0)
        {
            throw new RestoreException(
                "A fork cannot have a standby. Convert it to an independent cluster with `tansu restore`.");
        }

        var store = await stores.Other.OpenAsync(token);
        try
        {
            await CreateAsync(store, cluster.Identity, options, token);
            var source = await TrackedStore.OpenAsync(cluster.Store, stores.Own.Url, cluster.Identity, token);
            var target = await TrackedStore.ReadAsync(store, stores.Other.Url, token);
            if (target.Facts.OfCluster != source.Facts.OfCluster)
            {
                throw new RestoreException(FollowGate.ExplainStranger(target.Url));
            }

            await ClusterGuard.CompareAsync(store, options.OnNotice, isReadOnly: false, token);
            await target.RequireWholeAsync(token);
            return new StandbySession(cluster, new(source, target, options) { SourcePlace = stores.Own }, timeout);
        }
        catch
        {
            await store.DisposeAsync();
            throw;
        }
    }

    /// <summary>Whether the replicas know an entry that the standby lacks. Makes no request.</summary>
    /// <param name="hasPeers">Whether linked brokers rely on this one, so that it has to hear of their entries.</param>
    public bool HasNews(bool hasPeers)
    {
        var hadPeers = _followed.Count > 0;
        if (hasPeers)
        {
            Follow(_cluster.Catalog.Replica.Status.Name, _cluster.Catalog.Replica.Follow);
            _cluster.Shards.ToList().ForEach(shard => Follow(shard.Status.Name, shard.Follow));
            if (_cluster.Schemas.Log is { } schemas)
            {
                Follow(SchemaLog.Name, schemas.Replica.Follow);
            }
        }
        else
        {
            StopHearing();
        }

        Learn();
        return hasPeers != hadPeers || !Follower.IsCurrent;

        void Follow(string name, Func<IDisposable> begin) =>
            _followed[name] = _followed.GetValueOrDefault(name) ?? begin();
    }

    /// <summary>Closes the source's catalog. A replica that has met any note fails, so no old plan closes it.</summary>
    public async Task CloseCatalogAsync(CancellationToken token)
    {
        var note = Target.NoteForOther(StoreRole.Closed);
        while (!await Source.Catalog.TryNoteAsync(note, Follower.Scope.Options.NowMs, token))
        {
            await _cluster.Catalog.CatchUpAsync(_timeout);
            Learn();
        }
    }

    /// <summary>Takes over the states that the replicas have.</summary>
    public void Learn() => _cluster.ShareStates(Source);

    public ValueTask DisposeAsync()
    {
        StopHearing();
        return Target.Store.DisposeAsync();
    }

    /// <summary>Gives an empty store the cluster's identity, with an id of its own.</summary>
    public static async Task CreateAsync(
        IStore store, ClusterObject of, FollowOptions options, CancellationToken token)
    {
        await ClusterGuard.RestoreAsync(store, options.OnNotice, token);
        if (await store.FindClusterAsync(token) is not null)
        {
            return;
        }

        await (store.Limits.NeedsVerification
            ? StoreVerifier.CheckAsync(store.First, options.Patience, token)
            : Task.CompletedTask);
        var identity = ClusterIdentity.Propose(of.ClusterId, of.ShardCount, FormatLevel.Highest, options.TimeProvider);
        (identity.CreatedAtMs, identity.CopyOf, identity.StoreId) = (of.CreatedAtMs, of.CopyOf, RandomGuid.Next());
        await store.GetOrCreateClusterAsync(ClusterIdentity.Encode(identity), token);
    }

    private void StopHearing()
    {
        _followed.Values.ToList().ForEach(static following => following.Dispose());
        _followed.Clear();
    }

    private async Task LookAsync(bool atShards, CancellationToken token)
    {
        // An entry is in the store before its writer's replica has it, but no effect of it is.
        var reading = atShards
            ? _cluster.Catalog.CatchUpWithShardsAsync(_timeout)
            : _cluster.Catalog.CatchUpAsync(_timeout);
        await Task.WhenAll(reading, ReadSchemasAsync()).WaitAsync(token);
        Learn();
        if (Source.LacksLogsOf(Source.Catalog.Latest.State))
        {
            await Source.OpenLogsAsync(token);
            await LookAsync(atShards: true, token);
        }

        async Task ReadSchemasAsync() => _ = Source.Schemas is null ? null : await _cluster.Schemas.ReadAsync();
    }
}
