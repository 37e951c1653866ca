using System.Buffers;
using System.Runtime.InteropServices;

namespace Tansu.Codec.Records;

/// <summary>
/// Makes record batches for a producer, one after another in the same pooled memory. <see cref="Append"/> adds records,
/// <see cref="Seal"/> gives the finished batch, and <see cref="Reset"/> starts the next one. Unlike
/// <see cref="RecordBatchBuilder"/>, which can make any batch, the writer allocates nothing for each record. Not safe
/// for several threads.
/// </summary>
public sealed class RecordBatchWriter : IDisposable
{
    private const int FirstBytes = 4096;
    private const int LargestCountBytes = 5;

    private readonly CompressionCodec _codec;
    private byte[] _buffer = ArrayPool<byte>.Shared.Rent(FirstBytes);
    private int _position = RecordBatchLayout.Records;
    private ArrayBufferWriter<byte>? _compressed;
    private long _baseTimestampMs = RecordBatchHeader.NoTimestamp;
    private long _maxTimestampMs = RecordBatchHeader.NoTimestamp;
    private bool _isDisposed;

    /// <summary>Creates an empty writer.</summary>
    /// <param name="codec">The compression of the records.</param>
    public RecordBatchWriter(CompressionCodec codec) => _codec = codec;

    /// <summary>The number of records appended since the last <see cref="Reset"/>.</summary>
    public int RecordCount { get; private set; }

    /// <summary>The length of the batch in bytes, before compression.</summary>
    public int UncompressedBytes => _position;

    /// <summary>The most bytes that a record can take in a batch.</summary>
    /// <param name="keyBytes">The length of the key.</param>
    /// <param name="valueBytes">The length of the value.</param>
    /// <param name="headers">The headers.</param>
    public static long MostBytesOf(long keyBytes, long valueBytes, ReadOnlySpan<RecordHeader> headers)
    {
        // The lengths of record, key and value, the attributes, the timestamp, the offset and the number of headers.
        var bytes = LargestCountBytes + 1 + 10 + LargestCountBytes + (3 * LargestCountBytes) + keyBytes + valueBytes;
        foreach (var header in headers)
        {
            bytes += (2 * LargestCountBytes) + header.Key.Length + header.Value.GetValueOrDefault().Length;
        }

        return bytes;
    }

    /// <summary>Appends a record, and copies its bytes.</summary>
    /// <param name="timestampMs">In ms since 1970.</param>
    /// <param name="key">The key, or null.</param>
    /// <param name="value">The value, or null (a tombstone in a compacted topic).</param>
    /// <param name="headers">The headers, possibly none.</param>
    public void Append(
        long timestampMs, ReadOnlyMemory<byte>? key, ReadOnlyMemory<byte>? value, ReadOnlySpan<RecordHeader> headers)
    {
        if (RecordCount == 0)
        {
            _baseTimestampMs = timestampMs;
        }

        _maxTimestampMs = Math.Max(_maxTimestampMs, timestampMs);
        var delta = timestampMs - _baseTimestampMs;
        var body = 1 + Size(delta) + Size(RecordCount) + SizeOf(key) + SizeOf(value) + Size(headers.Length);
        foreach (var header in headers)
        {
            body += SizeOf(header.Key) + SizeOf(header.Value);
        }

        Reserve(checked(body + LargestCountBytes));
        Write(body);
        _buffer[_position++] = 0;
        Write(delta);
        Write(RecordCount);
        Write(key);
        Write(value);
        Write(headers.Length);
        foreach (var header in headers)
        {
            Write(header.Key);
            Write(header.Value);
        }

        RecordCount++;
        _compressed = null;
    }

    /// <summary>
    /// Returns the finished batch. It may be sealed again with other numbers once its bytes are no longer in use.
    /// </summary>
    /// <param name="producerId">The id of the idempotent producer, or -1.</param>
    /// <param name="producerEpoch">The producer's epoch, or -1.</param>
    /// <param name="baseSequence">The sequence number of the first record, or -1.</param>
    /// <param name="isTransactional">Whether the batch is part of a transaction.</param>
    /// <returns>
    /// The whole batch, valid until <see cref="Append"/>, <see cref="Reset"/> or <see cref="Dispose"/>.
    /// </returns>
    public ReadOnlyMemory<byte> Seal(long producerId, short producerEpoch, int baseSequence, bool isTransactional)
    {
        var batch = Whole();
        new RecordBatchHeader
        {
            BatchLength = batch.Length - RecordBatchLayout.LengthOverhead,
            PartitionLeaderEpoch = RecordBatchHeader.NoPartitionLeaderEpoch,
            Attributes = (short)((int)_codec | (isTransactional ? RecordBatchLayout.TransactionalBit : 0)),
            LastOffsetDelta = Math.Max(0, RecordCount - 1),
            BaseTimestamp = _baseTimestampMs,
            MaxTimestamp = _maxTimestampMs,
            ProducerId = producerId,
            ProducerEpoch = producerEpoch,
            BaseSequence = baseSequence,
            RecordCount = RecordCount,
        }.Write(batch.Span);
        RecordBatchEditor.SetCrc(batch.Span);
        return batch;
    }

    /// <summary>Shifts all timestamps so that the first record gets this one.</summary>
    /// <param name="timestampMs">In ms since 1970.</param>
    public void MoveTo(long timestampMs)
    {
        _maxTimestampMs += timestampMs - _baseTimestampMs;
        _baseTimestampMs = timestampMs;
    }

    /// <summary>Removes all records.</summary>
    public void Reset()
    {
        _position = RecordBatchLayout.Records;
        _compressed = null;
        _maxTimestampMs = RecordBatchHeader.NoTimestamp;
        RecordCount = 0;
    }

    /// <summary>Returns the memory to the pool. A second call does nothing.</summary>
    public void Dispose()
    {
        if (!_isDisposed)
        {
            _isDisposed = true;
            ArrayPool<byte>.Shared.Return(_buffer);
            _buffer = [];
        }
    }

    private Memory<byte> Whole()
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        if (_codec == CompressionCodec.None)
        {
            return _buffer.AsMemory(0, _position);
        }

        if (_compressed is null)
        {
            _compressed = new ArrayBufferWriter<byte>(RecordBatchLayout.Records + (_position / 2));
            _compressed.GetSpan(RecordBatchLayout.Records);
            _compressed.Advance(RecordBatchLayout.Records);
            Compression.Compress(_codec, _buffer.AsSpan(RecordBatchLayout.Records, _position - RecordBatchLayout.Records), _compressed);
        }

        return MemoryMarshal.AsMemory(_compressed.WrittenMemory);
    }

    private void Reserve(int bytes)
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        if (_buffer.Length - _position >= bytes)
        {
            return;
        }

        var grown = ArrayPool<byte>.Shared.Rent(Math.Max(checked(_position + bytes), (int)Math.Min(2L * _buffer.Length, Array.MaxLength)));
        _buffer.AsSpan(0, _position).CopyTo(grown);
        ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = grown;
    }

    private void Write(ReadOnlyMemory<byte>? bytes)
    {
        if (bytes is not { } some)
        {
            Write(-1);
            return;
        }

        Write(some.Length);
        some.Span.CopyTo(_buffer.AsSpan(_position));
        _position += some.Length;
    }

    private void Write(long value) => _position += Varint.Write(_buffer.AsSpan(_position), Varint.ToZigZag(value));

    private static int SizeOf(ReadOnlyMemory<byte>? bytes) =>
        bytes is { } some ? checked(Size(some.Length) + some.Length) : 1;

    private static int Size(long value) => Varint.SizeOf(Varint.ToZigZag(value));
}
