namespace Tansu.Engine.Compaction;

/// <summary>Counts the work of a compactor, in total or during one pass.</summary>
public readonly record struct CompactionCounts
{
    /// <summary>Passes that found work.</summary>
    public long Passes { get; init; }

    /// <summary>Read requests to the store.</summary>
    public long Reads { get; init; }

    /// <summary>Bytes read from the store.</summary>
    public long ReadBytes { get; init; }

    /// <summary>Segments and index pages written.</summary>
    public long ObjectsWritten { get; init; }

    /// <summary>Bytes of the written segments and index pages.</summary>
    public long WrittenBytes { get; init; }

    /// <summary>Chunks that were replaced by others.</summary>
    public long ChunksReplaced { get; init; }

    /// <summary>Chunks that replaced others.</summary>
    public long ChunksMade { get; init; }

    /// <summary>Partitions compacted by key. A partition that takes several passes counts several times.</summary>
    public long PartitionsCleaned { get; init; }

    /// <summary>Records that compaction by key has removed.</summary>
    public long RecordsRemoved { get; init; }

    /// <summary>Partitions whose log start offset was advanced by retention.</summary>
    public long PartitionsCut { get; init; }

    /// <summary>Objects deleted from the store.</summary>
    public long ObjectsDeleted { get; init; }

    /// <summary>Jobs whose segments this broker wrote for another broker's pass.</summary>
    public long JobsForOthers { get; init; }

    /// <summary>Adds two counts.</summary>
    public static CompactionCounts operator +(CompactionCounts left, CompactionCounts right) => new()
    {
        Passes = left.Passes + right.Passes,
        Reads = left.Reads + right.Reads,
        ReadBytes = left.ReadBytes + right.ReadBytes,
        ObjectsWritten = left.ObjectsWritten + right.ObjectsWritten,
        WrittenBytes = left.WrittenBytes + right.WrittenBytes,
        ChunksReplaced = left.ChunksReplaced + right.ChunksReplaced,
        ChunksMade = left.ChunksMade + right.ChunksMade,
        PartitionsCleaned = left.PartitionsCleaned + right.PartitionsCleaned,
        RecordsRemoved = left.RecordsRemoved + right.RecordsRemoved,
        PartitionsCut = left.PartitionsCut + right.PartitionsCut,
        ObjectsDeleted = left.ObjectsDeleted + right.ObjectsDeleted,
        JobsForOthers = left.JobsForOthers + right.JobsForOthers,
    };
}
