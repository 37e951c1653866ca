using System.Buffers.Binary;
using System.Runtime.CompilerServices;

namespace Tansu.Codec.Records;

/// <summary>The header of a record batch of magic 2 (KIP-98): the 61 bytes before the records.</summary>
/// <remarks>Source: https://kafka.apache.org/documentation/#recordbatch</remarks>
public readonly record struct RecordBatchHeader
{
    /// <summary>The length of the header in bytes, from the base offset to the record count.</summary>
    public const int Length = RecordBatchLayout.Records;

    /// <summary>The only magic that Produce version 3 and later allow.</summary>
    public const byte CurrentMagic = 2;

    /// <summary>The producer id of a batch whose producer is not idempotent.</summary>
    public const long NoProducerId = -1;

    /// <summary>The producer epoch of a batch whose producer is not idempotent.</summary>
    public const short NoProducerEpoch = -1;

    /// <summary>
    /// The base sequence of a batch without sequence numbers: not idempotent, or a transaction marker.
    /// </summary>
    public const int NoSequence = -1;

    /// <summary>The timestamp of a record that has none.</summary>
    public const long NoTimestamp = -1;

    /// <summary>The partition leader epoch that clients send.</summary>
    public const int NoPartitionLeaderEpoch = -1;

    /// <summary>The offset of the batch's original first record. Not covered by the CRC.</summary>
    public long BaseOffset { get; init; }

    /// <summary>The length of the batch without its first 12 bytes. Not covered by the CRC.</summary>
    public int BatchLength { get; init; }

    /// <summary>The epoch of the leader that appended the batch, set by the broker. Not covered by the CRC.</summary>
    public int PartitionLeaderEpoch { get; init; }

    /// <summary>The CRC-32C of the bytes from the attributes to the end of the batch.</summary>
    public uint Crc { get; init; }

    /// <summary>Codec (bits 0-2), timestamp type (3), transactional (4), control (5), delete horizon (6).</summary>
    public short Attributes { get; init; }

    /// <summary>
    /// The last offset minus the base offset. Compaction keeps it even if it removes the last record.
    /// </summary>
    public int LastOffsetDelta { get; init; }

    /// <summary>
    /// The base for timestamp deltas, in ms since 1970. In a batch with a delete horizon, that horizon.
    /// </summary>
    public long BaseTimestamp { get; init; }

    /// <summary>
    /// The largest timestamp of the records, or the time of the append (LogAppendTime), in ms since 1970.
    /// </summary>
    public long MaxTimestamp { get; init; }

    /// <summary>The id of the idempotent producer, or <see cref="NoProducerId"/>.</summary>
    public long ProducerId { get; init; }

    /// <summary>The epoch of the idempotent producer, or <see cref="NoProducerEpoch"/>.</summary>
    public short ProducerEpoch { get; init; }

    /// <summary>The sequence number of the first record, or <see cref="NoSequence"/>.</summary>
    public int BaseSequence { get; init; }

    /// <summary>The number of records in the batch; 0 only where compaction has removed all of them.</summary>
    public int RecordCount { get; init; }

    /// <summary>The length of the whole batch in bytes.</summary>
    public int TotalLength => RecordBatchLayout.LengthOverhead + BatchLength;

    /// <summary>The compression of the records; may be an unknown value.</summary>
    public CompressionCodec Codec => (CompressionCodec)(Attributes & RecordBatchLayout.CodecMask);

    /// <summary>The clock that the timestamps come from.</summary>
    public TimestampType TimestampType => (Attributes & RecordBatchLayout.LogAppendTimeBit) == 0
        ? TimestampType.CreateTime
        : TimestampType.LogAppendTime;

    /// <summary>Whether the batch is part of a transaction.</summary>
    public bool IsTransactional => (Attributes & RecordBatchLayout.TransactionalBit) != 0;

    /// <summary>Whether the batch holds a control record (a transaction marker), which clients do not see.</summary>
    public bool IsControl => (Attributes & RecordBatchLayout.ControlBit) != 0;

    /// <summary>
    /// Whether <see cref="BaseTimestamp"/> is the time after which compaction may remove the batch's tombstones
    /// (KIP-534).
    /// </summary>
    public bool HasDeleteHorizon => (Attributes & RecordBatchLayout.DeleteHorizonBit) != 0;

    /// <summary>Whether an idempotent or transactional producer made the batch.</summary>
    public bool HasProducerId => ProducerId > NoProducerId;

    /// <summary>Whether the batch only covers offsets without records (<see cref="CopiedBatches.Filler"/>).</summary>
    public bool IsFiller => IsControl && ProducerId == CopiedBatches.ProducerId;

    /// <summary>The last offset that the batch covers.</summary>
    public long LastOffset => BaseOffset + LastOffsetDelta;

    /// <summary>The sequence number of the last record. Sequence numbers continue with 0 after 2^31 - 1.</summary>
    public int LastSequence => BaseSequence < 0
        ? NoSequence
        : (int)(((long)BaseSequence + LastOffsetDelta) & int.MaxValue);

    /// <summary>Reads the header at the start of the bytes.</summary>
    /// <param name="bytes">The bytes of a batch, of its beginning, or of several batches.</param>
    /// <param name="header">The header, if there is one.</param>
    /// <returns>
    /// False when there are fewer than 61 bytes, the magic is not 2, or the length is impossible. The bytes after the
    /// header are not read, and may be missing.
    /// </returns>
    public static bool TryRead(ReadOnlySpan<byte> bytes, out RecordBatchHeader header)
    {
        var isHeader = TotalLengthOf(bytes) > 0;
        header = isHeader ? Read(bytes) : default;
        return isHeader;
    }

    /// <summary>The length of the batch that begins the bytes; 0 where <see cref="TryRead"/> fails.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal static int TotalLengthOf(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length < Length || bytes[RecordBatchLayout.Magic] != CurrentMagic)
        {
            return 0;
        }

        // A length that overflows becomes negative.
        var length = RecordBatchLayout.LengthOverhead
            + BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.BatchLength..]);
        return length >= Length ? length : 0;
    }

    /// <summary>Reads a valid header. Inlined, so that a loop over batches decodes only the fields it uses.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal static RecordBatchHeader Read(ReadOnlySpan<byte> bytes)
    {
        bytes = bytes[..Length];
        return new RecordBatchHeader
        {
            BaseOffset = BinaryPrimitives.ReadInt64BigEndian(bytes),
            BatchLength = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.BatchLength..]),
            PartitionLeaderEpoch = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.PartitionLeaderEpoch..]),
            Crc = BinaryPrimitives.ReadUInt32BigEndian(bytes[RecordBatchLayout.Crc..]),
            Attributes = BinaryPrimitives.ReadInt16BigEndian(bytes[RecordBatchLayout.Attributes..]),
            LastOffsetDelta = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.LastOffsetDelta..]),
            BaseTimestamp = BinaryPrimitives.ReadInt64BigEndian(bytes[RecordBatchLayout.BaseTimestamp..]),
            MaxTimestamp = BinaryPrimitives.ReadInt64BigEndian(bytes[RecordBatchLayout.MaxTimestamp..]),
            ProducerId = BinaryPrimitives.ReadInt64BigEndian(bytes[RecordBatchLayout.ProducerId..]),
            ProducerEpoch = BinaryPrimitives.ReadInt16BigEndian(bytes[RecordBatchLayout.ProducerEpoch..]),
            BaseSequence = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.BaseSequence..]),
            RecordCount = BinaryPrimitives.ReadInt32BigEndian(bytes[RecordBatchLayout.RecordCount..]),
        };
    }

    /// <summary>Whether the batch has the CRC that its header says.</summary>
    /// <param name="batch">The whole batch that the header was read from.</param>
    public bool IsIntact(ReadOnlySpan<byte> batch) => Crc32C.Compute(batch[RecordBatchLayout.Attributes..]) == Crc;

    /// <summary>Writes the header, with the CRC in <see cref="Crc"/>.</summary>
    /// <param name="destination">At least 61 bytes.</param>
    public void Write(Span<byte> destination)
    {
        BinaryPrimitives.WriteInt64BigEndian(destination, BaseOffset);
        BinaryPrimitives.WriteInt32BigEndian(destination[RecordBatchLayout.BatchLength..], BatchLength);
        BinaryPrimitives.WriteInt32BigEndian(destination[RecordBatchLayout.PartitionLeaderEpoch..], PartitionLeaderEpoch);
        destination[RecordBatchLayout.Magic] = CurrentMagic;
        BinaryPrimitives.WriteUInt32BigEndian(destination[RecordBatchLayout.Crc..], Crc);
        BinaryPrimitives.WriteInt16BigEndian(destination[RecordBatchLayout.Attributes..], Attributes);
        BinaryPrimitives.WriteInt32BigEndian(destination[RecordBatchLayout.LastOffsetDelta..], LastOffsetDelta);
        BinaryPrimitives.WriteInt64BigEndian(destination[RecordBatchLayout.BaseTimestamp..], BaseTimestamp);
        BinaryPrimitives.WriteInt64BigEndian(destination[RecordBatchLayout.MaxTimestamp..], MaxTimestamp);
        BinaryPrimitives.WriteInt64BigEndian(destination[RecordBatchLayout.ProducerId..], ProducerId);
        BinaryPrimitives.WriteInt16BigEndian(destination[RecordBatchLayout.ProducerEpoch..], ProducerEpoch);
        BinaryPrimitives.WriteInt32BigEndian(destination[RecordBatchLayout.BaseSequence..], BaseSequence);
        BinaryPrimitives.WriteInt32BigEndian(destination[RecordBatchLayout.RecordCount..], RecordCount);
    }
}
