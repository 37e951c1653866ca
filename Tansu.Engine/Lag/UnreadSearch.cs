using System.Collections.Concurrent;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Work;

namespace Tansu.Engine.Lag;

/// <summary>The first record from an offset on; without one, the offset up to which there is none.</summary>
public readonly record struct SearchResult(UnreadRecord? Record, long EndOffset);

/// <summary>Finds the first record from an offset on that is neither a transaction marker nor aborted.</summary>
/// <remarks>Run searches within <see cref="LookupBudget.ForEachAsync"/>.</remarks>
/// <param name="budget">The memory for chunks.</param>
/// <param name="shard">The partition's shard.</param>
/// <param name="sight">The state that is searched.</param>
/// <param name="entryTimes">The times of log entries that were read lately, by shard and number.</param>
public sealed class UnreadSearch(
    LookupBudget budget,
    ClusterShard shard,
    PartitionSight sight,
    ConcurrentDictionary<(int Shard, long Entry), long> entryTimes)
{
    /// <summary>An aborted transaction may have any size, so a search pauses after this many chunks.</summary>
    private const int MaxChunks = 32;

    /// <summary>Searches from each offset, and reads no chunk twice.</summary>
    /// <exception cref="StoreException">The records cannot be read.</exception>
    /// <exception cref="RecordFormatException">A batch is malformed.</exception>
    public async Task<Dictionary<long, SearchResult>> RunAsync(IEnumerable<long> offsets, CancellationToken token)
    {
        var partition = sight.Partition;
        var results = offsets.Distinct().ToDictionary(static from => from, static from => new SearchResult(null, from));
        for (var count = 0; count < MaxChunks; count++)
        {
            var open = results.Where(one => one.Value.Record is null && one.Value.EndOffset < partition.HighWatermark)
                .ToLookup(static one => one.Value.EndOffset, static one => one.Key);
            if (open.Count == 0)
            {
                break;
            }

            foreach (var (from, result) in await SearchChunkAsync([.. open.Select(one => one.Key).Order()], token))
            {
                foreach (var start in open[from])
                {
                    results[start] = result;
                }
            }
        }

        return results;
    }

    private static (long Offset, long TimestampMs)? FirstIn(
        ReadOnlyMemory<byte> bytes, long from, AbortedRanges aborted)
    {
        foreach (var batch in new RecordBatches(bytes))
        {
            var header = batch.Header;
            if (header.LastOffset < from || header.IsControl || (header.IsTransactional && aborted.Contains(header)))
            {
                continue;
            }

            // Only a batch in which compaction has left gaps needs decompressing.
            if (header.RecordCount > header.LastOffsetDelta)
            {
                return (Math.Max(from, header.BaseOffset), header.MaxTimestamp);
            }

            using var record = new RecordCursor(bytes.Slice(batch.Position, batch.TotalLength));
            while (record.MoveNext())
            {
                if (record.Offset >= from)
                {
                    return (record.Offset, header.MaxTimestamp);
                }
            }
        }

        return null;
    }

    /// <summary>Searches the chunk of the first offset, for those of the ascending offsets that it has.</summary>
    private async Task<List<(long From, SearchResult Result)>> SearchChunkAsync(long[] offsets, CancellationToken token)
    {
        var (partition, first) = (sight.Partition, offsets[0]);
        var chunks = await shard.Reader.Index.ChunksAtAsync(partition, first, token);
        var index = chunks.IndexOf(first);
        if (index == chunks.Count)
        {
            return [.. offsets.Select(from => (from, new SearchResult(null, partition.HighWatermark)))];
        }

        var chunk = chunks[index];
        var known = await shard.Reader.Index.WithAbortedAsync(partition, first, chunk.LastOffset + 1, token);
        var aborted = PartitionModule.abortedBetween(first, chunk.LastOffset + 1, known);
        var inside = Array.FindAll(offsets, from => from <= chunk.LastOffset);
        var firsts = await budget.SearchAsync(shard.Reader, chunk, caches: false, Search, token);
        var results = new List<(long, SearchResult)>();
        foreach (var (from, found) in inside.Zip(firsts))
        {
            if (found is not var (offset, timestampMs))
            {
                results.Add((from, new(null, chunk.LastOffset + 1)));
                continue;
            }

            var entryMs = chunk.Source.IsInlineEntry && !ArrivalTimes.sawArrival(offset, sight)
                ? await EntryTimeAsync(chunk.Source.entryNumber, token)
                : long.MaxValue;
            results.Add((from, new(new(offset, entryMs, timestampMs), offset)));
        }

        return results;

        (long Offset, long TimestampMs)?[] Search(ReadOnlyMemory<byte> bytes)
        {
            var ranges = new AbortedRanges(aborted);
            return Array.ConvertAll(inside, from => FirstIn(bytes, from, ranges));
        }
    }

    private async Task<long> EntryTimeAsync(long number, CancellationToken token)
    {
        if (!entryTimes.TryGetValue((shard.Index, number), out var timeMs))
        {
            timeMs = (await shard.Replica.Stored.ReadAsync(number, 1, token)).First().TimeMs;
            entryTimes[(shard.Index, number)] = timeMs;
        }

        return timeMs < 0 ? long.MaxValue : timeMs;
    }
}
