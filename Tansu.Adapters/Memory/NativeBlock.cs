using System.Buffers;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Memory;

/// <summary>
/// Memory outside the garbage collector's heap. Megabytes that come and go there would make it collect its oldest
/// generation again and again. A block has one owner, who disposes it once, after the last read or write.
/// </summary>
internal sealed unsafe class NativeBlock : MemoryManager<byte>
{
    private static long bytesInUse;

    private readonly int _length;
    private byte* _start;

    /// <summary>Allocates memory with undefined content.</summary>
    /// <param name="length">The length, in bytes.</param>
    /// <exception cref="OutOfMemoryException">The system has no memory left.</exception>
    public NativeBlock(int length)
    {
        _length = length;
        _start = SystemPages.Allocate(length);
        Interlocked.Add(ref bytesInUse, length);
    }

    /// <summary>Bytes of all blocks in this process that are not disposed. Tests find forgotten blocks by it.</summary>
    public static long BytesInUse => Volatile.Read(ref bytesInUse);

    /// <summary>The length, in bytes.</summary>
    public int Length => _length;

    public override Span<byte> GetSpan()
    {
        ObjectDisposedException.ThrowIf(_start is null, this);
        return new Span<byte>(_start, _length);
    }

    public override MemoryHandle Pin(int elementIndex = 0)
    {
        ObjectDisposedException.ThrowIf(_start is null, this);
        return new MemoryHandle(_start + elementIndex);
    }

    public override void Unpin()
    {
        // Native memory never moves.
    }

    protected override void Dispose(bool disposing)
    {
        if (_start is not null)
        {
            SystemPages.Free(_start, _length);
            _start = null;
            Interlocked.Add(ref bytesInUse, -_length);
        }
    }
}
