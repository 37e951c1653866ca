using System.Collections;

namespace Tansu.Codec.Records;

/// <summary>Writes a batch anew with some of its records, and never holds them decompressed.</summary>
public static class RecordBatchFilter
{
    /// <summary>Makes a batch of the kept records, with the same codec, producer and range of offsets.</summary>
    /// <param name="batch">A whole batch that a <see cref="RecordCursor"/> has read without a fault.</param>
    /// <param name="isKept">For each record, whether it stays. At least one does.</param>
    /// <param name="deleteHorizonMs">The delete horizon of the new batch (KIP-534); null for none.</param>
    /// <param name="maxBytes">The length of the new batch above which to give up.</param>
    /// <exception cref="RecordFormatException">The new batch is too long.</exception>
    public static byte[] Keep(ReadOnlyMemory<byte> batch, BitArray isKept, long? deleteHorizonMs, long maxBytes)
    {
        return Write(batch, isKept, firstOffset: null, deleteHorizonMs, maxBytes);
    }

    /// <summary>
    /// Makes a batch that begins at a later offset, without the records before it. The other records keep their offsets
    /// and sequence numbers. The batch is empty if compaction has left none of them.
    /// </summary>
    /// <param name="batch">A whole batch with its base offset set.</param>
    /// <param name="firstOffset">The new base offset, which the batch covers.</param>
    /// <param name="maxBytes">The length of the new batch above which to give up.</param>
    /// <exception cref="RecordFormatException">The records are malformed, or the new batch is too long.</exception>
    public static byte[] From(ReadOnlyMemory<byte> batch, long firstOffset, long maxBytes)
    {
        var hasHorizon = RecordBatchHeader.TryRead(batch.Span, out var header) && header.HasDeleteHorizon;
        return Write(batch, isKept: null, firstOffset, hasHorizon ? header.BaseTimestamp : null, maxBytes);
    }

    private static byte[] Write(
        ReadOnlyMemory<byte> batch, BitArray? isKept, long? firstOffset, long? deleteHorizonMs, long maxBytes)
    {
        // Count the bytes first: some clients read a large zstd frame only if it says its size.
        long totalBytes = 0;
        var header = WriteRecords(batch, isKept, firstOffset, deleteHorizonMs, piece => totalBytes += piece.Length);
        using var packer = new Packer(new CompressionSetting(header.Codec), totalBytes, maxBytes);
        WriteRecords(batch, isKept, firstOffset, deleteHorizonMs, packer.Write);
        return packer.End(header);
    }

    /// <summary>Writes the kept records. Returns their header, but for length and CRC.</summary>
    private static RecordBatchHeader WriteRecords(
        ReadOnlyMemory<byte> batch,
        BitArray? isKept,
        long? firstOffset,
        long? deleteHorizonMs,
        Action<ReadOnlySpan<byte>> write)
    {
        using var records = new RecordCursor(batch, int.MaxValue);
        var old = records.Header;
        var baseOffset = firstOffset ?? old.BaseOffset;
        Span<byte> beginning = stackalloc byte[1 + (3 * Varint.MaxLongBytes)];
        var baseTimestampMs = deleteHorizonMs;
        var maxTimestampMs = RecordBatchHeader.NoTimestamp;
        var count = 0;
        for (var index = 0; records.MoveToKey(); index++)
        {
            if (isKept?[index] == false || records.Offset < baseOffset)
            {
                records.PassRest(take: null);
                continue;
            }

            count++;
            baseTimestampMs ??= records.TimestampMs;
            maxTimestampMs = Math.Max(maxTimestampMs, records.TimestampMs);
            var timestampDelta = Varint.ToZigZag(records.TimestampMs - baseTimestampMs.Value);
            var offsetDelta = Varint.ToZigZag(records.Offset - baseOffset);

            // Attributes, timestamp, offset, and the rest.
            var recordBytes = 1 + Varint.SizeOf(timestampDelta) + Varint.SizeOf(offsetDelta) + records.RestBytes;
            var length = Varint.Write(beginning, Varint.ToZigZag(recordBytes));
            beginning[length++] = 0;
            length += Varint.Write(beginning[length..], timestampDelta);
            length += Varint.Write(beginning[length..], offsetDelta);
            write(beginning[..length]);
            records.PassRest(write);
        }

        // As in Kafka, an empty batch has no codec and keeps its timestamp.
        var attributes = old.Attributes & ~RecordBatchLayout.DeleteHorizonBit;
        attributes &= count > 0 ? ~0 : ~RecordBatchLayout.CodecMask;
        var skipped = baseOffset - old.BaseOffset;
        return old with
        {
            BaseOffset = baseOffset,
            LastOffsetDelta = (int)(old.LastOffsetDelta - skipped),
            BaseSequence = old.BaseSequence < 0 ? old.BaseSequence : (int)((old.BaseSequence + skipped) & int.MaxValue),
            Attributes = (short)(deleteHorizonMs is null ? attributes : attributes | RecordBatchLayout.DeleteHorizonBit),
            BaseTimestamp = baseTimestampMs ?? RecordBatchHeader.NoTimestamp,
            MaxTimestamp = count > 0 ? maxTimestampMs : old.MaxTimestamp,
            RecordCount = count,
        };
    }
}
