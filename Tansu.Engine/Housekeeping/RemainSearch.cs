using System.Collections.Concurrent;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Restoring;
using Tansu.Lake;
using Tansu.Lake.Storage;
using Tansu.Lake.Writing;

namespace Tansu.Engine.Housekeeping;

/// <summary>Finds the places that may have deleted records, and that an erasure does not reach.</summary>
internal sealed class RemainSearch(
    CatalogLog catalogLog,
    ShardSet shards,
    HoldKeeper holds,
    LakeConnection? lake,
    Func<Task<IEnumerable<Remain>>> findStandbysAsync,
    Func<IEnumerable<BucketPolicies>> buckets,
    CommonOptions options)
{
    private const int ParallelListings = 16;

    /// <summary>A lake that takes longer is named as a whole.</summary>
    private static readonly TimeSpan MostWait = TimeSpan.FromSeconds(10);

    public async Task<Remain[]> FindAsync(CancellationToken cancellationToken)
    {
        // The audit trail learns of a backup or a fork when a broker first lists its hold.
        await holds.ListAsync(cancellationToken);
        await catalogLog.CatchUpWithShardsAsync(options.StoreTimeout);
        var catalog = catalogLog.State;
        var names = Remains.formerTables(catalog, shards.PartitionOf);
        var unseen = names.Length == 0 ? [] : catalog.Lake.NodeLakes.Values.ToHashSet();
        var tables = new ConcurrentDictionary<string, string>();
        if (lake is { Files: var files })
        {
            using var limit = new CancellationTokenSource(MostWait, options.TimeProvider);
            using var ending = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
            var listing = FindTablesAsync(files, names, tables, ending.Token).WaitAsync(ending.Token);
            await listing.Settled();
            _ = listing.IsCompletedSuccessfully ? unseen.Remove(files.Url) : unseen.Add(files.Url);
        }

        var nowMs = options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        return
        [
            .. tables.Values.Order(StringComparer.Ordinal).Select(Remains.table)
                .Concat(unseen.Order(StringComparer.Ordinal).Select(Remains.lake))
                .Union(Remains.known(catalog, nowMs, shards.PartitionOf)
                    .Where(remain => !tables.ContainsKey(remain.RemainPlace))),
            .. await findStandbysAsync(),
            .. buckets().Where(static one => one.KeepsVersions).Select(static one => Remains.versions(one.Name)),
        ];
    }

    /// <summary>Notes the location of each table that exists, by the URL of its usual folder.</summary>
    private static Task FindTablesAsync(
        ILakeFiles files, string[] names, ConcurrentDictionary<string, string> found, CancellationToken ending) =>
        Parallel.ForEachAsync(
            names.SelectMany(static name => new[] { name, Table.DeadLettersOf(name) }),
            new ParallelOptions { MaxDegreeOfParallelism = ParallelListings, CancellationToken = ending },
            async (folder, token) =>
            {
                if (await files.ListAsync(folder, token).AnyAsync(token))
                {
                    found[$"{files.Url}/{folder}"] = await Table.LocateAsync(files, folder, token);
                }
            });
}
