using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Checking;

/// <summary>
/// Opens a cluster's stores for a check or a repair. With a wrong or missing data store every segment would seem lost,
/// so the catalog is asked first.
/// </summary>
/// <param name="openFirstAsync">Opens the store of the logs.</param>
/// <param name="openDataAsync">Opens the data store; null if none is given.</param>
/// <param name="patience">The time for which requests are tried again while a store fails.</param>
public sealed class DataStoreCheck(
    Func<StoreOptions, Task<IStore>> openFirstAsync, Func<StoreOptions, Task<IStore>>? openDataAsync, StorePatience patience)
{
    internal static readonly StoreOptions Reading =
        new() { IsReadOnly = true, IsBesideBroker = true, OnDamage = static _ => { } };

    private ClusterObject _identity = new();
    private DataStore? _attached;

    /// <summary>Whether the catalog could be read. If not, no records may be given up.</summary>
    public bool IsKnown { get; private set; }

    /// <summary>Whether the catalog names a data store.</summary>
    public bool IsAttached => _attached is not null;

    /// <summary>Compares the given data store with the catalog. Call this before <see cref="OpenAsync"/>.</summary>
    /// <returns>The finding if the data store has no label, so that nothing else can be checked; else null.</returns>
    /// <exception cref="StoreRefusedException">The data store is wrong, or not given.</exception>
    public async Task<Finding?> FindAsync(CancellationToken cancellationToken)
    {
        await using (var opened = new CheckedStore(await patience.RunAsync(() => openFirstAsync(Reading), cancellationToken), patience))
        {
            try
            {
                _identity = await opened.ReadIdentityAsync(cancellationToken);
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

        await using var data = openDataAsync is null
            ? throw DataStoreConnection.NotGiven(_attached.DataStorePlace)
            : Connect(Reading);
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

    /// <summary>Opens the first store, together with the cluster's data store or its parent, if it has one.</summary>
    public async Task<IStore> OpenAsync(StoreOptions options)
    {
        var first = await openFirstAsync(options);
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

    private DataStoreConnection Connect(StoreOptions options)
    {
        var data = new DataStoreConnection(_ => openDataAsync!(options), TimeProvider.System);
        data.Expect(ClusterIdentity.NameOf(_identity), (_attached!.DataStoreId, _attached.DataStorePlace));
        return data;
    }
}
