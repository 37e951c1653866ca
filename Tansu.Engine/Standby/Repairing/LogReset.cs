using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Guards;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>
/// Deletes the logs of a standby that cannot be opened any more, and keeps its data objects. A follower then treats it
/// as a new standby, and copies only what it lacks (decision 0071).
/// </summary>
/// <param name="place">The standby.</param>
/// <param name="known">The standby as it was last read or written.</param>
/// <param name="knownLogs">The logs whose ends are known. An entry after such an end prevents the reset.</param>
internal sealed class LogReset(StorePlace place, TrackedStore known, TrackedLog[] knownLogs)
{
    /// <summary>After a longer pause, another process may have refilled and promoted the store.</summary>
    private const long ConfirmedForMs = 1000;

    /// <summary>Resets the logs if they are broken, and returns whether it did.</summary>
    /// <param name="source">The open store, with all its logs read.</param>
    /// <param name="token">Stops between two deletions.</param>
    /// <exception cref="RestoreException">The standby may have data that the source lacks.</exception>
    public async Task<bool> RunAsync(TrackedStore source, CancellationToken token)
    {
        if (await OpensAsync(token))
        {
            return false;
        }

        await RequireIntactAsync(source, token);
        await using var store = await place.OpenAsync(token);
        var resettable = store as IResettableStore ?? throw Refusal("it has a data store");
        string[] names = [.. source.All.Select(static log => log.Log.Name)];
        long? confirmedAtMs = null;
        await ConfirmAsync();
        await foreach (var old in store.FirstBlobs.ListAsync(Checkpoints.Prefix, token).Chunk(1000))
        {
            await ConfirmAsync();
            await store.FirstBlobs.DeleteAsync([.. old.Select(static one => one.Name)], token);
        }

        await resettable.ResetAsync(names, ConfirmAsync, token);
        return true;

        async Task ConfirmAsync()
        {
            // The lock of a directory keeps other processes out after the first confirmation.
            if (confirmedAtMs is not { } atMs)
            {
                await RequireUnchangedAsync(store, token);
            }
            else if (store.Limits.IsShared && Math.Abs(place.NowMs - atMs) > ConfirmedForMs)
            {
                await using var fresh = await place.OpenToReadAsync(token);
                await RequireUnchangedAsync(fresh, token);
            }

            confirmedAtMs = place.NowMs;
        }
    }

    private static async Task<bool> HasEntryAfterAsync(IStore store, string name, long end, CancellationToken token)
    {
        try
        {
            var log = await store.OpenLogAsync(name, token);
            return await log.FindBehindEndAsync(end, token) is not null
                || (await log.ReadHeadsAsync(end, 1, token)).Count > 0;
        }
        catch (EntryMissingException)
        {
            return true;
        }
        catch (StoreRefusedException refused) when (!store.Limits.IsShared)
        {
            return refused.LogEnd > end;
        }
    }

    private async Task<bool> OpensAsync(CancellationToken token)
    {
        await using var store = await place.OpenAsync(token);
        try
        {
            await ClusterGuard.RestoreAsync(store, onNotice: null, token);
            var read = await TrackedStore.ReadAsync(store, place.Url, token);
            await read.RequireWholeAsync(token);
            return await HasIntactSchemasAsync(read, token);
        }
        catch (StoreRefusedException)
        {
            // An empty store with a data store needs no reset, and could not get one.
            return store is not IResettableStore && await store.FindClusterAsync(token) is null;
        }
    }

    private static async Task<bool> HasIntactSchemasAsync(TrackedStore store, CancellationToken token) =>
        store.Schemas is not { } schemas
        || await LogAudit.HasIntactSchemasAsync(schemas.Log, schemas.Latest.State, token);

    private async Task RequireIntactAsync(TrackedStore source, CancellationToken token)
    {
        var isIntact = await HasIntactSchemasAsync(source, token);
        foreach (var shard in source.Shards)
        {
            isIntact &= await new ShardCopy(source.Catalog.Latest.State, shard.Latest.State, shard.Log, source.Blobs)
                .HasIntactEntriesAsync(token);
        }

        if (!isIntact)
        {
            throw Refusal($"{source.Url} has corrupt log entries too");
        }
    }

    private async Task RequireUnchangedAsync(IStore store, CancellationToken token)
    {
        var identity = await store.FindClusterAsync(token) is { } stored
            ? ClusterIdentity.Decode(stored, known.Url)
            : known.Identity;

        // A follower that meets an emptied store gives it a new id before it notices the leftover entries.
        var isChanged = known.Catalog.Role != StoreRole.Following
            || ClusterIdentity.NameOf(identity) != ClusterIdentity.NameOf(known.Identity)
            || (identity.StoreId != known.Identity.StoreId
                && await HasEntryAfterAsync(store, StoredLog.CatalogName, 0, token));
        var grown = knownLogs.Select(log => HasEntryAfterAsync(store, log.Log.Name, log.End.Entry, token));
        if (isChanged || (await Task.WhenAll(grown)).Contains(true))
        {
            throw Refusal("another process has written to it");
        }
    }

    private RestoreException Refusal(string reason) => new(
        $"The logs of the standby {known.Url} are corrupt or incomplete, and were not rebuilt because {reason}. "
        + "Run `tansu check` on both stores, and empty the standby if it has nothing that you need.");
}
