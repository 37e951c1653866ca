using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Engine.Work;

namespace Tansu.Engine.Lag;

/// <summary>Finds the first record from an offset on that is neither a transaction marker nor aborted.</summary>
/// <remarks>Run searches within <see cref="LookupBudget.ForEachAsync"/>.</remarks>
/// <param name="budget">The memory for chunks.</param>
/// <param name="shard">The partition's shard.</param>
/// <param name="partition">The state that is searched.</param>
/// <param name="needsEntryTime">Tells whether the time of a record's log entry is worth a read, by offset.</param>
public sealed class UnreadSearch(
    LookupBudget budget, ClusterShard shard, Partition partition, Func<long, bool> needsEntryTime)
{
    /// <summary>An aborted transaction may have any size, so a search pauses after this many chunks.</summary>
    private const int MaxChunks = 32;

    /// <summary>Returns the record; without one, the offset up to which there is none.</summary>
    /// <exception cref="StoreException">The records cannot be read.</exception>
    /// <exception cref="RecordFormatException">A batch is malformed.</exception>
    public async Task<(UnreadRecord? Record, long EndOffset)> RunAsync(long offset, CancellationToken token)
    {
        for (var count = 0; count < MaxChunks && offset < partition.HighWatermark; count++)
        {
            var chunks = await shard.Reader.Index.ChunksAtAsync(partition, offset, token);
            var index = chunks.IndexOf(offset);
            if (index == chunks.Count)
            {
                return (null, partition.HighWatermark);
            }

            var chunk = chunks[index];
            var known = await shard.Reader.Index.WithAbortedAsync(partition, offset, chunk.LastOffset + 1, token);
            var aborted = new AbortedRanges(PartitionModule.abortedBetween(offset, chunk.LastOffset + 1, known));
            await budget.Chunks.HoldAsync(chunk.Length, rank: -chunk.Length, token);
            if (await SearchAndReleaseAsync(chunk, offset, aborted).WaitAsync(token) is { } found)
            {
                var entryMs = chunk.Source.IsInlineEntry && needsEntryTime(found.Offset)
                    ? await EntryTimeAsync(chunk.Source.entryNumber, token)
                    : long.MaxValue;
                return (new(found.Offset, entryMs, found.TimestampMs), found.Offset);
            }

            offset = chunk.LastOffset + 1;
        }

        return (null, offset);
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

    /// <summary>Keeps the chunk's budget until the read has ended, even if the search has timed out.</summary>
    private async Task<(long Offset, long TimestampMs)?> SearchAndReleaseAsync(
        Chunk chunk, long from, AbortedRanges aborted)
    {
        try
        {
            using var lease = new RecordLease();
            return FirstIn(await shard.Reader.PeekChunkAsync(chunk, lease), from, aborted);
        }
        finally
        {
            budget.Chunks.Release(chunk.Length);
        }
    }

    private async Task<long> EntryTimeAsync(long number, CancellationToken token)
    {
        var entry = (await shard.Replica.Stored.ReadAsync(number, 1, token)).First();
        return entry.TimeMs < 0 ? long.MaxValue : entry.TimeMs;
    }
}
