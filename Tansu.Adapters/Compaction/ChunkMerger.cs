using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Adapters.Compaction;

/// <summary>
/// Merges chunks of many partitions into segments: batches from entries and data objects, and small chunks of segments.
/// Chunks of one partition lie side by side, and large topics get segments of their own. Records before the log start
/// offset are left out; the others do not change.
/// </summary>
internal sealed class ChunkMerger(CompactionScope scope)
{
    /// <summary>
    /// Merges the chunks of one job. Partitions that have changed meanwhile are left for the next pass.
    /// </summary>
    public async Task MergeAsync(ChunkRange[] job, CancellationToken cancellationToken)
    {
        var chunksOf = Array.ConvertAll(job, static range => range.ToArray());
        using var memory = new ScratchMemory(scope.Memory);
        var loaded = await scope.Loader.LoadAsync([.. chunksOf.SelectMany(static chunks => chunks)], memory, cancellationToken);
        var requests = new List<ChunksToReplace>(job.Length);
        var first = 0;
        var bytesOfTopics = BytesOfTopics(job);
        TopicId? lastTopic = null;
        foreach (var (range, chunks) in job.Zip(chunksOf))
        {
            // A large topic gets segments of its own, so that they can go when the topic is deleted or its records
            // expire.
            var topic = range.Partition.TopicId;
            var isOther = lastTopic is { } last && last.Value != topic.Value;
            if (isOther && (bytesOfTopics[topic] >= scope.Limits.LargeChunkBytes || bytesOfTopics[lastTopic!.Value] >= scope.Limits.LargeChunkBytes))
            {
                await scope.PutSegmentAsync(cancellationToken);
            }

            lastTopic = topic;
            var parts = loaded.AsMemory(first, chunks.Length);
            first += chunks.Length;
            if (!AreIntact(range.Partition, parts.Span))
            {
                continue;
            }

            var made = Write(parts.Span, Shard.partition(range.Partition, scope.State).LogStartOffset);
            requests.Add(new ChunksToReplace(
                new ChunksReplaced(range.Partition, chunks[0].BaseOffset, chunks[^1].LastOffset, [], made, [], 0, 0),
                [],
                chunks));
            if (AreCached(parts.Span))
            {
                // The old chunks were cached, so consumers are near. Cache the new ones too.
                foreach (var chunk in made)
                {
                    scope.Reader.Keep(chunk, scope.Writer.BytesOf(chunk));
                }
            }
        }

        await scope.PutSegmentAsync(cancellationToken);
        if (requests.Count > 0)
        {
            await scope.ReplaceAsync(requests);
        }
    }

    private static Dictionary<TopicId, long> BytesOfTopics(ChunkRange[] job)
    {
        var bytes = new Dictionary<TopicId, long>();
        foreach (var range in job)
        {
            var topic = range.Partition.TopicId;
            bytes[topic] = bytes.GetValueOrDefault(topic) + CompactionPlan.lengthOf(range);
        }

        return bytes;
    }

    private bool AreIntact(TopicPartition partition, ReadOnlySpan<LoadedChunk> parts)
    {
        try
        {
            for (var index = 0; index < parts.Length; index++)
            {
                ChunkLoader.Check(parts[index]);
            }

            return true;
        }
        catch (RecordFormatException damaged)
        {
            scope.TellDamaged(partition, damaged);
            return false;
        }
    }

    private Chunk[] Write(ReadOnlySpan<LoadedChunk> parts, long logStartOffset)
    {
        long bytes = 0;
        foreach (var part in parts)
        {
            bytes += part.Bytes.Length;
        }

        scope.Writer.Begin(bytes);
        foreach (var part in parts)
        {
            scope.Writer.AddAll(part.Bytes, logStartOffset);
        }

        return scope.Writer.End();
    }

    private static bool AreCached(ReadOnlySpan<LoadedChunk> parts)
    {
        foreach (var part in parts)
        {
            if (!part.IsCached)
            {
                return false;
            }
        }

        return true;
    }
}
