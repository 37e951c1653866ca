using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The extent of an audit. Each depth includes the previous one.</summary>
internal enum AuditDepth
{
    /// <summary>The cluster object and the last entry of each log.</summary>
    Ends,

    /// <summary>The presence of every snapshot, entry and object that a promotion needs.</summary>
    Inventory,

    /// <summary>The checksums of all of them.</summary>
    Contents,
}

/// <summary>The condition of a standby's logs, from best to worst.</summary>
internal enum LogCondition
{
    Intact,

    /// <summary>The logs open, but records in their entries are corrupt or missing. A new base replaces them.</summary>
    LostRecords,

    /// <summary>The store was emptied, replaced or promoted, or a log would not open.</summary>
    Changed,
}

/// <summary>Compares a standby's logs with what its follower has written. Decodes no state, to save memory.</summary>
internal sealed class LogAudit(IStore store, TrackedStore known, AuditDepth depth)
{
    /// <summary>Audits the logs. A failure is confirmed once, since the follower appends and trims meanwhile.</summary>
    public static async Task<LogCondition> RunAsync(
        StorePlace place, TrackedStore known, AuditDepth depth, CancellationToken token)
    {
        return await OnceAsync() == LogCondition.Intact ? LogCondition.Intact : await OnceAsync();

        async Task<LogCondition> OnceAsync()
        {
            try
            {
                // The follower's own store would answer from its caches and open files.
                await using var opened = await place.OpenToReadAsync(token);
                return await new LogAudit(opened, known, depth).CompareAsync(token);
            }
            catch (Exception failure) when (failure is StoreRefusedException or EntryMissingException
                && !StoreFailure.Of(failure).IsOfAccess)
            {
                return LogCondition.Changed;
            }
        }
    }

    private async Task<LogCondition> CompareAsync(CancellationToken token)
    {
        if (await store.FindClusterAsync(token) is not { } identity
            || ClusterIdentity.Decode(identity, known.Url).StoreId != known.Identity.StoreId)
        {
            return LogCondition.Changed;
        }

        List<Task<LogCondition>> logs =
        [
            CompareAsync(known.Catalog, static (_, _, _) => Task.FromResult(LogCondition.Intact), token),
            .. known.Shards.ToArray().Select(shard => CompareAsync(shard, CheckRecordsAsync, token)),
        ];
        logs.AddRange(known.Schemas is { } schemas ? [CompareAsync(schemas, CheckSchemasAsync, token)] : []);
        return (await Task.WhenAll(logs)).Max();

        async Task<LogCondition> CheckRecordsAsync(IEventLog log, ShardState state, bool reads) => await (reads
            ? new ShardCopy(known.Catalog.Latest.State, state, log, store.Blobs).HasIntactEntriesAsync(token)
            : HasAsync(log, PastRecords.InEntries(state).Select(static one => one.Chunk.Source.entryNumber), token))
            ? LogCondition.Intact
            : LogCondition.LostRecords;

        async Task<LogCondition> CheckSchemasAsync(IEventLog log, Domain.Schemas.RegistryState state, bool reads) =>
            await (reads
                ? HasIntactSchemasAsync(log, state, token)
                : HasAsync(log, state.Schemas.Values.Select(static schema => schema.Entry), token))
            ? LogCondition.Intact
            : LogCondition.Changed;
    }

    /// <summary>Reads the entries with the texts of schemas, which no snapshot has.</summary>
    public static Task<bool> HasIntactSchemasAsync(
        IEventLog log, Domain.Schemas.RegistryState state, CancellationToken token) => Salvage.SucceedsAsync(async () =>
    {
        foreach (var entry in state.Schemas.Values.Select(static schema => schema.Entry).Distinct())
        {
            await SchemaLog.ReadEntryAsync(log, entry, token);
        }
    });

    private async Task<LogCondition> CompareAsync<TState, TEvent>(
        TrackedLog<TState, TEvent> tracked,
        Func<IEventLog, TState, bool, Task<LogCondition>> checkStateAsync,
        CancellationToken token)
        where TState : class
    {
        var latest = tracked.Latest;
        var end = latest.EntryNumber;
        if (end == 0)
        {
            return LogCondition.Intact;
        }

        // A promotion begins with the next entry of the catalog.
        var log = await store.OpenLogAsync(tracked.Log.Name, token);
        EntryHeads heads;
        try
        {
            heads = await log.ReadHeadsAsync(end - 1, log.Name == StoredLog.CatalogName ? 2 : 1, token);
        }
        catch (EntryMissingException)
        {
            // Without links every broker follows, and another one may have trimmed this broker's last entry.
            var isTrimmed = (await log.LoadSnapshotAsync(long.MaxValue - 1, token))?.Number >= end;
            return isTrimmed ? LogCondition.Intact : LogCondition.Changed;
        }

        var entries = heads.Select(tracked.Past.Codec.DecodeEntry).ToList();
        if (entries.Count == 0 || entries[0].CommitId.Contradicts(latest.CommitId)
            || entries.Exists(static entry => entry.Note?.Role != StoreRole.Following))
        {
            return LogCondition.Changed;
        }

        if (depth == AuditDepth.Ends)
        {
            return LogCondition.Intact;
        }

        var saved = (await log.LoadSnapshotAsync(long.MaxValue - 1, token))?.Number ?? 0;
        var reads = depth == AuditDepth.Contents;

        // A listing includes trimmed entries during their grace period, so read the first one.
        var opens = saved >= end || (reads
            ? await CanReplayAsync(log, saved, end, token)
            : (await log.ReadHeadsAsync(saved, 1, token)).Count > 0
                && await HasAsync(log, Enumerable.Sequence(saved + 1, end, 1), token));
        return opens ? await checkStateAsync(log, latest.State, reads) : LogCondition.Changed;
    }

    private static async Task<bool> CanReplayAsync(IEventLog log, long after, long end, CancellationToken token) =>
        await new StoredLog(log).EntriesAsync(after + 1, token)
            .TakeWhile(static entry => entry.Problem is null)
            .AnyAsync(entry => entry.Number == end, token);

    private async Task<bool> HasAsync(IEventLog log, IEnumerable<long> entries, CancellationToken token)
    {
        var missing = entries.ToHashSet();
        if (missing.Count == 0)
        {
            return true;
        }

        if (store.ListEntriesAsync(log.Name, missing.Min(), token) is { } listed)
        {
            return await listed.AnyAsync(number => missing.Remove(number) && missing.Count == 0, token);
        }

        var isComplete = false;
        await Salvage.SucceedsAsync(
            async () => isComplete = await CanReplayAsync(log, missing.Min() - 1, missing.Max(), token));
        return isComplete;
    }
}
