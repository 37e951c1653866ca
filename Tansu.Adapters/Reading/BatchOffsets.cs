using Tansu.Codec.Records;

namespace Tansu.Adapters.Reading;

/// <summary>
/// Sets the fields of stored batches that only a broker knows: base offset and leader epoch. The batches' CRC covers
/// neither.
/// </summary>
internal static class BatchOffsets
{
    /// <summary>
    /// Leader epoch of every partition. Leadership never changes, since every broker may write (docs/compatibility.md).
    /// </summary>
    public const int LeaderEpoch = 0;

    /// <summary>Sets the base offsets of consecutive batches.</summary>
    /// <param name="bytes">Whole batches, end to end, that have been checked.</param>
    /// <param name="baseOffset">The offset of the first record.</param>
    public static void Place(Span<byte> bytes, long baseOffset)
    {
        var next = baseOffset;
        while (RecordBatchHeader.TryRead(bytes, out var header) && header.TotalLength <= bytes.Length)
        {
            RecordBatchEditor.SetBaseOffset(bytes, next);
            RecordBatchEditor.SetPartitionLeaderEpoch(bytes, LeaderEpoch);
            next += header.LastOffsetDelta + 1L;
            bytes = bytes[header.TotalLength..];
        }
    }
}
