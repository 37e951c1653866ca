using Tansu.Adapters.Stores;
using Tansu.Domain;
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

    public static async Task<long> EstimateAsync(
        PastLog<ShardState, ShardEvent> log,
        Published<ShardState> latest,
        IBlobStore blobs,
        CancellationToken cancellationToken)
    {
        var (first, _) = await log.FindOldestAsync(latest, cancellationToken);
        var count = Math.Min(Shard.oldestEntry(latest.State), latest.EntryNumber + 1) - first;
        var samples = (int)Math.Clamp(count, 0, SampledEntries);
        var sizes = await Task.WhenAll(
            Enumerable.Range(0, samples).Select(index => SizeAsync(first + (count * index / samples))));
        return (samples == 0 ? 0 : sizes.Sum() * count / samples)
            + (await log.ListAsync(cancellationToken)).Sum(static checkpoint => checkpoint.Length)
            + await OfGarbageAsync(log.Log.Name, latest.State, blobs, cancellationToken);

        async Task<long> SizeAsync(long number)
        {
            try
            {
                var heads = await log.ReadHeadsAsync(number - 1, 1, cancellationToken);
                return heads.Sum(static head => (long)head.Head.Length + head.PayloadLength);
            }
            catch (EntryMissingException)
            {
                return 0;
            }
        }
    }

    private static async Task<long> OfGarbageAsync(
        string logName, ShardState state, IBlobStore blobs, CancellationToken cancellationToken)
    {
        var (_, count) = ShelvingPlan.objectCounts(state);
        var listed = count == 0
            ? []
            : await blobs.ListAsync(DataObjectName.Prefix(logName), cancellationToken)
                .Take(ListedObjects)
                .ToListAsync(cancellationToken);
        var known = listed.FindAll(one => state.Garbage.ContainsKey(one.Name));
        var others = listed.Count == 0 ? 0 : (count - known.Count) * listed.Average(static one => one.Length);
        return known.Sum(static one => one.Length) + (long)others;
    }
}
