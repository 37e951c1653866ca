using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Chunks to write into segments. A job needs no state, so any broker of the cluster can do it.</summary>
/// <param name="Parts">The chunks, ordered by partition.</param>
/// <param name="NotBeforeMs">The shard refuses segments whose names have an earlier time.</param>
internal sealed record MergeJob(MergePart[] Parts, long NotBeforeMs)
{
    /// <summary>The total length of the chunks.</summary>
    public long Bytes { get; } = Parts.Sum(static part => part.Bytes);

    /// <summary>The number of chunks.</summary>
    public int ChunkCount { get; } = Parts.Sum(static part => part.Chunks.Length);

    /// <summary>The number that <see cref="JobQueue"/> has for the broker with the records in memory.</summary>
    public int Uploader { get; init; } = -1;

    /// <summary>Copies the chunks of a planned job.</summary>
    public static MergeJob Of(ChunkRange[] ranges, ShardState state, long notBeforeMs) => new(
        Array.ConvertAll(ranges, range => new MergePart(
            range.Partition, Shard.partition(range.Partition, state).LogStartOffset, range.ToArray())),
        notBeforeMs);

    /// <summary>The requests to the shard that put the written chunks in the place of the old ones.</summary>
    public List<ChunksToReplace> Replacements(MergedJob merged)
    {
        var requests = new List<ChunksToReplace>(Parts.Length);
        foreach (var ((partition, _, old), made) in Parts.Zip(merged.Made))
        {
            if (made is not null)
            {
                var replaced = new ChunksReplaced(partition, old[0].BaseOffset, old[^1].LastOffset, [], made, [], 0, 0);
                requests.Add(new ChunksToReplace(replaced, [], old));
            }
        }

        return requests;
    }
}

/// <summary>Neighbouring chunks of one partition. Records before the log start offset are left out.</summary>
internal readonly record struct MergePart(TopicPartition Partition, long LogStartOffset, Chunk[] Chunks)
{
    /// <summary>The total length of the chunks.</summary>
    public long Bytes => Chunks.Sum(static chunk => (long)chunk.Length);
}

/// <summary>The segments of a job, which are in the store.</summary>
/// <param name="Made">The new chunks for each part; null for a part with damaged records.</param>
/// <param name="NamedAtMs">The earliest time in the names of the segments, in milliseconds since 1970.</param>
internal sealed record MergedJob(Chunk[]?[] Made, long NamedAtMs);
