using System.Runtime.CompilerServices;

namespace Tansu.Codec.Records;

/// <summary>
/// Enumerates the batches that lie side by side in a range of bytes, for <c>foreach</c>. It reads headers only, neither
/// CRCs nor records. It stops before the first bytes that are not a whole batch; the enumerator tells the position.
/// </summary>
/// <param name="bytes">Batches side by side; the last may be cut off.</param>
public readonly struct RecordBatches(ReadOnlyMemory<byte> bytes)
{
    private readonly ReadOnlyMemory<byte> _bytes = bytes;

    /// <summary>Starts at the first batch.</summary>
    public Enumerator GetEnumerator() => new(_bytes.Span);

    /// <summary>The offset after the last batch; 0 if there is none.</summary>
    public long EndOffset()
    {
        var end = 0L;
        foreach (var batch in this)
        {
            end = batch.Header.LastOffset + 1;
        }

        return end;
    }

    /// <summary>A batch in the range.</summary>
    /// <param name="Position">The batch's position, in bytes from the start of the range.</param>
    /// <param name="Header">The batch's header. Its base offset may not be set yet.</param>
    public readonly record struct Entry(int Position, RecordBatchHeader Header)
    {
        /// <summary>The length of the whole batch in bytes.</summary>
        public int TotalLength => Header.TotalLength;
    }

    /// <summary>Enumerates the batches.</summary>
    public ref struct Enumerator
    {
        private readonly ReadOnlySpan<byte> _bytes;
        private int _position;

        internal Enumerator(ReadOnlySpan<byte> bytes) => _bytes = bytes;

        /// <summary>The batch that the last <see cref="MoveNext"/> reached.</summary>
        public readonly Entry Current
        {
            [MethodImpl(MethodImplOptions.AggressiveInlining)]
            get => new(_position, RecordBatchHeader.Read(_bytes[_position..]));
        }

        /// <summary>
        /// The length of all batches so far. At the end, bytes after this position are not a whole batch.
        /// </summary>
        public int ConsumedBytes { get; private set; }

        /// <summary>Moves to the next batch, if all of it is in the range.</summary>
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public bool MoveNext()
        {
            var rest = _bytes[ConsumedBytes..];
            var length = RecordBatchHeader.TotalLengthOf(rest);
            if (length == 0 || length > rest.Length)
            {
                return false;
            }

            _position = ConsumedBytes;
            ConsumedBytes += length;
            return true;
        }
    }
}
