using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Lake.Columns;
using Tansu.Lake.Writing;

namespace Tansu.Engine.Lake;

/// <summary>The result of feeding a table once.</summary>
internal enum FeedOutcome
{
    /// <summary>The table has all records before the given ends.</summary>
    Complete,

    /// <summary>The table has a commit, and more records wait.</summary>
    Partial,

    /// <summary>Another writer has committed first. The table has to be opened again.</summary>
    Lost,
}

/// <summary>
/// Adds the committed records of a topic to its table, from the offsets that the table itself names. The code never
/// names the thread pool, so that it can be simulated.
/// </summary>
/// <param name="partitionOf">Returns the newest known state of a partition, and the reader of its shard.</param>
/// <param name="maxDecompressedBytes">The most bytes that a batch may decompress to.</param>
internal sealed class TableFeed(Func<int, (Partition State, RecordsReader Reader)> partitionOf, int maxDecompressedBytes)
{
    private const int ReadBytes = 1024 * 1024;

    /// <summary>A commit takes at most about this many bytes of batches, so that other tables get their turn.</summary>
    private const long MostBytes = 256L * 1024 * 1024;

    /// <summary>The memory of a header here and in a row. It may have two bytes in its batch.</summary>
    private const int HeaderBytes = 64;

    private RecordHeader[] _headers = [];

    /// <summary>The partition with which the next commit begins, so that a busy one cannot starve the others.</summary>
    private int _first;

    /// <summary>The offsets that the last commit has passed over because they were deleted.</summary>
    public long MissedOffsets { get; private set; }

    /// <summary>Makes one commit, unless the table lacks nothing. After an exception, open the table again.</summary>
    /// <param name="table">The table.</param>
    /// <param name="ends">For each partition, a last stable offset.</param>
    /// <param name="schemas">The schemas, read after the ends; null for values without schemas.</param>
    /// <param name="cancellationToken">Abandons the commit, which may still take effect.</param>
    public async Task<FeedOutcome> CommitAsync(Table table, long[] ends, ValueSchemas? schemas, CancellationToken cancellationToken)
    {
        using var writer = table.StartCommit();
        var moved = new Dictionary<int, long>();
        var (bytes, missed, outcome, first) = (0L, 0L, FeedOutcome.Complete, _first);
        for (var step = 0; step < ends.Length; step++)
        {
            var index = (first + step) % ends.Length;
            var next = table.NextOffsets.GetValueOrDefault(index);
            while (next < ends[index])
            {
                var (partition, reader) = partitionOf(index);
                if (next < partition.LogStartOffset)
                {
                    // Records that were gone before the table began are not missed.
                    missed += table.NextOffsets.Count > 0 ? partition.LogStartOffset - next : 0;
                    moved[index] = next = partition.LogStartOffset;
                    continue;
                }

                if (writer.IsFull || bytes >= MostBytes)
                {
                    outcome = FeedOutcome.Partial;
                    break;
                }

                using var lease = new RecordLease();
                var limits = new ReadLimits(ReadBytes, AtLeastOneBatch: true);
                var read = await reader.ReadAsync(partition, next, ends[index], limits, lease, cancellationToken);
                var batches = Visible(read, partition, next, ends[index], out var after);
                foreach (var batch in batches)
                {
                    if (await AddAsync(writer, index, batch, next, schemas, cancellationToken) is { } unread)
                    {
                        after = unread;
                        break;
                    }
                }

                Invariant.Require(after >= next, "the offsets of a table never go back");
                (moved[index], next, bytes, _first) = (after, after, bytes + read.Length, index + 1);
                await Task.Yield();
            }
        }

        // The headers refer to the last batch, which would stay in memory.
        _headers = [];
        var isStored = moved.Count == 0 || await writer.CommitAsync(moved, cancellationToken);
        MissedOffsets = isStored ? missed : 0;
        return isStored ? outcome : FeedOutcome.Lost;
    }

    /// <summary>The batches that a consumer of committed records gets, and the offset after all read ones.</summary>
    private static List<ReadOnlyMemory<byte>> Visible(RecordBytes read, Partition partition, long from, long end, out long after)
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

    /// <summary>Adds a batch's records from an offset on. Returns the first offset without room, or null.</summary>
    private async ValueTask<long?> AddAsync(
        TableWriter writer, int partition, ReadOnlyMemory<byte> batch, long next, ValueSchemas? schemas, CancellationToken cancellationToken)
    {
        try
        {
            using var records = new RecordReader(batch, maxDecompressedBytes);
            for (var place = default(RecordReader.Place);
                TryRead(records, partition, ref place, out var record, out var problem);)
            {
                if (record.Offset >= next)
                {
                    if (writer.IsFull)
                    {
                        return record.Offset;
                    }

                    (record, problem) = schemas is null || problem is not null
                        ? (record, problem)
                        : await schemas.AttachAsync(record);
                    await writer.AddAsync(record, problem, cancellationToken);
                    next = record.Offset + 1;
                }
            }
        }
        catch (RecordFormatException unreadable) when (RecordBatchHeader.TryRead(batch.Span, out var header))
        {
            if (writer.IsFull)
            {
                return Math.Max(next, header.BaseOffset);
            }

            // No batch of a producer may stall the table.
            var whole = new KafkaRecord(
                partition, Math.Clamp(next, header.BaseOffset, header.LastOffset), header.MaxTimestamp, null, batch, default);
            await writer.AddAsync(
                whole,
                $"The value here is the whole batch up to offset {header.LastOffset}, which cannot be read: {unreadable.Message} "
                    + "Send smaller batches, or raise --memory-limit.",
                cancellationToken);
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
        record = new KafkaRecord(partition, found.Offset, found.TimestampMs, found.Key, found.Value, _headers.AsMemory(0, count));
        return true;
    }
}
