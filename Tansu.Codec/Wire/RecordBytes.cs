namespace Tansu.Codec;

/// <summary>
/// Record batches as the protocol carries them: null, or one or more pieces that follow one another. Pieces from
/// different places are sent without being joined. They are borrowed and never copied: their owner must keep them
/// unchanged as long as the message, or a writer that took it, is in use.
/// </summary>
public readonly struct RecordBytes
{
    private readonly ReadOnlyMemory<byte> _first;
    private readonly ReadOnlyMemory<byte>[]? _slices;

    /// <summary>Creates records in a single piece.</summary>
    public RecordBytes(ReadOnlyMemory<byte> slice)
    {
        _first = slice;
        Count = 1;
        Length = slice.Length;
    }

    /// <summary>
    /// Creates records from the first <paramref name="count"/> elements of an array, which is kept without a copy.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">
    /// The array has fewer elements than <paramref name="count"/>.
    /// </exception>
    /// <exception cref="OverflowException">All pieces together are longer than a frame can be.</exception>
    public RecordBytes(ReadOnlyMemory<byte>[] slices, int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(count);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, slices.Length);
        var length = 0;
        for (var i = 0; i < count; i++)
        {
            length = checked(length + slices[i].Length);
        }

        Length = length;
        if (count > 1)
        {
            _slices = slices;
            Count = count;
        }
        else
        {
            // An array without pieces still means empty, not null; use <see cref="Null"/> for null.
            _first = count == 1 ? slices[0] : ReadOnlyMemory<byte>.Empty;
            Count = 1;
        }
    }

    /// <summary>Null, which is the default value.</summary>
    public static RecordBytes Null => default;

    /// <summary>Records of zero bytes, which is not null.</summary>
    public static RecordBytes Empty => new(ReadOnlyMemory<byte>.Empty);

    /// <summary>Whether the records are null in the protocol.</summary>
    public bool IsNull => Count == 0;

    /// <summary>The number of bytes in all pieces; 0 if null.</summary>
    public int Length { get; }

    /// <summary>The number of pieces; 0 if null.</summary>
    public int Count { get; }

    /// <summary>The piece at <paramref name="index"/>, in the order of the protocol.</summary>
    /// <exception cref="ArgumentOutOfRangeException">There is no such piece.</exception>
    public ReadOnlyMemory<byte> this[int index]
    {
        get
        {
            ArgumentOutOfRangeException.ThrowIfNegative(index);
            ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(index, Count);
            return _slices is null ? _first : _slices[index];
        }
    }

    /// <summary>Returns all bytes in one piece, and copies only if there are several. Null becomes empty.</summary>
    public ReadOnlyMemory<byte> Joined()
    {
        if (_slices is null)
        {
            return _first;
        }

        var joined = new byte[Length];
        var position = 0;
        for (var i = 0; i < Count; i++)
        {
            _slices[i].Span.CopyTo(joined.AsSpan(position));
            position += _slices[i].Length;
        }

        return joined;
    }
}
