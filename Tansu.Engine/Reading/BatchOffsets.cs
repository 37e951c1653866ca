using Tansu.Codec.Records;

namespace Tansu.Engine.Reading;

/// <summary>
/// Sets the fields of stored batches that only a broker knows: base offset and leader epoch. The batches' CRC covers
/// neither.
/// </summary>
internal static class BatchOffsets
{
    /// <summary>The leader epoch in stored batches. Readers get that of their cluster (decision 0002).</summary>
    public const int LeaderEpoch = 0;

    /// <summary>Sets the base offsets of consecutive batches.</summary>
    /// <param name="bytes">Whole batches, end to end, that have been checked.</param>
    /// <param name="baseOffset">The offset of the first record.</param>
    /// <param name="leaderEpoch">The leader epoch.</param>
    public static void Place(Span<byte> bytes, long baseOffset, int leaderEpoch = LeaderEpoch)
    {
        var next = baseOffset;
        while (RecordBatchHeader.TryRead(bytes, out var header) && header.TotalLength <= bytes.Length)
        {
            RecordBatchEditor.SetBaseOffset(bytes, next);
            RecordBatchEditor.SetPartitionLeaderEpoch(bytes, leaderEpoch);
            next += header.LastOffsetDelta + 1L;
            bytes = bytes[header.TotalLength..];
        }
    }
}
