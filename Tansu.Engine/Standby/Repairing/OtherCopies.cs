using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The other store of a pair and the backups, opened read-only for a repair.</summary>
internal sealed class OtherCopies : IAsyncDisposable
{
    private readonly List<IStore> _stores = [];
    private readonly HashSet<TrackedStore> _diverged = [];

    /// <summary>The copies whose catalog could be read.</summary>
    public List<(StorePlace Place, TrackedStore Store)> All { get; } = [];

    /// <summary>The reason why a copy cannot be searched completely; null if all can.</summary>
    public string? Problem { get; private set; }

    /// <summary>Keeps a store open until the repair ends.</summary>
    public IStore Keep(IStore store)
    {
        _stores.Add(store);
        return store;
    }

    /// <summary>Opens a copy. A failure becomes the <see cref="Problem"/>.</summary>
    public async Task AddAsync(StorePlace place, CancellationToken token)
    {
        try
        {
            var copy = await TrackedStore.ReadAsync(Keep(await place.OpenBothToReadAsync(token)), place.Url, token);
            All.Add((place, copy));
            await copy.RefreshAsync(token);
            if (copy.Catalog.Latest.State.DataStore.TryGet(out var attached) && place.DataUrl is null)
            {
                throw DataStoreConnection.NotGiven(attached.DataStorePlace);
            }
        }
        catch (Exception failure) when (failure is StoreRefusedException or StoreUnavailableException)
        {
            Problem ??= $"{place.Name} may have the data, but cannot be read ({failure.Message.TrimEnd('.')})";
        }
    }

    /// <summary>Compares the histories. A copy of another cluster is a problem, so a typo causes no loss.</summary>
    public async Task CompareAsync(TrackedStore own, CancellationToken token)
    {
        foreach (var (place, copy) in All.ToArray())
        {
            var topics = copy.Catalog.Latest.State.TopicsById.Keys;
            if (copy.Facts.OfCluster != own.Facts.OfCluster
                && !topics.Any(own.Catalog.Latest.State.TopicsById.ContainsKey))
            {
                Problem ??= $"{copy.Url} holds another cluster";
                All.Remove((place, copy));
            }
            else if (Follows(copy, own) && await PairAncestry.OfAsync(own, copy, token) == Ancestry.Diverged)
            {
                NoteDiverged(copy);
            }
        }
    }

    /// <summary>Finds the open store that a standby follows; null if it is unreadable or has diverged.</summary>
    /// <param name="standby">The standby, which was read before the copies.</param>
    /// <param name="token">Abandons the comparison.</param>
    public async Task<(StorePlace, TrackedStore)?> FindSourceAsync(TrackedStore standby, CancellationToken token)
    {
        var found = All.Find(copy => Follows(standby, copy.Store) && copy.Store.Url == standby.Catalog.Note!.OtherUrl);
        if (found.Store is { } source && await PairAncestry.OfAsync(source, standby, token) == Ancestry.Diverged)
        {
            NoteDiverged(source);
        }

        return found.Store is null || Problem is not null ? null : found;
    }

    /// <summary>Returns a shard of each copy. A diverged copy offers only objects, whose names are unique.</summary>
    public List<ShardCopy> ShardsLike(TrackedLog own) =>
    [
        .. from copy in All.Select(static one => one.Store)
           from log in copy.Shards
           where log.Place == own.Place
           let state = _diverged.Contains(copy) ? Shard.initial : log.Latest.State
           select new ShardCopy(copy.Catalog.Latest.State, state, log.Log, copy.Blobs),
    ];

    public async ValueTask DisposeAsync()
    {
        foreach (var store in _stores)
        {
            await store.DisposeAsync();
        }
    }

    private static bool Follows(TrackedStore standby, TrackedStore source) =>
        standby.Catalog.Note is { Role: StoreRole.Following } note && note.OtherId == source.Identity.StoreId
        && source.Catalog.Role == StoreRole.Open && source.Facts.OfCluster == standby.Facts.OfCluster
        && source.Identity.CopyOf == standby.Identity.CopyOf;

    private void NoteDiverged(TrackedStore copy)
    {
        _diverged.Add(copy);
        Problem ??= $"{copy.Url} has diverged from this store";
    }
}
