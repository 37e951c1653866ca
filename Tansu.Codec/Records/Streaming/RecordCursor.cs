using System.Buffers;
using System.Security.Cryptography;

namespace Tansu.Codec.Records;

/// <summary>
/// Goes once through the records of a batch, in memory that does not grow with the records. Skips values and headers,
/// and does not check the CRC. Use one cursor at a time and dispose it before any await, because other threads may wait
/// for its memory.
/// </summary>
/// <remarks>Accepts the same bytes as <see cref="RecordScanner"/>, which needs all records in one piece.</remarks>
public sealed class RecordCursor : IRecordOutlines, IDisposable
{
    private const int MaxPlainKeyBytes = 32 * 1024;

    private readonly UnpackedInput _input;
    private readonly ArrayBufferWriter<byte> _key = new();
    private readonly Action<ReadOnlySpan<byte>> _addToKey;

    /// <summary>The current record, if it was read in one piece. Its key then needs no copy.</summary>
    private RecordScanner.RecordLayout _layout;
    private bool _isScanned;
    private long _recordEnd;
    private long _timestampDelta;
    private int _offsetDelta;
    private int _count;
    private bool _isDisposed;

    /// <summary>Opens the batch at the start of the bytes.</summary>
    /// <param name="batch">A whole batch; bytes after it are ignored.</param>
    /// <param name="maxDecompressedBytes">The most bytes that compressed records may decompress to.</param>
    /// <exception cref="RecordFormatException">There is no whole batch.</exception>
    public RecordCursor(ReadOnlyMemory<byte> batch, int maxDecompressedBytes = Compression.DefaultMaxDecompressedBytes)
    {
        if (!RecordBatchHeader.TryRead(batch.Span, out var header) || header.TotalLength > batch.Length)
        {
            throw new RecordFormatException($"The {batch.Length} bytes do not begin with a complete record batch.");
        }

        Header = header;
        var maxBytes = header.Codec == CompressionCodec.None ? int.MaxValue : maxDecompressedBytes;
        _input = new UnpackedInput(
            Unpacker.Open(header.Codec, batch[RecordBatchHeader.Length..header.TotalLength], maxBytes, Compression.MaxWindowBytes));
        _addToKey = piece => _key.Write(piece);
    }

    /// <summary>The header of the batch.</summary>
    public RecordBatchHeader Header { get; }

    /// <summary>The offset of the current record.</summary>
    public long Offset => Header.BaseOffset + _offsetDelta;

    /// <summary>The record's time in ms since 1970, or -1. With LogAppendTime, the time of the append.</summary>
    public long TimestampMs =>
        Header.TimestampType == TimestampType.LogAppendTime ? Header.MaxTimestamp : Header.BaseTimestamp + _timestampDelta;

    /// <summary>Whether the record's key is not null.</summary>
    public bool HasKey { get; private set; }

    /// <summary>Whether the record's value is not null.</summary>
    public bool HasValue { get; private set; }

    /// <summary>
    /// Bytes that are equal only for equal keys: the first 32 KiB of the key, then the SHA-256 of any further bytes.
    /// </summary>
    public ReadOnlySpan<byte> KeyIdentity =>
        _isScanned ? _input.Passed(_layout.End).Slice(_layout.Key.Start, _layout.Key.Length) : _key.WrittenSpan;

    /// <summary>The reason why decompression has ended early; Done as long as there is no fault.</summary>
    public DecompressionOutcome Outcome => _input.Outcome;

    bool IRecordOutlines.IsAtEnd => _input.IsAtEnd;

    /// <summary>The number of decompressed bytes read so far.</summary>
    internal long Position => _input.Position;

    /// <summary>The number of unread bytes of the current record.</summary>
    internal long RestBytes => _recordEnd - _input.Position;

    /// <summary>Moves to the next record; false after the last one.</summary>
    /// <exception cref="RecordFormatException">
    /// The records are malformed or too large, or there are fewer or more than the header says.
    /// </exception>
    public bool MoveNext() => TryCountNext() && (TryReadRecord(readsKey: true) ? true : throw Fault());

    /// <summary>Gives the memory back.</summary>
    public void Dispose()
    {
        if (!_isDisposed)
        {
            _isDisposed = true;
            _input.Dispose();
        }
    }

    bool IRecordOutlines.TryNextOutline(out RecordOutline outline)
    {
        var isRecord = TryReadRecord(readsKey: false);
        outline = new RecordOutline(_offsetDelta, _timestampDelta, HasKey);
        return isRecord;
    }

    /// <summary>
    /// Reads only the timestamp and the offset of the next record. <see cref="PassRest"/> has to follow.
    /// </summary>
    internal bool MoveToKey() => TryCountNext() && (TryReadBeginning() ? true : throw Fault());

    /// <summary>Moves past the encoded key, value and headers, and shows them to <paramref name="take"/>.</summary>
    internal void PassRest(Action<ReadOnlySpan<byte>>? take)
    {
        if (!_input.TryPass(RestBytes, take))
        {
            throw Fault();
        }
    }

    /// <summary>Decompresses all further bytes, so that <see cref="Outcome"/> is final.</summary>
    internal void SkipToEnd() => _input.TryPass(long.MaxValue);

    /// <summary>Counts the next record; false after the last one.</summary>
    private bool TryCountNext()
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        if (_count == Header.RecordCount)
        {
            // Compaction keeps an empty batch for its sequence numbers.
            return _count == 0 || (_input.IsAtEnd && Outcome == DecompressionOutcome.Done) ? false : throw Fault();
        }

        _count++;
        return true;
    }

    /// <summary>Scans a record that the buffer has completely, as most are. Reads any other piece by piece.</summary>
    private bool TryReadRecord(bool readsKey)
    {
        _isScanned = new RecordScanner(_input.Buffered).TryNext(out _layout) && _layout.Key.Length <= MaxPlainKeyBytes;
        if (!_isScanned)
        {
            return TryReadBeginning() && TryReadRest(readsKey);
        }

        _input.Advance(_layout.End);
        _timestampDelta = _layout.TimestampDelta;
        _offsetDelta = _layout.OffsetDelta;
        HasKey = !_layout.Key.IsNull;
        HasValue = !_layout.Value.IsNull;
        return true;
    }

    private bool TryReadBeginning()
    {
        if (!_input.TryReadInt(out var length))
        {
            return false;
        }

        _recordEnd = _input.Position + length;

        // Skip the record's attributes: Kafka defines none, and ignores them.
        return _input.TryPass(1) && _input.TryReadLong(out _timestampDelta) && _input.TryReadInt(out _offsetDelta) && RestBytes > 0;
    }

    private bool TryReadRest(bool readsKey)
    {
        if (!TryReadLength(out var keyLength)
            || !(readsKey ? TryReadKey(keyLength) : _input.TryPass(keyLength))
            || !TrySkipBytes(out var valueLength)
            || !TryReadLength(out var headerCount)
            || headerCount < 0)
        {
            return false;
        }

        (HasKey, HasValue) = (keyLength >= 0, valueLength >= 0);
        for (var index = 0; index < headerCount; index++)
        {
            if (!TrySkipBytes(out var nameLength) || nameLength < 0 || !TrySkipBytes(out _))
            {
                return false;
            }
        }

        return RestBytes == 0;
    }

    private bool TryReadKey(int length)
    {
        _key.ResetWrittenCount();
        var isWhole = _input.TryPass(Math.Min(length, MaxPlainKeyBytes), _addToKey);
        if (length > MaxPlainKeyBytes)
        {
            using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
            isWhole &= _input.TryPass(length - MaxPlainKeyBytes, hash.AppendData);
            _key.Write(hash.GetHashAndReset());
        }

        return isWhole;
    }

    /// <summary>Reads a length within the record. A negative length (clients write -1) means null.</summary>
    private bool TryReadLength(out int length) => _input.TryReadInt(out length) && length <= RestBytes;

    private bool TrySkipBytes(out int length) => TryReadLength(out length) && _input.TryPass(length);

    private RecordFormatException Fault() => new($"The batch at offset {Header.BaseOffset} " + Outcome switch
    {
        DecompressionOutcome.TooLarge => "exceeds the decompression size limit.",
        DecompressionOutcome.Malformed => $"cannot be decompressed with codec {(int)Header.Codec}.",
        _ => $"is malformed in or after record {_count} of {Header.RecordCount}.",
    });
}
