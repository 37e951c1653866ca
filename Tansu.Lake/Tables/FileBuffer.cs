using System.Buffers;
using System.Runtime.InteropServices;
using Tansu.Codec;
using Tansu.Codec.Platform;

namespace Tansu.Lake.Tables;

/// <summary>A file in memory before its upload. It grows in small pieces, so nothing is copied.</summary>
internal sealed class FileBuffer : WriteOnlyStream
{
    private readonly List<ReadOnlyMemory<byte>> _pieces = [];
    private Memory<byte> _room;
    private long _length;

    public override long Length => _length;

    public override long Position { get => Length; set => throw new NotSupportedException(); }

    public ReadOnlySequence<byte> Content => Sequences.Of(CollectionsMarshal.AsSpan(_pieces)).Slice(0, _length);

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        while (!buffer.IsEmpty)
        {
            if (_room.IsEmpty)
            {
                _pieces.Add(_room = new byte[Math.Clamp(_length, 4 << 10, 64 << 10)]);
            }

            var count = Math.Min(buffer.Length, _room.Length);
            buffer[..count].CopyTo(_room.Span);
            buffer = buffer[count..];
            (_room, _length) = (_room[count..], _length + count);
        }
    }
}
