using System.Buffers;
using System.Runtime.InteropServices;

namespace Tansu.Codec.Records;

/// <summary>Builds record batches, one after another in the same memory. Not safe for several threads.</summary>
public sealed class RecordBatchBuilder
{
    private byte[] _buffer = new byte[256];
    private ArrayBufferWriter<byte>? _compressed;
    private long? _baseTimestampMs;
    private long _maxTimestampMs = RecordBatchHeader.NoTimestamp;
    private int _nextOffsetDelta;

    /// <summary>The compression of the records.</summary>
    public CompressionCodec Codec { get; init; }

    /// <summary>The framing for snappy.</summary>
    public SnappyFraming SnappyFraming { get; init; }

    /// <summary>The offset of the first record; 0 in batches that a client sends.</summary>
    public long BaseOffset { get; init; }

    /// <summary>The epoch of the leader that appended the batch.</summary>
    public int PartitionLeaderEpoch { get; init; } = RecordBatchHeader.NoPartitionLeaderEpoch;

    /// <summary>The id of the idempotent producer, or -1.</summary>
    public long ProducerId { get; init; } = RecordBatchHeader.NoProducerId;

    /// <summary>The epoch of the idempotent producer, or -1.</summary>
    public short ProducerEpoch { get; init; } = RecordBatchHeader.NoProducerEpoch;

    /// <summary>The sequence number of the first record, or -1.</summary>
    public int BaseSequence { get; init; } = RecordBatchHeader.NoSequence;

    /// <summary>Whether the batch is part of a transaction.</summary>
    public bool IsTransactional { get; init; }

    /// <summary>Whether the records are control records.</summary>
    public bool IsControl { get; init; }

    /// <summary>
    /// The time of the append in ms since 1970, which all records then have as their timestamp; null for CreateTime.
    /// </summary>
    public long? LogAppendTimeMs { get; init; }

    /// <summary>
    /// The time in ms since 1970 after which tombstones of the batch may be removed (KIP-534); null if not set.
    /// </summary>
    public long? DeleteHorizonMs { get; init; }

    /// <summary>
    /// The last offset delta, for a batch that lost its last records to compaction; null to use that of the last
    /// record. The sequence numbers of an idempotent producer count on it.
    /// </summary>
    public int? LastOffsetDelta { get; init; }

    /// <summary>The number of records appended so far.</summary>
    public int RecordCount { get; private set; }

    /// <summary>The length of the records appended so far in bytes, before compression.</summary>
    public int UncompressedBytes => TotalBytes - RecordBatchHeader.Length;

    /// <summary>The length of the batch with its header in bytes, before compression.</summary>
    public int TotalBytes { get; private set; } = RecordBatchHeader.Length;

    /// <summary>The most bytes that a record can take in a batch.</summary>
    /// <param name="keyBytes">The length of the key.</param>
    /// <param name="valueBytes">The length of the value.</param>
    /// <param name="headers">The headers.</param>
    public static long MostBytesOf(long keyBytes, long valueBytes, ReadOnlySpan<RecordHeader> headers)
    {
        // The lengths of record, key and value, the attributes, the timestamp, the offset and the number of headers.
        var bytes = (5 * Varint.MaxIntBytes) + 1 + Varint.MaxLongBytes + keyBytes + valueBytes;
        foreach (var header in headers)
        {
            bytes += (2 * Varint.MaxIntBytes) + header.Key.Length + header.Value.GetValueOrDefault().Length;
        }

        return bytes;
    }

    /// <summary>
    /// Appends a record at the next offset. Beware: a null array converts to empty bytes, not to null.
    /// </summary>
    /// <param name="timestampMs">In ms since 1970, or -1.</param>
    /// <param name="key">The key, or null.</param>
    /// <param name="value">The value, or null.</param>
    /// <param name="headers">The headers, possibly none.</param>
    public void Append(
        long timestampMs,
        ReadOnlyMemory<byte>? key,
        ReadOnlyMemory<byte>? value,
        ReadOnlySpan<RecordHeader> headers = default)
    {
        var headerBytes = 0;
        foreach (var header in headers)
        {
            headerBytes = checked(headerBytes + SizeOf(header.Key) + SizeOf(header.Value));
        }

        Begin(timestampMs, _nextOffsetDelta, key, value, headers.Length, headerBytes);
        foreach (var header in headers)
        {
            Write(header.Key);
            Write(header.Value);
        }
    }

    /// <summary>Appends a record of another batch and keeps its offset.</summary>
    /// <param name="record">A record whose offset is at least the next one of this batch.</param>
    /// <exception cref="ArgumentException">
    /// The offset is before the next one, or too far from the base offset.
    /// </exception>
    public void Append(in Record record)
    {
        var offsetDelta = record.Offset - BaseOffset;
        if (offsetDelta < _nextOffsetDelta || offsetDelta >= int.MaxValue)
        {
            throw new ArgumentException(
                $"Offset {record.Offset} does not follow in a batch based at {BaseOffset}.", nameof(record));
        }

        var headers = record.Headers.Bytes.Span;
        Begin(record.TimestampMs, (int)offsetDelta, record.Key, record.Value, record.Headers.Count, headers.Length);
        Copy(headers);
    }

    /// <summary>Returns a copy of the whole batch, with length and CRC.</summary>
    public byte[] Build() => Seal(ProducerId, ProducerEpoch, BaseSequence, IsTransactional).ToArray();

    /// <summary>
    /// Returns the whole batch in place, with the numbers of a producer. The bytes are valid until the next change or
    /// the next call.
    /// </summary>
    public ReadOnlyMemory<byte> Seal(long producerId, short producerEpoch, int baseSequence, bool isTransactional)
    {
        var batch = Codec == CompressionCodec.None ? _buffer.AsMemory(0, TotalBytes) : Compressed();
        new RecordBatchHeader
        {
            BaseOffset = BaseOffset,
            BatchLength = batch.Length - RecordBatchLayout.LengthOverhead,
            PartitionLeaderEpoch = PartitionLeaderEpoch,
            Attributes = MakeAttributes(isTransactional),
            LastOffsetDelta = LastOffsetDelta ?? Math.Max(0, _nextOffsetDelta - 1),
            BaseTimestamp = DeleteHorizonMs ?? _baseTimestampMs ?? RecordBatchHeader.NoTimestamp,
            MaxTimestamp = LogAppendTimeMs ?? _maxTimestampMs,
            ProducerId = producerId,
            ProducerEpoch = producerEpoch,
            BaseSequence = baseSequence,
            RecordCount = RecordCount,
        }.Write(batch.Span);
        RecordBatchEditor.SetCrc(batch.Span);
        return batch;
    }

    /// <summary>Shifts all timestamps so that the first record gets this one, in ms since 1970.</summary>
    public void MoveTo(long timestampMs)
    {
        _maxTimestampMs += timestampMs - (_baseTimestampMs ?? RecordBatchHeader.NoTimestamp);
        _baseTimestampMs = timestampMs;
    }

    /// <summary>Removes all records.</summary>
    public void Reset()
    {
        (TotalBytes, RecordCount, _nextOffsetDelta) = (RecordBatchHeader.Length, 0, 0);
        (_compressed, _baseTimestampMs, _maxTimestampMs) = (null, null, RecordBatchHeader.NoTimestamp);
    }

    private static int SizeOf(long number) => Varint.SizeOf(Varint.ToZigZag(number));

    private static int SizeOf(ReadOnlyMemory<byte>? bytes) =>
        bytes is { } some ? checked(SizeOf(some.Length) + some.Length) : 1;

    /// <summary>Makes room for a record, and writes all that stands before its headers.</summary>
    private void Begin(
        long timestampMs, int offsetDelta, ReadOnlyMemory<byte>? key, ReadOnlyMemory<byte>? value,
        int headerCount, int headerBytes)
    {
        _baseTimestampMs ??= DeleteHorizonMs ?? timestampMs;
        var timeDelta = timestampMs - _baseTimestampMs.Value;
        var numberBytes = 1 + SizeOf(timeDelta) + SizeOf(offsetDelta) + SizeOf(headerCount);
        var bodyBytes = checked(numberBytes + SizeOf(key) + SizeOf(value) + headerBytes);
        if (checked(TotalBytes + Varint.MaxIntBytes + bodyBytes) is var needed && needed > _buffer.Length)
        {
            Array.Resize(ref _buffer, Math.Max(needed, (int)Math.Min(2L * _buffer.Length, Array.MaxLength)));
        }

        Write(bodyBytes);
        _buffer[TotalBytes++] = 0;
        Write(timeDelta);
        Write(offsetDelta);
        Write(key);
        Write(value);
        Write(headerCount);
        (_maxTimestampMs, _nextOffsetDelta) = (Math.Max(_maxTimestampMs, timestampMs), offsetDelta + 1);
        _compressed = null;
        RecordCount++;
    }

    private void Write(long number) => TotalBytes += Varint.Write(_buffer.AsSpan(TotalBytes), Varint.ToZigZag(number));

    private void Write(ReadOnlyMemory<byte>? bytes)
    {
        Write(bytes?.Length ?? -1);
        Copy(bytes.GetValueOrDefault().Span);
    }

    private void Copy(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(_buffer.AsSpan(TotalBytes));
        TotalBytes += bytes.Length;
    }

    private Memory<byte> Compressed()
    {
        if (_compressed is null)
        {
            var output = new ArrayBufferWriter<byte>(RecordBatchHeader.Length + (TotalBytes / 2));
            output.Advance(RecordBatchHeader.Length);
            Compression.Compress(Codec, _buffer.AsSpan(RecordBatchHeader.Length..TotalBytes), output, SnappyFraming);
            _compressed = output;
        }

        return MemoryMarshal.AsMemory(_compressed.WrittenMemory);
    }

    private short MakeAttributes(bool isTransactional)
    {
        var attributes = (int)Codec & RecordBatchLayout.CodecMask;
        attributes |= LogAppendTimeMs is null ? 0 : RecordBatchLayout.LogAppendTimeBit;
        attributes |= isTransactional ? RecordBatchLayout.TransactionalBit : 0;
        attributes |= IsControl ? RecordBatchLayout.ControlBit : 0;
        attributes |= DeleteHorizonMs is null ? 0 : RecordBatchLayout.DeleteHorizonBit;
        return (short)attributes;
    }
}
