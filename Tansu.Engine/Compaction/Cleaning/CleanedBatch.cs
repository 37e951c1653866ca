namespace Tansu.Engine.Compaction;

/// <summary>The result of cleaning a batch.</summary>
/// <param name="Bytes">
/// The remaining batch: the original memory if nothing changes, and empty if the whole batch goes.
/// </param>
/// <param name="IsUnchanged">Whether the batch stays as it was, byte for byte.</param>
/// <param name="RecordsRead">Number of records before cleaning.</param>
/// <param name="RecordsKept">Number of records after cleaning.</param>
/// <param name="TombstonesDropped">
/// Number of removed records that were the newest of their key: tombstones after their delete horizon.
/// </param>
public readonly record struct CleanedBatch(
    ReadOnlyMemory<byte> Bytes,
    bool IsUnchanged,
    int RecordsRead,
    int RecordsKept,
    int TombstonesDropped)
{
    /// <summary>Whether the whole batch goes.</summary>
    public bool IsRemoved => Bytes.IsEmpty;
}
