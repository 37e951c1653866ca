using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Reading;

namespace Tansu.Broker.Fetching;

/// <summary>A record found by its timestamp, or <see cref="None"/>.</summary>
internal readonly record struct FoundOffset(long Offset, long TimestampMs)
{
    /// <summary>No record was found.</summary>
    public static FoundOffset None => new(-1, -1);
}

/// <summary>
/// Finds records by timestamp. The index leads to a chunk, headers lead to a batch, and then its records are read.
/// </summary>
internal static class OffsetLookup
{
    /// <summary>Finds the first record, by offset, with at least this timestamp.</summary>
    public static ValueTask<FoundOffset> FirstAtOrAfterAsync(
        ClusterShard shard,
        Partition partition,
        long timestampMs,
        CancellationToken cancellationToken) => FirstAtOrAfterAsync(shard, partition, timestampMs, partition.LogStartOffset, cancellationToken);

    /// <summary>Finds the first record from an offset on. The marker of a transaction does not count.</summary>
    public static async ValueTask<FoundOffset> FirstRecordAsync(
        ClusterShard shard, Partition partition, long offset, CancellationToken cancellationToken)
    {
        var index = shard.Reader.Index;
        await foreach (var page in index.WalkAsync(partition.Pages, one => one.LastOffset >= offset, cancellationToken))
        {
            if (await InAsync(await index.ListAsync(page, cancellationToken)) is { Offset: >= 0 } found)
            {
                return found;
            }
        }

        return await InAsync(partition.Chunks);

        async ValueTask<FoundOffset> InAsync(ChunkList chunks)
        {
            for (var at = chunks.IndexOf(offset); at < chunks.Count; at++)
            {
                using var lease = new RecordLease();
                var bytes = await shard.Reader.ReadChunkAsync(chunks[at], lease, cancellationToken);
                if (FirstAtOrAfter(bytes, long.MinValue, offset, skipsMarkers: true) is { Offset: >= 0 } first)
                {
                    return first;
                }
            }

            return FoundOffset.None;
        }
    }

    /// <summary>
    /// Finds the first record with the largest timestamp of the partition (KIP-734). As in Kafka it may be a deleted
    /// record, as long as its chunk is still stored.
    /// </summary>
    public static async ValueTask<FoundOffset> MaxTimestampAsync(ClusterShard shard, Partition partition, CancellationToken cancellationToken)
    {
        var largest = -1L;
        foreach (var page in partition.Pages)
        {
            largest = Math.Max(largest, page.MaxTimestampMs);
        }

        foreach (var chunk in partition.Chunks)
        {
            largest = Math.Max(largest, chunk.MaxTimestampMs);
        }

        return largest < 0 ? FoundOffset.None : await FirstAtOrAfterAsync(shard, partition, largest, 0, cancellationToken);
    }

    private static async ValueTask<FoundOffset> FirstAtOrAfterAsync(
        ClusterShard shard,
        Partition partition,
        long timestampMs,
        long fromOffset,
        CancellationToken cancellationToken)
    {
        bool MayHave(IndexPage page) => page.MaxTimestampMs >= timestampMs && page.LastOffset >= fromOffset;
        await foreach (var page in shard.Reader.Index.WalkAsync(partition.Pages, MayHave, cancellationToken))
        {
            var chunks = await shard.Reader.Index.ListAsync(page, cancellationToken);
            if (await FirstAtOrAfterAsync(shard, chunks, timestampMs, fromOffset, cancellationToken) is { Offset: >= 0 } found)
            {
                return found;
            }
        }

        return await FirstAtOrAfterAsync(shard, partition.Chunks, timestampMs, fromOffset, cancellationToken);
    }

    /// <summary>Finds the LogAppendTime that consumers see for an acknowledged batch.</summary>
    /// <param name="shard">The partition's shard.</param>
    /// <param name="partition">The partition, which already has the batch.</param>
    /// <param name="baseOffset">The offset of the batch's first record.</param>
    /// <param name="stamp">The stamp of this attempt.</param>
    /// <param name="isRepeated">Whether the batch is known to have been appended by an earlier attempt.</param>
    public static ValueTask<long> AppendTimeAsync(
        ClusterShard shard, Partition partition, long baseOffset, AppendStamp stamp, bool isRepeated)
    {
        var index = partition.Chunks.IndexOf(baseOffset);
        if (!isRepeated
            && index < partition.Chunks.Count
            && partition.Chunks[index] is { Source.IsSegment: false } chunk
            && chunk.BaseOffset <= baseOffset
            && (stamp.IsProvisional || chunk.MaxTimestampMs >= stamp.TimeMs))
        {
            return new(stamp.IsProvisional ? chunk.MaxTimestampMs : stamp.TimeMs);
        }

        return StoredTimeAsync(shard, partition, baseOffset, stamp.TimeMs);
    }

    private static async ValueTask<long> StoredTimeAsync(
        ClusterShard shard, Partition partition, long baseOffset, long stampedMs)
    {
        using var lease = new RecordLease();
        try
        {
            var read = await shard.Reader.ReadAsync(
                partition, baseOffset, baseOffset + 1, new ReadLimits(1, true), lease, CancellationToken.None);
            if (RecordBatchHeader.TryRead(read.Joined().Span, out var header))
            {
                return header.MaxTimestamp;
            }
        }
        catch (Exception failure) when (failure is StoreException or RecordFormatException)
        {
            // The client mainly wants to know that the batch is stored.
        }

        return stampedMs;
    }

    private static async ValueTask<FoundOffset> FirstAtOrAfterAsync(
        ClusterShard shard,
        IReadOnlyList<Chunk> chunks,
        long timestampMs,
        long fromOffset,
        CancellationToken cancellationToken)
    {
        foreach (var chunk in chunks)
        {
            if (chunk.MaxTimestampMs < timestampMs)
            {
                continue;
            }

            using var lease = new RecordLease();
            var bytes = await shard.Reader.ReadChunkAsync(chunk, lease, cancellationToken);
            if (FirstAtOrAfter(bytes, timestampMs, fromOffset) is { Offset: >= 0 } found)
            {
                return found;
            }
        }

        return FoundOffset.None;
    }

    private static FoundOffset FirstAtOrAfter(
        ReadOnlyMemory<byte> bytes, long timestampMs, long fromOffset, bool skipsMarkers = false)
    {
        foreach (var batch in new RecordBatches(bytes))
        {
            if (batch.Header.MaxTimestamp < timestampMs
                || batch.Header.LastOffset < fromOffset
                || (skipsMarkers && batch.Header.IsControl))
            {
                continue;
            }

            var found = InBatch(bytes.Slice(batch.Position, batch.TotalLength), timestampMs, fromOffset);
            if (found.Offset >= 0)
            {
                return found;
            }
        }

        return FoundOffset.None;
    }

    private static FoundOffset InBatch(ReadOnlyMemory<byte> batch, long timestampMs, long fromOffset)
    {
        using var record = new RecordCursor(batch);
        try
        {
            while (record.MoveNext())
            {
                if (record.TimestampMs >= timestampMs && record.Offset >= fromOffset)
                {
                    return new FoundOffset(record.Offset, record.TimestampMs);
                }
            }
        }
        catch (RecordFormatException) when (record.Outcome == DecompressionOutcome.TooLarge)
        {
            // Most batches are accepted unread. A consumer that starts at the beginning of this one misses no record.
            return new FoundOffset(Math.Max(record.Header.BaseOffset, fromOffset), record.Header.MaxTimestamp);
        }

        return FoundOffset.None;
    }
}
