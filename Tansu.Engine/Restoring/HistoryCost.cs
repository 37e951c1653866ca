using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>
/// Estimates the bytes that a shard keeps only for its past. No state counts them, and a week may have millions of
/// entries and objects, so larger numbers come from samples.
/// </summary>
internal static class HistoryCost
{
    private const int SampledEntries = 32;
    private const int ListedObjects = 4000;
    private const long RecentMs = 3_600_000;

    /// <summary>A versioned bucket lists old objects slowly. After this time, recent ones are the sample.</summary>
    private static readonly TimeSpan ListTimeout = TimeSpan.FromSeconds(2);

    public static async Task<long> EstimateAsync(
        PastLog<ShardState, ShardEvent> log,
        Published<ShardState> latest,
        IBlobStore blobs,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        var (first, _) = await log.FindOldestAsync(latest, cancellationToken);
        var count = Math.Min(Shard.oldestEntry(latest.State), latest.EntryNumber + 1) - first;
        var samples = (int)Math.Clamp(count, 0, SampledEntries);
        var sizes = await Task.WhenAll(
            Enumerable.Range(0, samples).Select(index => SizeAsync(first + (count * index / samples))));
        return (samples == 0 ? 0 : sizes.Sum() * count / samples)
            + (await log.ListAsync(cancellationToken)).Sum(static checkpoint => checkpoint.Length)
            + await OfGarbageAsync(log.Log.Name, latest, blobs, clock, cancellationToken);

        async Task<long> SizeAsync(long number)
        {
            try
            {
                var heads = await log.Log.ReadHeadsAsync(number - 1, 1, cancellationToken);
                return heads.Sum(static head => (long)head.Head.Length + head.PayloadLength);
            }
            catch (EntryMissingException)
            {
                return 0;
            }
        }
    }

    /// <summary>Estimates the bytes of a shard's unreferenced objects.</summary>
    public static async Task<long> OfGarbageAsync(
        string logName, Published<ShardState> latest, IBlobStore blobs, TimeProvider clock, CancellationToken token)
    {
        var state = latest.State;
        var (_, count) = ShelvingPlan.objectCounts(state);
        if (count == 0)
        {
            return 0;
        }

        using var late = new CancellationTokenSource(ListTimeout, clock);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, token);
        List<BlobInfo> listed;
        try
        {
            listed = await blobs.ListAsync(DataObjectName.Prefix(logName), either.Token)
                .Take(ListedObjects)
                .ToListAsync(either.Token);
        }
        catch (OperationCanceledException) when (!token.IsCancellationRequested)
        {
            listed = await ObjectListing.ListAsync(blobs, logName, latest.TimeMs - RecentMs, latest.TimeMs + 1, token)
                .Take(ListedObjects)
                .ToListAsync(token);
        }

        var known = listed.FindAll(one => state.Garbage.ContainsKey(one.Name));
        var others = listed.Count == 0 ? 0 : (count - known.Count) * listed.Average(static one => one.Length);
        return known.Sum(static one => one.Length) + (long)others;
    }
}
