using System.Buffers;
using System.Text;
using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Standby;

/// <summary>
/// The URLs under which a store and its partner were last paired, without secrets. An open store has no note with them,
/// so each store keeps them in an object. A copy of the store thus leads to its original.
/// </summary>
internal sealed record PairLocations(string OwnUrl, string PartnerUrl, Guid PartnerId)
{
    private const string Name = "standby/locations";

    /// <summary>A second copy beside the marks, which survives the loss of all data objects.</summary>
    private const string SpareName = "pair/locations";

    private const int MaxBytes = 64 * 1024;
    private const int MaxFormer = 32;

    /// <summary>The partners that were detached or replaced. They keep their records until they are deleted.</summary>
    public string[] FormerUrls { get; init; } = [];

    /// <summary>The partner's description, which tells buckets of one name at different endpoints apart.</summary>
    public string PartnerPlace { get; init; } = "";

    private string Text => string.Join('\n', [OwnUrl, PartnerUrl, $"{PartnerId}", PartnerPlace, .. FormerUrls]);

    /// <summary>Reads a store's locations; null if they are missing or malformed.</summary>
    public static Task<PairLocations?> ReadAsync(IStore store, CancellationToken token) =>
        ReadAsync(store, ifCorrupt: null, token);

    /// <summary>Reads a store's locations; null if they are missing.</summary>
    public static Task<PairLocations?> ReadAsync(IStore store, PairLocations? ifCorrupt, CancellationToken token) =>
        ReadAsync(store.FirstBlobs, Name, ifCorrupt, token);

    /// <summary>Reads the locations of a damaged store, from either copy.</summary>
    public static async Task<PairLocations?> SalvageAsync(IStore store, CancellationToken token) =>
        await ReadAsync(store, token)
        ?? (store.Marks is { } marks ? await ReadAsync(marks, SpareName, ifCorrupt: null, token) : null);

    private static async Task<PairLocations?> ReadAsync(
        IBlobStore blobs, string name, PairLocations? ifCorrupt, CancellationToken token)
    {
        var found = await blobs.ListAsync(name, token).FirstOrDefaultAsync(token);
        if (found.Length is 0 or > MaxBytes)
        {
            return found == default ? null : ifCorrupt;
        }

        var content = new byte[found.Length];
        try
        {
            await blobs.ReadAsync(name, 0, content, token);
        }
        catch (Exception failure) when (failure is BlobMissingException or StoreRefusedException { IsDamage: true })
        {
            return ifCorrupt;
        }

        var lines = Encoding.UTF8.GetString(content).Split('\n');
        return lines is [var own, var partner, var id, var at, .. var former]
            && Guid.TryParse(id, out var partnerId)
            ? new PairLocations(own, partner, partnerId) { PartnerPlace = at, FormerUrls = former }
            : ifCorrupt;
    }

    /// <summary>Records the current locations in both stores, unless they have them.</summary>
    public static async Task WriteAsync(TrackedStore source, TrackedStore target, CancellationToken token)
    {
        var known = await Task.WhenAll(ReadAsync(source.Store, token), ReadAsync(target.Store, token));
        var replaced = known[0]?.PartnerId == target.Identity.StoreId ? known[0] : known[0]?.Detached();
        string[] former = [.. (replaced?.FormerUrls ?? []).Except([source.Url, target.Url])];
        await Task.WhenAll(UpdateAsync(source, target, known[0]), UpdateAsync(target, source, known[1]));

        Task UpdateAsync(TrackedStore store, TrackedStore partner, PairLocations? stored)
        {
            var current = new PairLocations(store.Url, partner.Url, partner.Identity.StoreId)
            {
                PartnerPlace = partner.Store.Description,
                FormerUrls = former,
            };
            return current.Text == stored?.Text ? Task.CompletedTask : current.SaveAsync(store.Store, token);
        }
    }

    /// <summary>Returns another store's facts, as <see cref="PairMachine.recognize"/> sees them.</summary>
    public static async Task<StoreFacts> JudgeAsync(
        IStore store, StoreFacts own, StoreFacts other, CancellationToken token) => PairMachine.recognize(
        PairMachine.mayFence(own, other) ? (await ReadAsync(store, token))?.PartnerId : null, own, other);

    /// <summary>Whether a store has the partner's endpoint. A command may open it without its data store.</summary>
    public bool Describes(TrackedStore partner) =>
        PartnerPlace.StartsWith(partner.Store.Description, StringComparison.Ordinal);

    /// <summary>Makes the partner a former one. The new id matches no store, since a first store's is zero.</summary>
    public PairLocations Detached() => new(OwnUrl, "", Guid.AllBitsSet)
    {
        FormerUrls = [.. FormerUrls.Append(PartnerUrl).Except([""]).TakeLast(MaxFormer)],
    };

    public async Task SaveAsync(IStore store, CancellationToken token)
    {
        var content = new ReadOnlySequence<byte>(Encoding.UTF8.GetBytes(Text));
        if (store.Marks is { } marks)
        {
            await marks.PutAsync(SpareName, content, token);
        }

        await store.FirstBlobs.PutAsync(Name, content, token);
    }
}
