using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Lake.Columns;

namespace Tansu.Engine.Lake;

/// <summary>Takes a record, with the reason why it is a dead letter or null. Returns false to refuse it.</summary>
internal delegate ValueTask<bool> RecordTaker(KafkaRecord record, string? problem);

/// <summary>Reads the committed records of a topic, for one commit or preview of its table.</summary>
/// <param name="partitionOf">Returns the newest known state of a partition, and the reader of its shard.</param>
/// <param name="maxDecompressedBytes">The most bytes that a batch may decompress to.</param>
internal sealed class CommittedRecords(
    Func<int, (Partition State, RecordsReader Reader)> partitionOf, int maxDecompressedBytes)
{
    public const int LeastReadBytes = 64 * 1024, MostReadBytes = 1024 * 1024;

    /// <summary>The memory of a header here and in a row. It may have two bytes in its batch.</summary>
    private const int HeaderBytes = 64;

    private RecordHeader[] _headers = [];

    /// <summary>The bytes of the batches so far.</summary>
    public long Bytes { get; private set; }

    /// <summary>The offsets that were passed over because they were deleted.</summary>
    public long DeletedOffsets { get; private set; }

    /// <summary>Hands over the records of one read. Returns the offset at which the partition goes on.</summary>
    public async Task<long> ReadAsync(
        int index, long next, long end, long wantedBytes, RecordTaker take, CancellationToken token)
    {
        var (partition, reader) = partitionOf(index);
        if (next < partition.LogStartOffset)
        {
            DeletedOffsets += partition.LogStartOffset - next;
            return partition.LogStartOffset;
        }

        using var lease = new RecordLease();
        var limits = new ReadLimits((int)Math.Clamp(wantedBytes, LeastReadBytes, MostReadBytes), AtLeastOneBatch: true);
        var read = await reader.ReadAsync(partition, next, end, limits, lease, token);
        partition = await reader.Index.WithAbortedAsync(partition, next, read, token);
        var batches = Visible(read, partition, next, end, out var after);
        foreach (var batch in batches)
        {
            if (await HandAsync(index, batch, next, take) is { } unread)
            {
                after = unread;
                break;
            }
        }

        Invariant.Require(after >= next, "the offsets of a table never go back");
        Bytes += read.Length;
        await Task.Yield();
        return after;
    }

    /// <summary>The batches that a consumer of committed records gets, and the offset after all read ones.</summary>
    private static List<ReadOnlyMemory<byte>> Visible(
        RecordBytes read, Partition partition, long from, long end, out long after)
    {
        var aborted = new AbortedRanges(PartitionModule.abortedBetween(from, end, partition));
        var batches = new List<ReadOnlyMemory<byte>>();

        // Without any batch, compaction has removed all records up to the end.
        after = end;
        for (var index = 0; index < read.Count; index++)
        {
            foreach (var batch in new RecordBatches(read[index]))
            {
                after = batch.Header.LastOffset + 1;
                if (!batch.Header.IsControl && !(batch.Header.IsTransactional && aborted.Contains(batch.Header)))
                {
                    batches.Add(read[index].Slice(batch.Position, batch.TotalLength));
                }
            }
        }

        return batches;
    }

    /// <summary>Hands over a batch's records from an offset on. Returns the first refused offset, or null.</summary>
    private async ValueTask<long?> HandAsync(int partition, ReadOnlyMemory<byte> batch, long next, RecordTaker take)
    {
        try
        {
            using var records = new RecordReader(batch, maxDecompressedBytes);
            for (var place = default(RecordReader.Place);
                TryRead(records, partition, ref place, out var record, out var problem);)
            {
                if (record.Offset >= next)
                {
                    if (!await take(record, problem))
                    {
                        return record.Offset;
                    }

                    next = record.Offset + 1;
                }
            }
        }
        catch (RecordFormatException unreadable) when (RecordBatchHeader.TryRead(batch.Span, out var header))
        {
            // No batch of a producer may stall the table.
            var whole = new KafkaRecord(
                partition, Math.Clamp(next, header.BaseOffset, header.LastOffset), header.MaxTimestamp,
                null, batch, default);
            var reason = $"The value here is the whole batch up to offset {header.LastOffset}, which cannot be read: "
                + $"{unreadable.Message} Send smaller batches, or raise --memory-limit.";
            return await take(whole, reason) ? null : Math.Max(next, header.BaseOffset);
        }

        return null;
    }

    private bool TryRead(
        RecordReader records, int partition, ref RecordReader.Place place, out KafkaRecord record, out string? problem)
    {
        var cursor = records.From(place);
        if (!cursor.MoveNext())
        {
            (record, problem) = (default, null);
            return false;
        }

        var (found, count) = (cursor.Current, 0);
        var kept = Math.Min(found.Headers.Count, maxDecompressedBytes / HeaderBytes);
        problem = kept < found.Headers.Count ? $"The record has more than {kept} headers. Send fewer." : null;
        _headers = _headers.Length < kept ? new RecordHeader[kept] : _headers;
        for (var headers = found.Headers.GetEnumerator(); count < kept && headers.MoveNext(); count++)
        {
            _headers[count] = headers.Current;
        }

        place = cursor.Next;
        record = new KafkaRecord(
            partition, found.Offset, found.TimestampMs, found.Key, found.Value, _headers.AsMemory(0, count));
        return true;
    }
}
