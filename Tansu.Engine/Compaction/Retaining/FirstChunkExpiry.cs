using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Finds records that <c>retention.ms</c> deletes although the state does not show it. Merging joins old records with
/// new ones, and the state has only the newest timestamp of each chunk and page. So this reads a partition's first
/// chunk, and remembers its oldest timestamp until that has expired. Not safe for several threads.
/// </summary>
internal sealed class FirstChunkExpiry
{
    /// <summary>The most by which the time of writing is rounded up, in milliseconds.</summary>
    private const long MostRoundingMs = 3_600_000;

    /// <summary>For each partition, a log start offset and a timestamp before which nothing there expires.</summary>
    private readonly Dictionary<TopicPartition, (long Offset, long TimestampMs)> _oldest = [];

    /// <summary>
    /// For partitions that begin with records without timestamps: end offsets, and times by which the records before
    /// them were written. Kafka takes the time of a file for such records. An object's time changes with each merge.
    /// </summary>
    private readonly Dictionary<TopicPartition, List<(long EndOffset, long ByMs)>> _written = [];

    /// <summary>
    /// Notes that whole chunks have been deleted. Later records expire no sooner, so a busy partition is never read.
    /// </summary>
    public void NoteDeleted(RecordsToDelete[] deleted, ShardState before, Cleanups cleanup, long nowMs)
    {
        foreach (var records in deleted)
        {
            var firstMs = Pieces(Shard.partition(records.Partition, before)).FirstOrDefault().MaxTimestampMs;
            var limitMs = nowMs - cleanup.Invoke(records.Partition.TopicId).Value.RetentionMs;
            _oldest[records.Partition] = (records.BeforeOffset, Math.Min(firstMs, limitMs));
        }
    }

    /// <summary>Finds the new log start offsets. An exact search also reads records that have just expired.</summary>
    public async Task<List<RecordsToDelete>> FindAsync(CompactionScope scope, Cleanups cleanup, bool isExact)
    {
        var (state, nowMs) = (scope.State, scope.NowMs);
        _oldest.ForgetRemoved(state);
        _written.ForgetRemoved(state);
        var expired = new List<RecordsToDelete>();
        var due = new List<(TopicPartition Key, Partition Partition, long LimitMs, long OverdueMs)>();
        foreach (var (key, partition) in state.Partitions)
        {
            if (!cleanup.Invoke(key.TopicId).TryGet(out var rules) || !rules.Deletes || rules.RetentionMs < 0)
            {
                continue;
            }

            var limitMs = nowMs - rules.RetentionMs;
            var slackMs = CleanupModule.retentionSlackMs(rules);
            var roundingMs = Math.Clamp(slackMs, 1, MostRoundingMs);
            var end = EndOfTimeless(scope.Log.Name, key, partition, nowMs, limitMs, roundingMs);
            var isKnown = _oldest.TryGetValue(key, out var oldest) && oldest.Offset == partition.LogStartOffset;
            if (end > partition.LogStartOffset)
            {
                expired.Add(new RecordsToDelete(key, end));
            }
            else if (limitMs > slackMs && (isExact || !isKnown || oldest.TimestampMs < limitMs - slackMs))
            {
                due.Add((key, partition, limitMs, isExact ? limitMs : limitMs - slackMs));
            }
        }

        foreach (var group in due.Chunk(scope.Options.ParallelReads))
        {
            var looks = Array.ConvertAll(
                group, one => LookAsync(scope.Reader, one.Partition, one.LimitMs, one.OverdueMs, scope.Token));
            foreach (var ((key, partition, limitMs, _), look) in group.Zip(looks))
            {
                // Try an unreadable chunk again only after the slack.
                var isRead = await scope.Guard.TryWithoutLimitAsync(() => look);
                var (end, _) = _oldest[key] = isRead ? await look : (partition.LogStartOffset, limitMs);
                if (end > partition.LogStartOffset)
                {
                    expired.Add(new RecordsToDelete(key, end));
                }
            }
        }

        return expired;
    }

    private static IEnumerable<(long LastOffset, long MaxTimestampMs, string? Name)> Pieces(Partition partition) =>
        partition.Pages.Select(static page => (page.LastOffset, page.MaxTimestampMs, (string?)page.ObjectName))
            .Concat(partition.Chunks.Select(
                static chunk => (chunk.LastOffset, chunk.MaxTimestampMs, chunk.Source.ObjectName)));

    /// <summary>Returns the end of the expired records without timestamps at a partition's start; 0 for none.</summary>
    private long EndOfTimeless(
        string logName, TopicPartition key, Partition partition, long nowMs, long limitMs, long roundingMs)
    {
        var written = _written.GetValueOrDefault(key);
        foreach (var (lastOffset, _, name) in Pieces(partition).TakeWhile(static piece => piece.MaxTimestampMs < 0))
        {
            _written[key] = written ??= [];
            var writtenMs = DataObjectName.TryGetTime(logName, name ?? "", out var namedMs) ? namedMs : nowMs;
            var (knownEnd, knownMs) = written.LastOrDefault();
            if (lastOffset >= knownEnd && written.Count > 0 && writtenMs <= knownMs)
            {
                written[^1] = (lastOffset + 1, knownMs);
            }
            else if (lastOffset >= knownEnd)
            {
                written.Add((lastOffset + 1, writtenMs + roundingMs));
            }
        }

        written?.RemoveAll(mark => mark.EndOffset <= partition.LogStartOffset);
        return written?.FindLast(mark => mark.ByMs < limitMs).EndOffset ?? 0;
    }

    /// <summary>
    /// Finds the first batch that has not expired, and returns its offset and timestamp. Batches without a timestamp go
    /// together with the next batch that has one.
    /// </summary>
    /// <param name="reader">The shard's reader.</param>
    /// <param name="partition">The partition.</param>
    /// <param name="limitMs">Timestamps before this one have expired.</param>
    /// <param name="overdueMs">A chunk is worth reading if its first timestamp is before this one.</param>
    /// <param name="token">Abandons the reads.</param>
    public static async Task<(long Offset, long TimestampMs)> LookAsync(
        RecordsReader reader, Partition partition, long limitMs, long overdueMs, CancellationToken token)
    {
        var end = partition.LogStartOffset;
        var page = partition.Pages.IsEmpty
            ? null
            : await reader.Index.DescendAsync(partition.Pages[0], end, token);
        var chunks = page is null ? partition.Chunks : await reader.Index.ListAsync(page, token);
        foreach (var chunk in chunks.Where(chunk => chunk.LastOffset >= end && chunk.MaxTimestampMs >= 0))
        {
            if (chunk.MaxTimestampMs < limitMs)
            {
                end = chunk.LastOffset + 1;
                continue;
            }

            if (chunk.BaseOffset >= end
                && await FirstTimestampAsync(reader, chunk) is var firstMs
                && firstMs >= overdueMs)
            {
                return (end, firstMs);
            }

            using var lease = new RecordLease();
            foreach (var (_, batch) in new RecordBatches(await reader.ReadChunkAsync(chunk, lease, token)))
            {
                if (batch.LastOffset >= end && batch.MaxTimestamp >= limitMs)
                {
                    return (end, batch.MaxTimestamp);
                }

                end = batch.MaxTimestamp < 0 ? end : Math.Max(end, batch.LastOffset + 1);
            }
        }

        return (end, limitMs);
    }

    /// <summary>
    /// Reads only the header of a chunk's first batch. No CRC checks it, so it must not decide a deletion.
    /// </summary>
    public static async Task<long> FirstTimestampAsync(RecordsReader reader, Chunk chunk)
    {
        if (chunk.BaseOffset == chunk.LastOffset)
        {
            return chunk.MaxTimestampMs;
        }

        var bytes = new byte[RecordBatchHeader.Length];
        await reader.ReadSourceAsync(chunk, chunk.Position, bytes);
        return RecordBatchHeader.TryRead(bytes, out var header)
            ? Math.Min(header.MaxTimestamp, chunk.MaxTimestampMs)
            : RecordBatchHeader.NoTimestamp;
    }
}
