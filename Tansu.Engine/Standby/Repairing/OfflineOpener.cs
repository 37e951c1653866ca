using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>
/// Opens a cluster's stores for a check, a repair or a drill. With a wrong or missing data store every segment would
/// seem lost, so the metadata log is read first.
/// </summary>
/// <param name="given">The stores that the operator has specified.</param>
/// <param name="patience">The time for which requests are retried while a store is unavailable.</param>
public sealed class OfflineOpener(StorePlace given, StorePatience patience)
{
    private ClusterObject _identity = new();
    private DataStore? _attached;

    /// <summary>Whether the metadata log could be read. If not, no records may be discarded.</summary>
    public bool IsKnown { get; private set; }

    /// <summary>The log store, with the data store if the metadata log records one.</summary>
    public StorePlace Place => _attached is null ? given.Beside(given.Url) : given;

    internal StorePatience Patience => patience;

    /// <summary>Locates another copy. A data store that this cluster does not use may belong to it.</summary>
    public StorePlace Beside(string other) => given.Beside(other, _attached is null ? given.DataUrl : null);

    /// <summary>Makes a checker of these stores, with its <see cref="StoreChecker.OnProgress"/>.</summary>
    public StoreChecker NewChecker(Action<string, long, long>? onProgress) =>
        new(OpenAsync, patience) { OnProgress = onProgress };

    /// <summary>Compares the given data store with the metadata log. Call this before any check or repair.</summary>
    /// <returns>The finding if the data store has no label, so that nothing else can be checked; else null.</returns>
    /// <exception cref="StoreRefusedException">The data store is wrong, or not given.</exception>
    public async Task<Finding?> FindAsync(CancellationToken cancellationToken)
    {
        var store = await patience.OpenAsync(() => OpenLogStoreAsync(StoreOptions.Reading), cancellationToken);
        await using (var opened = new CheckedStore(store))
        {
            try
            {
                _identity = await ClusterIdentity.ReadAsync(store, cancellationToken);
                var named = (await opened.OpenCatalogAsync(cancellationToken)).Current.State.DataStore;
                (_attached, IsKnown) = (named.IsSome ? named.Value : null, true);
            }
            catch (StoreRefusedException)
            {
                // The check reports this.
            }
        }

        if (_attached is null)
        {
            return null;
        }

        await using var data = given.DataUrl is null
            ? throw DataStoreConnection.NotGiven(_attached.DataStorePlace)
            : Connect(StoreOptions.Reading);
        if (await patience.RunAsync(() => data.IsUnlabelledAsync(cancellationToken), cancellationToken))
        {
            return new Finding(null, $"the data store {data.Description} is empty, or has lost its label")
            {
                Repair =
                    $"Adopt {data.Description} as this cluster's data store ({_attached.DataStorePlace}). Do so only "
                    + "if it has the objects, or if they are permanently lost.",
            };
        }

        await patience.RunAsync(() => data.ConnectAsync(cancellationToken), cancellationToken);
        return null;
    }

    /// <summary>Carries out the repair of the finding of <see cref="FindAsync"/>.</summary>
    public async Task RepairAsync(CancellationToken cancellationToken)
    {
        await using var data = Connect(StoreOptions.Default);
        await patience.DoAsync(() => data.AdoptAsync(cancellationToken), cancellationToken);
    }

    /// <summary>Opens the log store, together with the cluster's data store or its parent, if it has one.</summary>
    internal async Task<IStore> OpenAsync(StoreOptions options)
    {
        var first = await OpenLogStoreAsync(options);
        try
        {
            if (_attached is not null)
            {
                return new TwoStores(first, Connect(options));
            }

            var parent = await ForkParent.OpenAsync(
                first, _identity, StoreUrl.OpenAsync, TimeProvider.System, CancellationToken.None);
            return parent?.Join(first) ?? first;
        }
        catch
        {
            await first.DisposeAsync();
            throw;
        }
    }

    private Task<IStore> OpenLogStoreAsync(StoreOptions options) => given.Opener(given.Url, options, default);

    private DataStoreConnection Connect(StoreOptions options)
    {
        var data = new DataStoreConnection(
            _ => DataStoreConnection.OpenAsync(given.DataUrl!, options, default, given.Opener), TimeProvider.System);
        data.Expect(ClusterIdentity.NameOf(_identity), (_attached!.DataStoreId, _attached.DataStorePlace));
        return data;
    }
}
