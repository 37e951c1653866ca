using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Restoring;

/// <summary>
/// Works on the forks of a cluster through its store, with or without a running broker. Each member may throw
/// <see cref="RestoreException"/> and the exceptions of a store.
/// </summary>
public static class Forks
{
    /// <summary>Lists the forks and running restores whose objects a cluster keeps, the oldest moment first.</summary>
    public static async Task<Hold[]> ListAsync(string url, CancellationToken cancellationToken)
    {
        await using var source = await SourceStore.OpenAsync(url, null, StoreUrl.OpenAsync, cancellationToken);
        return
        [
            .. (await source.Holds.ListAsync(null, cancellationToken))
                .Where(static stored => stored.IsLiveAt(DateTimeOffset.UtcNow))
                .Select(static stored => stored.Hold)
                .OrderBy(static hold => hold.HeldMomentMs),
        ];
    }

    /// <summary>Ends a fork that <see cref="ListAsync"/> has listed. Its brokers stop within a minute.</summary>
    public static async Task ReleaseAsync(string url, Guid id, CancellationToken cancellationToken)
    {
        await using var source = await SourceStore.OpenAsync(url, null, StoreUrl.OpenAsync, cancellationToken);
        await source.Holds.EndAsync(id, cancellationToken);
    }
}
