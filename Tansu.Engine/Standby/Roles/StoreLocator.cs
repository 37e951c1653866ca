using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Standby;

/// <summary>Tells a copy of a store from the original, which may have been moved or have several URLs.</summary>
internal static class StoreLocator
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    /// <summary>Inspects the location that a pair has recorded for a store. Writes nothing to another store.</summary>
    /// <param name="place">The store's current location.</param>
    /// <param name="store">The store, opened for writing.</param>
    /// <param name="recordedUrl">The recorded location; empty if there is none.</param>
    /// <param name="token">Cancels the inspection.</param>
    public static async Task<Whereabouts> FindAsync(
        StorePlace place, TrackedStore store, string recordedUrl, CancellationToken token)
    {
        if (IsAt(place, recordedUrl))
        {
            return Whereabouts.Here;
        }

        // Two URLs lead to one store only if an object written through one appears under the other.
        var probe = $"standby/probe-{RandomGuid.Next():N}";
        await store.Store.FirstBlobs.PutAsync(probe, ReadOnlySequence<byte>.Empty, token);
        using var late = new CancellationTokenSource(Patience, place.Clock);
        var looking = LookAsync(place.Beside(recordedUrl), store.Facts, probe, late.Token);
        await looking.WaitAsync(Patience, place.Clock, token).Settled();
        await store.Store.FirstBlobs.DeleteAsync([probe], token);
        return looking.IsCompletedSuccessfully ? await looking
            : looking.Exception?.InnerException is StoreRefusedException { IsAbsent: true } ? Whereabouts.Moved
            : Whereabouts.Unverified;
    }

    /// <summary>Whether the recorded location needs no inspection.</summary>
    public static bool IsAt(StorePlace place, string recordedUrl) =>
        recordedUrl.Length == 0 || recordedUrl.TrimEnd('/') == place.Name.TrimEnd('/');

    private static async Task<Whereabouts> LookAsync(
        StorePlace recorded, StoreFacts own, string probe, CancellationToken token)
    {
        await using var store = await recorded.OpenToReadAsync(token);
        var stored = await store.FindClusterAsync(token);
        var identity = stored is null ? null : ClusterIdentity.Decode(stored, store.Description);
        if (identity is null || ClusterIdentity.NameOf(identity) != own.OfCluster || identity.StoreId != own.OwnStoreId)
        {
            return Whereabouts.Moved;
        }

        return await store.FirstBlobs.ListAsync(probe, token).AnyAsync(token) ? Whereabouts.Here : Whereabouts.Copied;
    }
}
