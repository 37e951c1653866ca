using System.Buffers;
using System.Runtime.CompilerServices;

namespace Tansu.Codec.Records;

/// <summary>Reads numbers and bytes from an unpacker, through a buffer of fixed size. Owns the unpacker.</summary>
internal sealed class UnpackedInput(Unpacker unpacker) : IDisposable
{
    private const int BufferBytes = 32 * 1024;

    private readonly byte[] _buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
    private long _bytesBeforeBuffer;
    private int _start;
    private int _end;

    /// <summary>The number of bytes read so far.</summary>
    public long Position => _bytesBeforeBuffer + _start;

    /// <inheritdoc cref="Unpacker.Outcome"/>
    public DecompressionOutcome Outcome => unpacker.Outcome;

    public bool IsAtEnd => Fill(1).Length == _start;

    /// <summary>The unread bytes that are unpacked already. They stay valid until the next read.</summary>
    public ReadOnlySpan<byte> Buffered => _buffer.AsSpan(_start, _end - _start);

    /// <summary>The last bytes that were read from <see cref="Buffered"/>.</summary>
    public ReadOnlySpan<byte> Passed(int count) => _buffer.AsSpan(_start - count, count);

    /// <summary>Moves past some of the <see cref="Buffered"/> bytes.</summary>
    public void Advance(int count) => _start += count;

    public bool TryReadInt(out int value) => Varint.TryReadInt(Fill(Varint.MaxIntBytes), ref _start, out value);

    public bool TryReadLong(out long value) => Varint.TryReadLong(Fill(Varint.MaxLongBytes), ref _start, out value);

    /// <summary>
    /// Moves past bytes, and shows them piece by piece to <paramref name="take"/>. False if they end early.
    /// </summary>
    public bool TryPass(long count, Action<ReadOnlySpan<byte>>? take = null)
    {
        while (count > 0 && !IsAtEnd)
        {
            var length = (int)Math.Min(count, _end - _start);
            take?.Invoke(_buffer.AsSpan(_start, length));
            _start += length;
            count -= length;
        }

        return count <= 0;
    }

    public void Dispose()
    {
        unpacker.Dispose();
        ArrayPool<byte>.Shared.Return(_buffer);
    }

    /// <summary>
    /// Unpacks until this many bytes are unread or none is left. Returns the buffer up to its last byte.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlySpan<byte> Fill(int count)
    {
        if (_end - _start < count)
        {
            Unpack(count);
        }

        return _buffer.AsSpan(0, _end);
    }

    private void Unpack(int count)
    {
        Buffered.CopyTo(_buffer);
        _bytesBeforeBuffer += _start;
        (_start, _end) = (0, _end - _start);
        while (_end < count && unpacker.Read(_buffer.AsSpan(_end)) is > 0 and var read)
        {
            _end += read;
        }
    }
}
