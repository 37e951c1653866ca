using System.Buffers;
using System.Buffers.Binary;
using Snappier;

namespace Tansu.Codec.Records;

/// <summary>Snappy in the two framings of <see cref="SnappyFraming"/>.</summary>
internal static class SnappyFormat
{
    /// <summary>The block size of snappy-java's stream.</summary>
    private const int XerialBlockBytes = 32 * 1024;

    /// <summary>
    /// The largest expansion of a valid block: a copy of at most 64 bytes takes at least 3 bytes of input. The claimed
    /// length is checked against this limit before memory is rented.
    /// </summary>
    private const int MaxExpansion = 22;

    /// <summary>The magic, the version, and the oldest version that can read the stream.</summary>
    public static ReadOnlySpan<byte> XerialHeader =>
        [0x82, (byte)'S', (byte)'N', (byte)'A', (byte)'P', (byte)'P', (byte)'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1];

    private static ReadOnlySpan<byte> XerialMagic => XerialHeader[..8];

    public static void Compress(ReadOnlySpan<byte> bytes, IBufferWriter<byte> output, SnappyFraming framing)
    {
        if (framing == SnappyFraming.Raw)
        {
            output.Advance(Snappy.Compress(bytes, output.GetSpan(Snappy.GetMaxCompressedLength(bytes.Length))));
            return;
        }

        output.Write(XerialHeader);
        WriteBlocks(bytes, output);
    }

    public static void WriteBlocks(ReadOnlySpan<byte> bytes, IBufferWriter<byte> output)
    {
        for (var position = 0; position < bytes.Length; position += XerialBlockBytes)
        {
            var block = bytes.Slice(position, Math.Min(XerialBlockBytes, bytes.Length - position));
            var target = output.GetSpan(sizeof(int) + Snappy.GetMaxCompressedLength(block.Length));
            var length = Snappy.Compress(block, target[sizeof(int)..]);
            BinaryPrimitives.WriteInt32BigEndian(target, length);
            output.Advance(sizeof(int) + length);
        }
    }

    /// <summary>
    /// Decompresses either framing. The window holds one block, which without framing is the whole batch.
    /// </summary>
    internal sealed class Reader(ReadOnlyMemory<byte> compressed, int maxWindowBytes) : BlockUnpacker
    {
        private int _position = -1;

        protected override bool NextBlock()
        {
            var bytes = compressed.Span;
            if (_position == bytes.Length)
            {
                return false;
            }

            if (_position < 0)
            {
                var isRaw = !bytes.StartsWith(XerialMagic);
                _position = isRaw ? bytes.Length : XerialHeader.Length;
                return isRaw ? Decode(bytes) : _position <= bytes.Length || Fail();
            }

            var rest = bytes[_position..];
            if (!BinaryPrimitives.TryReadInt32BigEndian(rest, out var length) || length < 0 || length > rest.Length - sizeof(int))
            {
                return Fail();
            }

            _position += sizeof(int) + length;
            return Decode(rest.Slice(sizeof(int), length));
        }

        private bool Decode(ReadOnlySpan<byte> block)
        {
            var start = 0;
            if (!Varint.TryRead(block, ref start, out var claimed, Varint.MaxIntBytes)
                || claimed > (ulong)block.Length * MaxExpansion)
            {
                return Fail();
            }

            if (claimed > (ulong)maxWindowBytes)
            {
                return Fail(DecompressionOutcome.TooLarge);
            }

            var length = (int)claimed;
            Window.Reserve(length);
            return SnappyBlock.TryDecode(block[start..], Window.Span[..length]) ? Deliver(0, length) : Fail();
        }
    }
}
