namespace Tansu.Tool.Mirror;

/// <summary>A way to bring records to the target: with their offsets, or with new ones.</summary>
internal interface IRecordCopier
{
    /// <summary>Finds out from the target how far partitions are copied, and which have records of their own.</summary>
    Task LocateAsync(List<MirroredPartition> partitions);

    /// <summary>Copies the ranges of one lane. After a failure the partitions have to be located again.</summary>
    Task CopyAsync(int lane, List<OffsetRange> ranges, MirrorProgress progress);

    /// <summary>Finds the target's offset for an offset of the source that is not beyond the copied ones.</summary>
    Task<long> TranslateAsync(MirroredPartition partition, long offset);
}
