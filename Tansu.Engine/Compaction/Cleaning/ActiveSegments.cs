using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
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

    /// <summary>
    /// Returns the active segment of each partition that can be read; null for one whose records may all be compacted.
    /// </summary>
    public async Task<Dictionary<TopicPartition, ActiveSegment?>> FindAsync(
        CompactionScope scope, TopicPartition[] keys, Cleanups cleanup)
    {
        _known.ForgetRemoved(scope.State);
        var found = new Dictionary<TopicPartition, ActiveSegment?>();
        foreach (var group in keys.Chunk(scope.Options.ParallelReads))
        {
            var finding = Array.ConvertAll(group, key =>
                FindAsync(scope, key, cleanup.Invoke(key.TopicId).Value, _known.GetValueOrDefault(key)));
            await scope.GiveWayUntilAsync(Task.WhenAll(finding));
            foreach (var (key, segment) in group.Zip(finding))
            {
                await scope.Guard.TryIntactAsync(key, async () => found.TryAdd(key, await segment));
                if (found.GetValueOrDefault(key) is { } active)
                {
                    _known[key] = active;
                }
            }
        }

        return found;
    }

    /// <exception cref="RecordFormatException">The partition's records are corrupt.</exception>
    private static async Task<ActiveSegment?> FindAsync(
        CompactionScope scope, TopicPartition key, Cleanup rules, ActiveSegment? known)
    {
        if (!rules.SegmentsSinceMs.TryGet(out var createdAtMs) || scope.Options.Disk is { IsShort: true })
        {
            return null;
        }

        var (partition, nowMs) = (scope.PartitionOf(key), scope.NowMs);
        var segment = SegmentRolls.resume(rules, partition, known);
        if (segment.NextOffset < partition.HighWatermark)
        {
            segment = SegmentRolls.skipRolled(rules, createdAtMs, nowMs, partition, segment);
            segment = await ReplayPagesAsync(scope, partition, segment);
            var merged = partition.Chunks.TakeWhile(static chunk => !chunk.Source.IsInlineEntry);
            segment = await ReplayAsync(scope, merged, segment);
        }

        return SegmentRolls.rollIfDue(createdAtMs, nowMs, segment);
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
