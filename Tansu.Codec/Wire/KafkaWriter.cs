using System.Buffers;
using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace Tansu.Codec;

/// <summary>
/// Writes the primitive types of the Kafka protocol into pooled chunks. Large bytes and records are not copied: the
/// writer borrows them as segments of their own until <see cref="Reset"/> or <see cref="Dispose"/>. The result is a
/// frame (length prefix and payload) or the payload alone, as a list of segments for a scatter-gather send.
/// </summary>
/// <remarks>
/// Not safe for several threads. The writer owns its chunks and returns each to the pool exactly once. Segments that it
/// returns are valid until Reset or Dispose.
/// </remarks>
public sealed partial class KafkaWriter : IDisposable
{
    /// <summary>Bytes and records of at least this length are borrowed instead of copied.</summary>
    public const int ByReferenceBytes = 1024;

    private const int PrefixBytes = 4;
    private const int FirstChunkBytes = 1024;
    private const int LargestChunkBytes = 64 * 1024;

    /// <summary>The longest message that <see cref="Encode"/> copies out of its chunks. 1 MiB.</summary>
    private const int MaxCopiedBytes = 1024 * 1024;

    private readonly List<ReadOnlyMemory<byte>> _segments = [];
    private readonly List<byte[]> _fullChunks = [];
    private byte[] _chunk;
    private int _start;
    private int _position = PrefixBytes;
    private int _closedBytes;
    private KafkaWriter? _scratch;

    /// <summary>Creates an empty writer with one small pooled chunk.</summary>
    public KafkaWriter() => _chunk = ArrayPool<byte>.Shared.Rent(FirstChunkBytes);

    /// <summary>The number of bytes written, without the length prefix.</summary>
    public int Length => _closedBytes + _position - _start - PrefixBytes;

    /// <summary>
    /// Encodes a message in one piece. A large one is written twice, first only for its length, since a copy would need
    /// twice its memory.
    /// </summary>
    /// <param name="write">Writes the same bytes in each call.</param>
    public static ReadOnlyMemory<byte> Encode(Action<KafkaWriter> write)
    {
        ArgumentNullException.ThrowIfNull(write);
        using var writer = new KafkaWriter();
        write(writer);
        var length = writer.Length;
        if (length <= MaxCopiedBytes)
        {
            return writer.ToArray();
        }

        writer.Reset();
        var pooled = writer._chunk;
        writer._chunk = new byte[PrefixBytes + length];
        try
        {
            write(writer);
            return writer.Payload() is { IsSingleSegment: true } whole ? whole.First : writer.ToArray();
        }
        finally
        {
            writer._chunk = pooled;
        }
    }

    /// <summary>
    /// Returns the frame: a 32-bit length and the payload. The list belongs to the writer. It is valid until the next
    /// write, <see cref="Reset"/> or <see cref="Dispose"/>.
    /// </summary>
    public IReadOnlyList<ReadOnlyMemory<byte>> Frame()
    {
        var length = Length;
        CloseSegment();
        // The first segment always has at least the room for the prefix.
        var prefix = MemoryMarshal.AsMemory(_segments[0]).Span;
        BinaryPrimitives.WriteInt32BigEndian(prefix, length);
        return _segments;
    }

    /// <summary>
    /// Returns the frame as array segments, so that a socket can send all of them with one call. A borrowed segment
    /// without an array behind it is copied.
    /// </summary>
    public IList<ArraySegment<byte>> FrameForSocket()
    {
        var frame = Frame();
        var buffers = new List<ArraySegment<byte>>(frame.Count);
        for (var i = 0; i < frame.Count; i++)
        {
            buffers.Add(MemoryMarshal.TryGetArray(frame[i], out var buffer) ? buffer : new ArraySegment<byte>(frame[i].ToArray()));
        }

        return buffers;
    }

    /// <summary>Returns the payload without the length prefix. It is valid as long as <see cref="Frame"/>.</summary>
    public ReadOnlySequence<byte> Payload()
    {
        CloseSegment();
        return Sequences.Of(CollectionsMarshal.AsSpan(_segments)).Slice(PrefixBytes);
    }

    /// <summary>Copies the payload, without the length prefix, into an array.</summary>
    public byte[] ToArray()
    {
        var copy = new byte[Length];
        Payload().CopyTo(copy);
        return copy;
    }

    /// <summary>Removes all content, and keeps one chunk for the next message.</summary>
    public void Reset()
    {
        ObjectDisposedException.ThrowIf(_chunk.Length == 0, this);
        ReturnFullChunks();
        _start = 0;
        _position = PrefixBytes;
        _scratch?.Reset();
    }

    /// <summary>Returns all chunks to the pool. A second call does nothing.</summary>
    public void Dispose()
    {
        if (_chunk.Length == 0)
        {
            return;
        }

        ReturnFullChunks();
        ArrayPool<byte>.Shared.Return(_chunk);
        _chunk = [];
        _start = 0;
        _position = 0;
        _scratch?.Dispose();
    }

    private void ReturnFullChunks()
    {
        foreach (var chunk in _fullChunks)
        {
            ArrayPool<byte>.Shared.Return(chunk);
        }

        _fullChunks.Clear();
        _segments.Clear();
        _closedBytes = 0;
    }

    private Span<byte> Take(int count)
    {
        if (_chunk.Length - _position < count)
        {
            Grow(count);
        }

        var taken = _chunk.AsSpan(_position, count);
        _position += count;
        return taken;
    }

    private void Grow(int atLeast)
    {
        ObjectDisposedException.ThrowIf(_chunk.Length == 0, this);
        CloseSegment();
        var size = Math.Max(atLeast, Math.Min(_chunk.Length * 2, LargestChunkBytes));
        var next = ArrayPool<byte>.Shared.Rent(size);
        _fullChunks.Add(_chunk);
        _chunk = next;
        _start = 0;
        _position = 0;
    }

    private void CloseSegment()
    {
        ObjectDisposedException.ThrowIf(_chunk.Length == 0, this);
        if (_position > _start)
        {
            AddSegment(_chunk.AsMemory(_start, _position - _start));
            _start = _position;
        }
    }

    private void AddSegment(ReadOnlyMemory<byte> segment)
    {
        _closedBytes = checked(_closedBytes + segment.Length);
        _segments.Add(segment);
    }
}
