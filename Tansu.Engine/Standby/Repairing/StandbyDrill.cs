using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The state at which a promotion would open a standby.</summary>
/// <param name="Source">The store that the standby follows, without secrets.</param>
/// <param name="MomentMs">The standby has all that was acknowledged before this time, in ms since 1970.</param>
/// <param name="Topics">The number of topics.</param>
/// <param name="OpenTime">The time taken to load that state.</param>
public sealed record RecoveryPoint(string Source, long MomentMs, int Topics, TimeSpan OpenTime);

/// <summary>Proves that a standby would open and serve its records. Writes nothing, and needs no source.</summary>
/// <param name="stores">Opens the standby with its data store.</param>
/// <param name="checker">Reads the standby's records.</param>
public sealed class StandbyDrill(OfflineOpener stores, StoreChecker checker)
{
    /// <summary>A follower may trim a log, or append to a directory, while the drill reads it.</summary>
    private const int Attempts = 5;

    private StandbyCut _cut = StandbyCut.Nothing;

    /// <summary>Whether clients would notice a finding. A broker can do without an old snapshot, for one.</summary>
    public static bool Fails(Finding finding) =>
        finding.IsRefusal || finding.Unreadable is not null || finding.Log == Schemas.SchemaLog.Name;

    /// <summary>Loads the state of every log at the recovery point, as a promotion does.</summary>
    /// <exception cref="RestoreException">The store is not a standby, or has no recovery point.</exception>
    /// <exception cref="StoreRefusedException">A log is corrupt or incomplete.</exception>
    public async Task<RecoveryPoint> OpenAsync(CancellationToken token)
    {
        var begun = stores.Place.Clock.GetTimestamp();
        return await stores.FindAsync(token) is { } unlabelled
            ? throw new RestoreException(unlabelled.Problem)
            : await ReadAsync(LoadAsync, token);

        async Task<RecoveryPoint> LoadAsync(TrackedStore own)
        {
            if (own.Facts.CatalogRole != StoreRole.Following)
            {
                throw new RestoreException($"{own.Description}, so it is not a standby. See `tansu standby status`.");
            }

            Promotion.RequirePromotable(own);
            _cut = own.NotedCut;
            await Task.WhenAll(own.Shards.Select(shard => AtCutAsync(shard, token)));
            await (own.Schemas is { } schemas ? AtCutAsync(schemas, token) : Task.CompletedTask);
            var topics = (await AtCutAsync(own.Catalog, token)).TopicsById.Count;
            return new(own.Catalog.Note!.OtherUrl, _cut.CutMs, topics, stores.Place.Clock.GetElapsedTime(begun));
        }
    }

    /// <summary>Reads all records and schemas, after <see cref="OpenAsync"/>. Returns the findings.</summary>
    public async Task<IReadOnlyList<Finding>> CheckAsync(CancellationToken token)
    {
        var findings = await checker.CheckAsync(token);
        return findings.Any(Fails) ? findings : [.. findings, .. await ReadAsync(CheckCutAsync, token)];

        // The check has read the logs' ends. After an interrupted round, a promotion needs older objects.
        async Task<Finding[]> CheckCutAsync(TrackedStore own)
        {
            var isStalled = own.NotedCut.CutEntries.SequenceEqual(_cut.CutEntries);
            foreach (var log in own.Shards.Where(log => isStalled && log.End.Entry > _cut.EntryAt(log.Place)))
            {
                var shard = new ShardCopy(own.Catalog.Latest.State, await AtCutAsync(log, token), log.Log, own.Blobs);
                if (await checker.CheckRecordsAsync(shard.State, shard.Reader, token) is { } finding)
                {
                    return [finding];
                }
            }

            return [];
        }
    }

    private Task<TState> AtCutAsync<TState, TEvent>(TrackedLog<TState, TEvent> log, CancellationToken token)
        where TState : class => PastCluster.AtAsync(
            _cut.CutMs, async () => (await log.Past.ReadUpToAsync(_cut.EntryAt(log.Place), log.Latest, token)).State);

    private async Task<T> ReadAsync<T>(Func<TrackedStore, Task<T>> work, CancellationToken token)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await using var store = await stores.Patience.OpenAsync(
                    () => stores.OpenAsync(StoreOptions.Reading), token);
                var own = await TrackedStore.ReadAsync(store, stores.Place.Url, token);
                await own.RequireWholeAsync(token);
                return await work(own);
            }
            catch (Exception failure) when (failure is StoreRefusedException or RestoreException && attempt < Attempts)
            {
                // Damage fails every attempt.
            }
        }
    }
}
