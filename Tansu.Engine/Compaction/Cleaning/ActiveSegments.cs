using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Finds the <see cref="ActiveSegment"/> of compacted partitions. Remembers its progress, so it mostly reads only the
/// chunks in which a segment begins. Not safe for several threads.
/// </summary>
internal sealed class ActiveSegments
{
    /// <summary>A shorter chunk costs no more to read than its first header.</summary>
    private const int MinPeekedBytes = 16 * 1024;

    private readonly Dictionary<TopicPartition, ActiveSegment> _known = [];

    /// <inheritdoc cref="PartitionNotes.ForgetRemoved"/>
    public void ForgetRemoved(ShardState state) => _known.ForgetRemoved(state);

    /// <summary>Returns a partition's active segment; null if all records may be compacted.</summary>
    /// <exception cref="RecordFormatException">The partition's records are corrupt.</exception>
    public async Task<ActiveSegment?> FindAsync(CompactionScope scope, TopicPartition key, Cleanup rules)
    {
        if (!rules.SegmentsSinceMs.TryGet(out var createdAtMs) || scope.Options.Disk is { IsShort: true })
        {
            return null;
        }

        var (partition, nowMs) = (scope.PartitionOf(key), scope.NowMs);
        var segment = SegmentRolls.resume(rules, partition, _known.GetValueOrDefault(key));
        if (segment.NextOffset < partition.HighWatermark)
        {
            segment = await ReplayPagesAsync(scope, partition, segment);
            var merged = partition.Chunks.TakeWhile(static chunk => !chunk.Source.IsInlineEntry);
            segment = await ReplayAsync(scope, merged, segment);
            await scope.GiveWayAsync();
        }

        return _known[key] = SegmentRolls.rollIfDue(createdAtMs, nowMs, segment);
    }

    private static async Task<ActiveSegment> ReplayPagesAsync(
        CompactionScope scope, Partition partition, ActiveSegment segment)
    {
        var (index, next) = (scope.Reader.Index, segment.NextOffset);
        await foreach (var page in index.WalkAsync(partition.Pages, page => page.LastOffset >= next, scope.Token))
        {
            var writtenMs = WrittenByMs(scope, page.ObjectName);
            var run = new RecordRun(page.BaseOffset, page.LastOffset, page.RecordBytes, page.MaxTimestampMs, writtenMs);
            segment = SegmentRolls.takesWhole(run, segment)
                ? SegmentRolls.append(run, segment)
                : await ReplayAsync(scope, await index.ListAsync(page, scope.Token), segment);
        }

        return segment;
    }

    private static async Task<ActiveSegment> ReplayAsync(
        CompactionScope scope, IEnumerable<Chunk> chunks, ActiveSegment segment)
    {
        foreach (var chunk in chunks)
        {
            var writtenMs = WrittenByMs(scope, chunk.Source.ObjectName);
            var run = new RecordRun(chunk.BaseOffset, chunk.LastOffset, chunk.Length, chunk.MaxTimestampMs, writtenMs);
            if (SegmentRolls.takesWhole(run, segment))
            {
                segment = SegmentRolls.append(run, segment);
                continue;
            }

            if (segment.Bytes == 0 && chunk.Length >= MinPeekedBytes)
            {
                // A corrupt header removes nothing, since compaction verifies the chunk first.
                var firstMs = await FirstChunkExpiry.FirstTimestampAsync(scope.Reader, chunk);
                if (SegmentRolls.tryBegin(firstMs, run, segment).TryGet(out var begun))
                {
                    segment = begun;
                    continue;
                }
            }

            using var memory = new ScratchMemory(scope.Memory);
            foreach (var (_, batch) in new RecordBatches(await scope.LoadAsync(chunk, memory)))
            {
                run = new(batch.BaseOffset, batch.LastOffset, batch.TotalLength, batch.MaxTimestamp, writtenMs);
                segment = SegmentRolls.append(run, segment);
            }
        }

        return segment;
    }

    private static long WrittenByMs(CompactionScope scope, string? objectName) =>
        DataObjectName.TryGetTime(scope.Log.Name, objectName ?? "", out var namedMs) ? namedMs : scope.NowMs;
}
