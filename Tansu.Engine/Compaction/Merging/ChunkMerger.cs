using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Writes the chunks of one job into segments: batches from entries and data objects, and small chunks of segments.
/// Chunks of one partition lie side by side, and large topics get segments of their own. Records before the log start
/// offset are left out; the others do not change.
/// </summary>
/// <param name="scope">Counts the work. Several jobs may share it.</param>
/// <param name="readBytes">The memory for the job's reads.</param>
/// <param name="job">The job.</param>
internal sealed class ChunkMerger(CompactionScope scope, long readBytes, MergeJob job)
{
    private readonly SegmentWriter _writer =
        new(scope.Blobs, scope.Names, scope.Options.Limits) { NotBeforeMs = job.NotBeforeMs };

    private long _namedAtMs = long.MaxValue;

    /// <summary>Reads the chunks and uploads the segments. The shard does not know of them yet.</summary>
    public async Task<MergedJob> WriteAsync()
    {
        using var memory = new ScratchMemory(scope.Memory);
        Chunk[] all = [.. job.Parts.SelectMany(static part => part.Chunks)];
        var loaded = await scope.LoadAsync(all, memory, readBytes, scope.Token);
        var made = new Chunk[]?[job.Parts.Length];
        var large = LargeTopics();
        var first = 0;
        for (var index = 0; index < made.Length; index++)
        {
            // A large topic gets segments of its own, so that they can go when the topic is deleted or its records
            // expire.
            var part = job.Parts[index];
            var (topic, last) = (part.Partition.TopicId, job.Parts[Math.Max(0, index - 1)].Partition.TopicId);
            if (last.Value != topic.Value && (large.Contains(topic) || large.Contains(last)))
            {
                await PutAsync();
            }

            var chunks = new ArraySegment<LoadedChunk>(loaded, first, part.Chunks.Length);
            first += chunks.Count;
            made[index] = AreIntact(part.Partition, chunks) ? Write(part, chunks) : null;
        }

        await PutAsync();
        return new MergedJob(made, _namedAtMs);
    }

    private async Task PutAsync() => _namedAtMs = Math.Min(_namedAtMs, await scope.PutInTurnAsync(_writer));

    private HashSet<TopicId> LargeTopics() =>
    [
        .. job.Parts.AggregateBy(static part => part.Partition.TopicId, 0L, static (bytes, part) => bytes + part.Bytes)
            .Where(topic => topic.Value >= scope.Options.Limits.LargeChunkBytes)
            .Select(static topic => topic.Key),
    ];

    private bool AreIntact(TopicPartition partition, ArraySegment<LoadedChunk> chunks)
    {
        try
        {
            foreach (var chunk in chunks)
            {
                ChunkLoader.Check(chunk);
            }

            return true;
        }
        catch (RecordFormatException damaged)
        {
            scope.TellDamaged(partition, damaged);
            return false;
        }
    }

    private Chunk[] Write(MergePart part, ArraySegment<LoadedChunk> chunks)
    {
        var areCached = true;
        _writer.Begin(part.Bytes);
        foreach (var chunk in chunks)
        {
            _writer.AddAll(chunk.Bytes, part.LogStartOffset);
            areCached &= chunk.IsCached;
        }

        var made = _writer.End();
        Invariant.Require(
            !Invariant.IsChecked
            || part.LogStartOffset > part.Chunks[0].BaseOffset
            || (made.Sum(static chunk => (long)chunk.Length) == part.Bytes
                && made[0].BaseOffset == part.Chunks[0].BaseOffset
                && made[^1].LastOffset == part.Chunks[^1].LastOffset),
            "merging keeps all bytes and offsets of live records");
        if (areCached)
        {
            // The old chunks were cached, so consumers are near. Cache the new ones too.
            foreach (var chunk in made)
            {
                scope.Reader.Keep(chunk, _writer.BytesOf(chunk));
            }
        }

        return made;
    }
}
