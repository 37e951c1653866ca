namespace Tansu.Codec.Records;

/// <summary>
/// Finds the parts of each uncompressed record in a batch, without allocating. <see cref="RecordCursor"/> reads the
/// same layout from records that arrive piece by piece.
/// </summary>
/// <remarks>Source: https://kafka.apache.org/documentation/#record</remarks>
internal ref struct RecordScanner(ReadOnlySpan<byte> records) : IRecordOutlines
{
    private readonly ReadOnlySpan<byte> _records = records;
    private int _position;

    /// <summary>The number of bytes before the next record.</summary>
    public int Position { readonly get => _position; init => _position = value; }

    public readonly bool IsAtEnd => _position == _records.Length;

    /// <summary>
    /// Moves past the next record. Returns false if the bytes are not a record; the scanner cannot be used after that.
    /// </summary>
    public bool TryNext(out RecordLayout layout)
    {
        layout = default;
        if (!Varint.TryReadInt(_records, ref _position, out var length)
            || length < 1
            || length > _records.Length - _position)
        {
            return false;
        }

        var start = _position;
        _position += length;
        return TryReadBody(_records[.._position], start, out layout);
    }

    public bool TryNextOutline(out RecordOutline outline)
    {
        var isRecord = TryNext(out var layout);
        outline = new RecordOutline(layout.OffsetDelta, layout.TimestampDelta, !layout.Key.IsNull);
        return isRecord;
    }

    private static bool TryReadBody(ReadOnlySpan<byte> bytes, int position, out RecordLayout layout)
    {
        layout = default;

        // Skip the record's attributes: Kafka defines none, and ignores them.
        position++;
        if (!Varint.TryReadLong(bytes, ref position, out layout.TimestampDelta)
            || !Varint.TryReadInt(bytes, ref position, out layout.OffsetDelta)
            || !TryReadSlice(bytes, ref position, out layout.Key)
            || !TryReadSlice(bytes, ref position, out layout.Value)
            || !Varint.TryReadInt(bytes, ref position, out layout.HeaderCount)
            || layout.HeaderCount < 0
            || layout.HeaderCount > bytes.Length - position)
        {
            return false;
        }

        layout.HeadersStart = position;
        for (var index = 0; index < layout.HeaderCount; index++)
        {
            if (!TryReadHeader(bytes, ref position, out _, out _))
            {
                return false;
            }
        }

        layout.End = position;
        return position == bytes.Length;
    }

    public static bool TryReadHeader(ReadOnlySpan<byte> bytes, ref int position, out Slice key, out Slice value)
    {
        value = default;
        return TryReadSlice(bytes, ref position, out key)
            && !key.IsNull
            && TryReadSlice(bytes, ref position, out value);
    }

    /// <summary>Reads a length and that many bytes. A negative length (clients write -1) means null.</summary>
    private static bool TryReadSlice(ReadOnlySpan<byte> bytes, ref int position, out Slice slice)
    {
        if (!Varint.TryReadInt(bytes, ref position, out var length) || length > bytes.Length - position)
        {
            slice = default;
            return false;
        }

        slice = new Slice(position, length);
        position += Math.Max(length, 0);
        return true;
    }

    /// <summary>A part of the scanned bytes.</summary>
    internal readonly struct Slice(int start, int length)
    {
        public bool IsNull => length < 0;

        public int Start => start;

        /// <summary>The number of bytes; 0 for null.</summary>
        public int Length => Math.Max(length, 0);

        /// <summary>
        /// Returns the bytes of the slice, or null. The explicit default is needed: a plain null would convert to empty
        /// memory, by way of a null array.
        /// </summary>
        public ReadOnlyMemory<byte>? Of(ReadOnlyMemory<byte> bytes) =>
            IsNull ? default(ReadOnlyMemory<byte>?) : bytes.Slice(start, length);
    }

    /// <summary>The positions of a record's parts.</summary>
    internal struct RecordLayout
    {
        public int OffsetDelta;
        public long TimestampDelta;
        public Slice Key;
        public Slice Value;
        public int HeaderCount;
        public int HeadersStart;
        public int End;
    }
}
