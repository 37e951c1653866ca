using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Whole partitions to compact by key. A job needs no state, so any broker of the cluster can do it.</summary>
/// <param name="Parts">The partitions.</param>
/// <param name="NotBeforeMs">The shard rejects segments whose names have an earlier time.</param>
internal sealed record CleaningJob(CleaningPart[] Parts, long NotBeforeMs)
{
    /// <summary>The total length of the records.</summary>
    public long Bytes { get; } = Parts.Sum(static part => part.Bytes);

    /// <summary>
    /// The memory that the job takes, given <c>--compaction-memory</c>: read records, keys and a segment.
    /// </summary>
    public long MemoryBytes(long limitBytes) => Math.Min(Bytes, limitBytes / 2)
        + Parts.Max(part => part.KeyBytes(limitBytes))
        + Math.Min(Bytes, limitBytes / 4);
}

/// <summary>The records of one partition that a job reads, and the rule by which it removes some.</summary>
/// <param name="Partition">The partition.</param>
/// <param name="Pages">The index pages.</param>
/// <param name="Chunks">The chunks after the pages.</param>
/// <param name="Aborted">The aborted transactions among these records, in the order of their markers.</param>
/// <param name="Rule">The rule, without its functions.</param>
/// <param name="Known">The result of the previous cleaning, as far as that is known.</param>
internal sealed record CleaningPart(
    TopicPartition Partition,
    IndexPage[] Pages,
    Chunk[] Chunks,
    AbortedTransaction[] Aborted,
    CleaningRule Rule,
    CleaningProgress Known)
{
    /// <summary>The total length of the records.</summary>
    public long Bytes { get; } =
        Pages.Sum(static page => page.RecordBytes) + Chunks.Sum(static chunk => (long)chunk.Length);

    /// <summary>
    /// Whether nothing can be removed unless the new records have a tombstone, because they are in the active segment.
    /// </summary>
    public bool OnlySeeksTombstones =>
        Rule.FirstDirtyOffset >= Rule.ActiveOffset && Known.NextHorizonMs > Rule.NowMs && !Known.EndsWithTombstone;

    /// <summary>The memory for the keys of the new records, given <c>--compaction-memory</c>.</summary>
    public int KeyBytes(long limitBytes) => KeyOffsets.BytesFor(Rule.EndOffset - Rule.FirstDirtyOffset, limitBytes / 2);
}

/// <summary>A chunk that has lost records, and the chunks with its remaining ones.</summary>
internal readonly record struct ChunkChange(Chunk Old, Chunk[] New);

/// <summary>The next changes of a job's partition.</summary>
/// <param name="Index">The partition's place in the job.</param>
/// <param name="Changes">The changes, in the order of their offsets.</param>
/// <param name="EndOffset">The end (exclusive) of the records whose keys fitted into memory.</param>
/// <param name="RecordsRemoved">The number of records that the changes remove.</param>
/// <param name="Progress">The result, if these are the partition's last changes.</param>
internal sealed record CleanedPart(
    int Index, ChunkChange[] Changes, long EndOffset, long RecordsRemoved, CleaningProgress? Progress);

/// <summary>Changes whose segments are in the store. The shard does not know of them yet.</summary>
/// <param name="Parts">The changes of each partition.</param>
/// <param name="NamedAtMs">The earliest time in the names of the segments, in milliseconds since 1970.</param>
internal sealed record CleanedPortion(CleanedPart[] Parts, long NamedAtMs);
