using Tansu.Domain;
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
    /// <summary>A commit takes at most about this many bytes of batches, so that other tables get their turn.</summary>
    private const long MostBytes = 256L * 1024 * 1024;

    /// <summary>A merge of many partitions reads much before its first record, and still takes this many.</summary>
    private const int LeastRecords = 10_000;

    /// <summary>The partition with which the next commit begins, so that a busy one cannot starve the others.</summary>
    private int _first;

    /// <summary>The offsets that the last commit has passed over because they were deleted.</summary>
    public long DeletedOffsets { get; private set; }

    /// <summary>Makes one commit, unless the table lacks nothing. After an exception, open the table again.</summary>
    /// <param name="table">The table.</param>
    /// <param name="ends">For each partition, a last stable offset.</param>
    /// <param name="schemas">The schemas, read after all ends; null for values without schemas.</param>
    /// <param name="token">Abandons the commit, which may still take effect.</param>
    /// <param name="laterEnds">See <see cref="RecordMerge.RunAsync"/>; null for the same ends.</param>
    public async Task<FeedOutcome> CommitAsync(
        Table table, long[] ends, ValueSchemas? schemas, CancellationToken token, long[]? laterEnds = null)
    {
        var before = table.NextOffsets;
        using var writer =
            table.StartCommit(schemas is null || before.Count > 0 ? null : await schemas.DescribeAsync());
        writer.HasOnePartition = ends.Length == 1;
        writer.IsOfKeySubject = key => schemas!.IsOfKeySubject(key);
        var records = new CommittedRecords(partitionOf, maxDecompressedBytes);
        long[] next = [.. Enumerable.Range(0, ends.Length).Select(index => before.GetValueOrDefault(index))];
        var taken = 0L;
        var isMerging = false;
        for (var index = 0; index < next.Length && before.Count == 0; index++)
        {
            // Note every log start, or a later commit would take the older offsets for missed ones.
            if (partitionOf(index).State.LogStartOffset > 0)
            {
                next[index] = await records.ReadAsync(index, 0, ends[index], 0, TakeAsync, token);
            }
        }

        await ReadInTurnAsync(_first);
        if (writer.IsAcrossPartitions)
        {
            isMerging = true;
            await new RecordMerge(records, maxDecompressedBytes / 4, TakeAsync)
                .RunAsync(next, ends, laterEnds ?? ends, token);
        }

        var moved = next.Index().Where(one => one.Item != before.GetValueOrDefault(one.Index)).ToDictionary();
        var isStored = moved.Count == 0 || await writer.CommitAsync(moved, token);
        DeletedOffsets = isStored ? records.DeletedOffsets : 0;
        return !isStored ? FeedOutcome.Lost
            : ends.Index().Any(end => table.NextOffsets.GetValueOrDefault(end.Index) < end.Item) ? FeedOutcome.Partial
            : FeedOutcome.Complete;

        bool HasRoom() => !writer.IsFull
            && (records.Bytes < MostBytes || writer.IsTooSmall || (writer.IsAcrossPartitions && taken < LeastRecords));

        async Task ReadInTurnAsync(int first)
        {
            foreach (var index in Enumerable.Range(first, ends.Length).Select(step => step % ends.Length))
            {
                for (; next[index] < ends[index] && HasRoom() && !writer.IsAcrossPartitions; _first = index + 1)
                {
                    next[index] = await records.ReadAsync(
                        index, next[index], ends[index], CommittedRecords.MostReadBytes, TakeAsync, token);
                }
            }
        }

        async ValueTask<bool> TakeAsync(KafkaRecord record, string? problem)
        {
            if (!HasRoom() || (!isMerging && writer.DetectEnvelope(record)))
            {
                return false;
            }

            (record, problem) = schemas is null ? (record, problem) : await schemas.AttachAsync(record, problem);
            await writer.AddAsync(record, problem, token);
            taken++;
            return true;
        }
    }
}
