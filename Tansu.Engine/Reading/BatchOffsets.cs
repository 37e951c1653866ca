using Tansu.Codec.Records;

namespace Tansu.Engine.Reading;

/// <summary>
/// Sets the fields of stored batches that only a broker knows: base offset, leader epoch and a deferred
/// LogAppendTime. The batches' CRC covers only the time.
/// </summary>
internal static class BatchOffsets
{
    /// <summary>The leader epoch in stored batches. Readers get that of their cluster (decision 0002).</summary>
    public const int LeaderEpoch = 0;

    /// <summary>Sets the base offsets of consecutive batches.</summary>
    /// <param name="bytes">Whole batches, end to end, that have been checked.</param>
    /// <param name="baseOffset">The offset of the first record.</param>
    /// <param name="maxTimestampMs">The largest timestamp of the batches, according to the log.</param>
    /// <param name="leaderEpoch">The leader epoch.</param>
    /// <param name="keepsOffsets">Whether the batches have their offsets already, which may have gaps.</param>
    /// <returns>Whether the batches are dense: each offset has a record, and no batch is a filler.</returns>
    public static bool Place(
        Span<byte> bytes, long baseOffset, long maxTimestampMs, int leaderEpoch = LeaderEpoch, bool keepsOffsets = false)
    {
        var next = baseOffset;
        var isDense = true;
        while (RecordBatchHeader.TryRead(bytes, out var header) && header.TotalLength <= bytes.Length)
        {
            var offset = keepsOffsets ? header.BaseOffset : next;
            PlaceOne(bytes, offset, maxTimestampMs, leaderEpoch);
            isDense &= offset == next && header.RecordCount == header.LastOffsetDelta + 1L && !header.IsFiller;
            next += header.LastOffsetDelta + 1L;
            bytes = bytes[header.TotalLength..];
        }

        return isDense;
    }

    /// <summary>Sets the fields of the first batch in the bytes, as <see cref="Place"/> does for all.</summary>
    public static void PlaceOne(Span<byte> bytes, long baseOffset, long maxTimestampMs, int leaderEpoch)
    {
        if (DeferredAppendTime.IsMarked(bytes))
        {
            RecordBatchEditor.SetLogAppendTime(bytes, maxTimestampMs);
        }

        RecordBatchEditor.SetBaseOffset(bytes, baseOffset);
        RecordBatchEditor.SetPartitionLeaderEpoch(bytes, leaderEpoch);
    }
}
