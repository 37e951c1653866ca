using System.Buffers.Binary;

namespace Tansu.Codec.Records;

/// <summary>
/// The form in which `tansu mirror` sends batches that keep their offsets: a prefix, and then any number of batches
/// (docs/decisions/0014).
/// </summary>
public static class CopiedBatches
{
    /// <summary>The acks of a Produce request with copies. Other brokers refuse this value.</summary>
    public const short Acks = 84;

    /// <summary>The producer id of every copy. No broker hands it out.</summary>
    public const long ProducerId = long.MaxValue;

    /// <summary>The length of the prefix: the expected end of the partition, and its log start offset.</summary>
    public const int PrefixBytes = 2 * sizeof(long);

    /// <summary>The most partitions in a request.</summary>
    public const int MaxPartitions = 1024;

    /// <summary>The most offsets that a filler covers.</summary>
    public const int MaxFillerOffsets = 1 << 30;

    /// <summary>The largest base offset, which leaves room for all later records.</summary>
    private const long MaxBaseOffset = 1L << 62;

    /// <summary>Makes the prefix.</summary>
    public static byte[] Prefix(long expectedEndOffset, long logStartOffset)
    {
        var prefix = new byte[PrefixBytes];
        BinaryPrimitives.WriteInt64BigEndian(prefix, expectedEndOffset);
        BinaryPrimitives.WriteInt64BigEndian(prefix.AsSpan(sizeof(long)), logStartOffset);
        return prefix;
    }

    /// <summary>Reads the prefix from at least <see cref="PrefixBytes"/> bytes.</summary>
    public static (long ExpectedEndOffset, long LogStartOffset) ReadPrefix(ReadOnlySpan<byte> bytes) =>
        (BinaryPrimitives.ReadInt64BigEndian(bytes), BinaryPrimitives.ReadInt64BigEndian(bytes[sizeof(long)..]));

    /// <summary>
    /// Makes a filler: a commit marker that covers offsets without records, so that consumers pass them.
    /// </summary>
    public static byte[] Filler(long baseOffset, long lastOffset)
    {
        // The key has version 0 and the type, the value version 0 and coordinator epoch 0.
        byte[] key = [0, 0, 0, (byte)ControlRecordType.Commit];
        var builder = new RecordBatchBuilder { BaseOffset = baseOffset, ProducerId = ProducerId, ProducerEpoch = 0, IsTransactional = true, IsControl = true };
        builder.Append(new Record(lastOffset, RecordBatchHeader.NoTimestamp, key, new byte[sizeof(short) + sizeof(int)], default));
        return builder.Build();
    }

    /// <summary>Turns a fetched batch into a copy, in place: the batch loses its producer and transaction.</summary>
    /// <returns>The CRC of the copy.</returns>
    /// <exception cref="RecordFormatException">The batch is damaged, which a new CRC would hide.</exception>
    public static uint Adopt(Span<byte> batch)
    {
        if (!RecordBatchHeader.TryRead(batch, out var header) || !header.IsIntact(batch))
        {
            throw new RecordFormatException($"The batch at offset {header.BaseOffset} does not match its CRC.");
        }

        if (header.ProducerId != ProducerId)
        {
            RecordBatchEditor.SetProducer(batch, ProducerId, 0, RecordBatchHeader.NoSequence);
        }

        return BinaryPrimitives.ReadUInt32BigEndian(batch[RecordBatchLayout.Crc..]);
    }

    /// <summary>Validates a copy or a filler. Compressed records stay unread, as those of most producers do.</summary>
    /// <param name="batch">The whole batch.</param>
    /// <param name="header">The batch's header.</param>
    public static RecordBatchOutcome Validate(ReadOnlySpan<byte> batch, in RecordBatchHeader header) => header switch
    {
        _ when !header.IsIntact(batch) => RecordBatchOutcome.BadCrc,
        _ when !Compression.IsKnown(header.Codec) => RecordBatchOutcome.UnknownCodec,
        { BaseOffset: < 0 or > MaxBaseOffset } => RecordBatchOutcome.BadBaseOffset,
        _ when header.RecordCount <= 0 || header.LastOffsetDelta < header.RecordCount - 1 || header.LastOffsetDelta == int.MaxValue => RecordBatchOutcome.BadCount,
        { IsControl: true } => batch.SequenceEqual(Filler(header.BaseOffset, header.LastOffset)) ? RecordBatchOutcome.Valid : RecordBatchOutcome.ControlBatchFromClient,
        { IsTransactional: true } or { ProducerId: not ProducerId } => RecordBatchOutcome.BadSequence,
        { Codec: CompressionCodec.None } when !HasRisingRecords(batch, header) => RecordBatchOutcome.BadRecord,
        _ => RecordBatchOutcome.Valid,
    };

    private static bool HasRisingRecords(ReadOnlySpan<byte> batch, in RecordBatchHeader header)
    {
        var records = new RecordScanner(batch[RecordBatchHeader.Length..]);
        var last = -1L;
        for (var index = 0; index < header.RecordCount; index++)
        {
            if (!records.TryNextOutline(out var record) || record.OffsetDelta <= last)
            {
                return false;
            }

            last = record.OffsetDelta;
        }

        return records.IsAtEnd && last <= header.LastOffsetDelta;
    }
}
