using System.Buffers;

namespace Tansu.Codec.Records;

/// <summary>
/// Bytes in a rented array that grows as it is filled. It has a single owner, which disposes it once; slices of it must
/// not be used after that. Not safe for several threads.
/// </summary>
public sealed class PooledBytes : IBufferWriter<byte>, IDisposable
{
    /// <summary>The shared pool keeps an array of each size for each thread, so it gets only small ones.</summary>
    private const int MostSharedBytes = 512 * 1024;

    private static readonly ArrayPool<byte> Large = ArrayPool<byte>.Create(4 * 1024 * 1024, maxArraysPerBucket: 1);

    private byte[] _array;
    private bool _isDisposed;

    internal PooledBytes(int capacity) => _array = Rent(capacity);

    /// <summary>The number of bytes written so far.</summary>
    public int Length { get; private set; }

    /// <summary>The bytes written so far.</summary>
    public ReadOnlyMemory<byte> Memory
    {
        get
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            return _array.AsMemory(0, Length);
        }
    }

    internal ReadOnlySpan<byte> Written => _array.AsSpan(0, Length);

    /// <summary>Gives the array back to the pool.</summary>
    public void Dispose()
    {
        if (_isDisposed)
        {
            return;
        }

        _isDisposed = true;
        PoolOf(_array.Length).Return(_array);
        _array = [];
        Length = 0;
    }

    void IBufferWriter<byte>.Advance(int count) => Advance(count);

    Span<byte> IBufferWriter<byte>.GetSpan(int sizeHint) => ((IBufferWriter<byte>)this).GetMemory(sizeHint).Span;

    Memory<byte> IBufferWriter<byte>.GetMemory(int sizeHint)
    {
        Reserve(Math.Max(1, sizeHint));
        return _array.AsMemory(Length);
    }

    /// <summary>
    /// Makes room for exactly <paramref name="count"/> more bytes. Call <see cref="Advance"/> for those used.
    /// </summary>
    internal Span<byte> Reserve(int count)
    {
        if (_array.Length - Length < count)
        {
            var doubled = (int)Math.Min(2L * _array.Length, Array.MaxLength);
            var grown = Rent(Math.Max(doubled, checked(Length + count)));
            Written.CopyTo(grown);
            PoolOf(_array.Length).Return(_array);
            _array = grown;
        }

        return _array.AsSpan(Length, count);
    }

    internal void Advance(int count) => Length += count;

    private static ArrayPool<byte> PoolOf(int length) => length <= MostSharedBytes ? ArrayPool<byte>.Shared : Large;

    private static byte[] Rent(int length) => PoolOf(length).Rent(length);
}
