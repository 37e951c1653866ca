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

        if (place.MovedFrom is { } confirmed && IsAt(place.Beside(confirmed), recordedUrl))
        {
            return Whereabouts.Confirmed;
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

    /// <summary>Inspects the recorded location of a store that is not open yet.</summary>
    public static async Task<Whereabouts> FindAsync(StorePlace place, string recordedUrl, CancellationToken token)
    {
        if (IsAt(place, recordedUrl))
        {
            return Whereabouts.Here;
        }

        await using var store = await place.OpenAsync(token);
        return await FindAsync(place, await TrackedStore.ReadAsync(store, place.Url, token), recordedUrl, token);
    }

    /// <summary>Checks that a step of a starting broker does not join a copy with its original's partner.</summary>
    /// <exception cref="StoreRefusedException">A store is a copy, or may be one.</exception>
    public static async Task RequirePartnersAsync(
        StoreStep step, StorePlace first, StorePlace second, CancellationToken token)
    {
        var both = await Task.WhenAll(LocateAsync(first, second), LocateAsync(second, first));
        if (PairMachine.confine(step, both[0].Found, both[1].Found) == StoreStep.RefuseCopy)
        {
            throw new StoreRefusedException(both.MaxBy(static one => one.Found).Problem);
        }

        async Task<(Whereabouts Found, string Problem)> LocateAsync(StorePlace place, StorePlace partner)
        {
            await using var store = await place.OpenToReadAsync(token);
            var recordedUrl = (await PairLocations.ReadAsync(store, token))?.OwnUrl ?? "";
            var found = await FindAsync(place, recordedUrl, token);
            return (found, Explain(place.Name, recordedUrl, partner.Name, isProven: found == Whereabouts.Copied));
        }
    }

    /// <summary>Checks that an unreachable store, which may be a copy, has the URL of the open one's partner.</summary>
    /// <exception cref="StoreUnavailableException">The open store has recorded another partner.</exception>
    public static async Task RequireRecordedAsync(StorePlace away, StorePlace open, CancellationToken token)
    {
        await using var store = await open.OpenToReadAsync(token);
        var partnerUrl = (await PairLocations.ReadAsync(store, token))?.PartnerUrl ?? "";
        var found = IsAt(away, partnerUrl) ? Whereabouts.Here : Whereabouts.Unverified;
        if (PairMachine.confine(StoreStep.UseSecond, found, Whereabouts.Here) == StoreStep.RefuseCopy)
        {
            throw new StoreUnavailableException(
                $"{away.Name} is unreachable and may be a copy, because {open.Name} is paired with {partnerUrl}. "
                + $"To run on {open.Name}, specify it as --storage-engine.");
        }
    }

    /// <summary>Checks that an empty store does not displace the working standby of an open store.</summary>
    /// <exception cref="StoreRefusedException">The open store has another standby.</exception>
    public static async Task RequireVacancyAsync(
        StorePlace empty, StorePlace open, StoreFacts facts, CancellationToken token)
    {
        await using var store = await open.OpenToReadAsync(token);
        if (await PairLocations.ReadAsync(store, token) is { } known
            && !IsAt(empty, known.PartnerUrl)
            && await TryReadAsync(open.Beside(known.PartnerUrl), known.PartnerId, token) is { } partner
            && partner.CatalogRole == StoreRole.Following
            && !PairMachine.isSuperseded(partner, facts))
        {
            throw new StoreRefusedException(
                $"{empty.Name} holds no cluster, and {open.Name} holds one whose standby is {known.PartnerUrl}. For a "
                + $"new cluster, use another --standby-store. To run on {open.Name}, make it the --storage-engine.");
        }
    }

    /// <summary>Reads the facts of a certain store; null if the location has another one, or cannot be read.</summary>
    public static async Task<StoreFacts?> TryReadAsync(StorePlace place, Guid id, CancellationToken token)
    {
        using var late = new CancellationTokenSource(Patience, place.Clock);
        var looking = place.LookAsync(readsAll: false, late.Token);
        await looking.WaitAsync(Patience, place.Clock, token).Settled();
        var facts = looking.IsCompletedSuccessfully ? (await looking).Facts : null;
        return facts?.OwnStoreId == id ? facts : null;
    }

    /// <summary>Whether the recorded location needs no inspection.</summary>
    public static bool IsAt(StorePlace place, string recordedUrl) =>
        recordedUrl.Length == 0 || StoreUrl.AddressOf(recordedUrl) == StoreUrl.AddressOf(place.Name);

    /// <summary>Explains why a copy, or a possible copy, is not paired with its original's partner.</summary>
    public static string Explain(string url, string recordedUrl, string partnerUrl, bool isProven) =>
        (isProven ? $"{url} is a copy of {recordedUrl}" : $"{url} may be a copy of {recordedUrl}, which cannot be read")
        + $". {partnerUrl} is paired with that store, and is left untouched. Give a copy a new, empty store as "
        + $"--standby-store, or none. If the store has moved, restart with --store-moved-from {recordedUrl}";

    private static async Task<Whereabouts> LookAsync(
        StorePlace recorded, StoreFacts own, string probe, CancellationToken token)
    {
        await using var store = await recorded.OpenToReadAsync(token);
        var identity = await ClusterIdentity.FindAsync(store, token);
        if (identity is null || ClusterIdentity.NameOf(identity) != own.OfCluster || identity.StoreId != own.OwnStoreId)
        {
            return Whereabouts.Moved;
        }

        return await store.FirstBlobs.ListAsync(probe, token).AnyAsync(token) ? Whereabouts.Here : Whereabouts.Copied;
    }
}
