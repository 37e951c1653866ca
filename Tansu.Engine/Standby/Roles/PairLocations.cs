using System.Buffers;
using System.Text;
using Tansu.Adapters.Stores;

namespace Tansu.Engine.Standby;

/// <summary>
/// The URLs under which a store and its partner were last paired, without secrets. An open store has no note with them,
/// so each store keeps them in an object. A copy of the store thus leads to its original.
/// </summary>
internal sealed record PairLocations(string OwnUrl, string PartnerUrl, Guid PartnerId)
{
    private const string Name = "standby/locations";
    private const int MaxBytes = 64 * 1024;

    /// <summary>Reads a store's locations; null if they are missing or malformed.</summary>
    public static async Task<PairLocations?> ReadAsync(IStore store, CancellationToken token)
    {
        var found = await store.FirstBlobs.ListAsync(Name, token).FirstOrDefaultAsync(token);
        if (found.Length is 0 or > MaxBytes)
        {
            return null;
        }

        var content = new byte[found.Length];
        try
        {
            await store.FirstBlobs.ReadAsync(Name, 0, content, token);
        }
        catch (Exception failure) when (failure is BlobMissingException or StoreRefusedException { IsDamage: true })
        {
            return null;
        }

        return Encoding.UTF8.GetString(content).Split('\n') is [var own, var partner, var id]
            && Guid.TryParse(id, out var partnerId)
            ? new PairLocations(own, partner, partnerId)
            : null;
    }

    /// <summary>Records the current locations in a store, unless it has them.</summary>
    public static async Task WriteAsync(TrackedStore store, TrackedStore partner, CancellationToken token)
    {
        var partnerId = partner.Identity.StoreId;
        if (await ReadAsync(store.Store, token) != new PairLocations(store.Url, partner.Url, partnerId))
        {
            var content = Encoding.UTF8.GetBytes($"{store.Url}\n{partner.Url}\n{partnerId}");
            await store.Store.FirstBlobs.PutAsync(Name, new ReadOnlySequence<byte>(content), token);
        }
    }
}
