using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Lag;

/// <summary>Dates many entries of a shard's log with few reads, since the times in a log never decrease.</summary>
public static class EntryTimes
{
    /// <summary>Finds for each entry a time by which it was written, at most slightly later than its own.</summary>
    /// <exception cref="StoreException">The log cannot be read.</exception>
    public static async Task<Dictionary<long, long>> ReadAsync(
        ClusterShard shard, IEnumerable<long> entryNumbers, CancellationToken token)
    {
        ArgumentNullException.ThrowIfNull(shard);
        long[] numbers = [.. entryNumbers.Distinct().Order()];
        var times = new Dictionary<long, long>();
        if (numbers.Length > 0)
        {
            await ReadOneAsync(numbers[0]);
            await ReadOneAsync(numbers[^1]);
            await FillAsync(0, numbers.Length - 1);
        }

        return times;

        async Task FillAsync(int first, int last)
        {
            if (last - first < 2)
            {
                return;
            }

            // An entry without a time says nothing about its neighbours.
            var (firstMs, lastMs) = (times[numbers[first]], times[numbers[last]]);
            if (firstMs > 0 && firstMs <= lastMs && Uses.areClose(shard.Replica.NowMs, firstMs, lastMs))
            {
                Array.ForEach(numbers[(first + 1)..last], number => times[number] = lastMs);
                return;
            }

            var middle = (first + last) / 2;
            await ReadOneAsync(numbers[middle]);
            await FillAsync(first, middle);
            await FillAsync(middle, last);
        }

        async Task ReadOneAsync(long number)
        {
            var newest = shard.Replica.Current;
            try
            {
                times[number] = times.TryGetValue(number, out var knownMs) ? knownMs
                    : number == newest.EntryNumber ? newest.TimeMs
                    : (await shard.Replica.Stored.ReadAsync(number, 1, token)).First().TimeMs;
            }
            catch (EntryMissingException)
            {
                // Maintenance has just merged the entry's records, and trimmed the log.
                times[number] = newest.TimeMs;
            }
        }
    }
}
