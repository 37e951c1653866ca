using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;

/// <summary>Makes sure that a starting broker has its cluster's data store, or gives the cluster one.</summary>
internal static class DataStoreAttachment
{
    /// <summary>A start goes on without the cluster's data store after this time.</summary>
    private static readonly TimeSpan StartPatience = TimeSpan.FromSeconds(5);

    /// <summary>Checks the label of the data store, or labels an empty one if the cluster has none yet.</summary>
    /// <exception cref="StoreRefusedException">The store is wrong.</exception>
    public static async Task ConnectAsync(
        DataStoreConnection data,
        ClusterObject identity,
        CatalogState catalog,
        ClusterOptions options,
        CancellationToken cancellationToken)
    {
        if (!catalog.DataStore.TryGet(out var attached))
        {
            data.Expect(ClusterIdentity.NameOf(identity), attached: null);
            await options.Patience.RunAsync(() => data.ConnectAsync(cancellationToken), cancellationToken);
            return;
        }

        data.Expect(ClusterIdentity.NameOf(identity), (attached.DataStoreId, attached.DataStorePlace));
        try
        {
            await data.ConnectAsync(cancellationToken).WaitAsync(StartPatience, options.TimeProvider, cancellationToken);
        }
        catch (Exception away) when (away is TimeoutException or StoreUnavailableException { IsDenial: false })
        {
            options.OnNotice?.Invoke(
                $"the data store is unavailable ({away.Message.TrimEnd('.')}); only new records can be read until it "
                + "recovers");
        }
    }

    /// <summary>Names a new data store in the catalog. No object may be written there before.</summary>
    /// <exception cref="StoreRefusedException">Another broker has given the cluster another data store.</exception>
    /// <exception cref="StoreUnavailableException">The first store has not answered in time.</exception>
    public static async Task AttachAsync(DataStoreConnection data, CatalogReplica catalog, Node self, ClusterOptions options)
    {
        var (id, place) = data.Attached!.Value;
        if (catalog.Current.State.DataStore.IsNone)
        {
            var actor = new Actor($"Broker:{self.Id}", self.Host);
            var command = CatalogCommand.NewAudited(actor, CatalogCommand.NewAttachDataStore(new DataStore(id, place)));
            try
            {
                var reply = await catalog.SubmitAsync(command, Payload.None, options.StoreTimeout);
                foreach (var change in ((CatalogReply.AuditedReply)reply).changes)
                {
                    options.OnAudited?.Invoke(actor, change);
                }
            }
            catch (TimeoutException late)
            {
                throw new StoreUnavailableException(
                    "timed out registering the data store in the metadata log: restart the broker.", late);
            }
        }

        var attached = catalog.Current.State.DataStore.Value;
        if (attached.DataStoreId != id)
        {
            throw DataStoreConnection.NotGiven(attached.DataStorePlace);
        }
    }
}
