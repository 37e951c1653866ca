using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Engine.Reading;

/// <summary>Reads small ranges of many entries with few requests, where the store can.</summary>
internal static class SmallPayloads
{
    /// <summary>A larger range is worth a request of its own.</summary>
    private const int MaxRangeBytes = 32 * 1024;

    private const int RangesAtOnce = 128;
    private const int ParallelReads = 4;

    /// <summary>Returns the items whose ranges are filled. The caller reads the others one by one.</summary>
    public static async Task<(List<T> Filled, int Requests)> ReadAsync<T>(
        IEventLog log, IEnumerable<T> items, Func<T, PayloadRange> rangeOf, CancellationToken token)
    {
        var filled = new List<T>();
        T[][] requests = log.ReadsManyPayloads
            ? [.. items.Where(item => rangeOf(item).Destination.Length <= MaxRangeBytes).Chunk(RangesAtOnce)]
            : [];
        await Lanes.ForEachAsync(requests, ParallelReads, async some =>
        {
            if (await log.TryReadPayloadsAsync([.. some.Select(rangeOf)], token))
            {
                lock (filled)
                {
                    filled.AddRange(some);
                }
            }
        });
        return (filled, requests.Length);
    }
}
