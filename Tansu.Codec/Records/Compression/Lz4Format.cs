using System.Buffers;
using System.Buffers.Binary;
using K4os.Compression.LZ4;

namespace Tansu.Codec.Records;

/// <summary>
/// The LZ4 frame format around the library's block codec. This class reads the frame itself, so that it can check the
/// few fields before it rents memory.
/// </summary>
/// <remarks>
/// Source: https://github.com/lz4/lz4/blob/dev/doc/lz4_Frame_format.md. Checksums are skipped: the batch's CRC-32C
/// already covers every byte, and old clients write a wrong header checksum.
/// </remarks>
internal static class Lz4Format
{
    public const int DefaultLevel = 9;

    private const uint FrameMagic = 0x184D2204;
    private const uint UncompressedBlockBit = 0x80000000;
    private const int BlockBytes = 64 * 1024;
    private const int DictionaryBytes = 64 * 1024;

    /// <summary>The largest expansion: a byte of input extends a match by at most 255 bytes.</summary>
    private const int MaxExpansion = 255;

    /// <summary>
    /// The header of each frame: the magic, two bytes of flags, and their checksum. The flags say version 1,
    /// independent blocks of 64 KiB, no checksums, no content size. The Java client reads only independent blocks.
    /// </summary>
    public static ReadOnlySpan<byte> FrameHeader => [0x04, 0x22, 0x4D, 0x18, 0x60, 0x40, 0x82];

    public static ReadOnlySpan<byte> EndMark => [0, 0, 0, 0];

    public static void Compress(ReadOnlySpan<byte> bytes, IBufferWriter<byte> output)
    {
        output.Write(FrameHeader);
        WriteBlocks(bytes, output);
        output.Write(EndMark);
    }

    public static void WriteBlocks(ReadOnlySpan<byte> bytes, IBufferWriter<byte> output, int? level = null)
    {
        // As in Kafka, the default level means the fast compressor, and any other level the thorough one.
        var effort = level is null or DefaultLevel
            ? LZ4Level.L00_FAST
            : (LZ4Level)Math.Clamp(level.Value, (int)LZ4Level.L03_HC, (int)LZ4Level.L12_MAX);
        for (var position = 0; position < bytes.Length; position += BlockBytes)
        {
            var block = bytes.Slice(position, Math.Min(BlockBytes, bytes.Length - position));
            var target = output.GetSpan(sizeof(uint) + LZ4Codec.MaximumOutputSize(block.Length));
            var length = LZ4Codec.Encode(block, target[sizeof(uint)..], effort);
            var lengthField = (uint)length;
            if (length <= 0 || length >= block.Length)
            {
                block.CopyTo(target[sizeof(uint)..]);
                length = block.Length;
                lengthField = (uint)length | UncompressedBlockBit;
            }

            BinaryPrimitives.WriteUInt32LittleEndian(target, lengthField);
            output.Advance(sizeof(uint) + length);
        }
    }

    private static bool TryReadFrameHeader(ref ReadOnlyMemory<byte> frame, out FrameFlags flags, out int maxBlockBytes)
    {
        var bytes = frame.Span;
        flags = default;
        maxBlockBytes = 0;
        if (bytes.Length < FrameHeader.Length || BinaryPrimitives.ReadUInt32LittleEndian(bytes) != FrameMagic)
        {
            return false;
        }

        flags = new FrameFlags(bytes[4]);
        var blockSizeCode = (bytes[5] >> 4) & 7;
        var length = FrameHeader.Length + (flags.HasContentSize ? sizeof(ulong) : 0);
        if (!flags.IsSupported || blockSizeCode < 4 || bytes.Length < length)
        {
            return false;
        }

        // Codes 4 to 7 mean 64 KiB, 256 KiB, 1 MiB and 4 MiB.
        maxBlockBytes = 1 << (8 + (2 * blockSizeCode));
        frame = frame[length..];
        return true;
    }

    /// <summary>
    /// Decompresses a frame. The window holds one block, after the bytes to which the block may refer.
    /// </summary>
    internal sealed class Reader : BlockUnpacker
    {
        private readonly FrameFlags _flags;
        private readonly int _maxBlockBytes;
        private ReadOnlyMemory<byte> _rest;

        public Reader(ReadOnlyMemory<byte> compressed)
        {
            _rest = compressed;
            if (!TryReadFrameHeader(ref _rest, out _flags, out var maxBlockBytes))
            {
                Fail();
            }

            _maxBlockBytes = (int)Math.Min(maxBlockBytes, (long)compressed.Length * MaxExpansion);
        }

        protected override bool NextBlock()
        {
            if (!BinaryPrimitives.TryReadUInt32LittleEndian(_rest.Span, out var lengthField))
            {
                return Fail();
            }

            var body = _rest[sizeof(uint)..];
            if (lengthField == 0)
            {
                return body.Length != (_flags.HasContentChecksum ? sizeof(uint) : 0) && Fail();
            }

            var length = (int)(lengthField & ~UncompressedBlockBit);
            var checksumLength = _flags.HasBlockChecksums ? sizeof(uint) : 0;
            if (length > _maxBlockBytes || length + checksumLength > body.Length)
            {
                return Fail();
            }

            _rest = body[(length + checksumLength)..];
            var start = MakeRoom();
            if ((lengthField & UncompressedBlockBit) == 0)
            {
                return Decode(body.Span[..length], start);
            }

            body.Span[..length].CopyTo(Window.Span[start..]);
            return Deliver(start, length);
        }

        /// <summary>
        /// Returns the place of the next block. Spare room saves moving the dictionary for each tiny block.
        /// </summary>
        private int MakeRoom()
        {
            const int LatestStart = 2 * DictionaryBytes;
            if (_flags.HasIndependentBlocks)
            {
                Window.Reserve(_maxBlockBytes);
                return 0;
            }

            Window.Reserve(LatestStart + _maxBlockBytes);
            if (End <= LatestStart)
            {
                return End;
            }

            Window.Span[(End - DictionaryBytes)..End].CopyTo(Window.Span);
            return DictionaryBytes;
        }

        private bool Decode(ReadOnlySpan<byte> block, int start)
        {
            var target = Window.Span.Slice(start, _maxBlockBytes);
            var dictionary = Window.Span[Math.Max(0, start - DictionaryBytes)..start];
            try
            {
                var written = dictionary.IsEmpty ? LZ4Codec.Decode(block, target) : LZ4Codec.Decode(block, target, dictionary);
                return written < 0 ? Fail() : Deliver(start, written);
            }
            catch (ArgumentException)
            {
                return Fail();
            }
        }
    }

    /// <summary>The FLG byte of the frame descriptor.</summary>
    private readonly struct FrameFlags(byte flags)
    {
        /// <summary>
        /// Whether the frame has version 1 and no dictionary. Kafka's clients have no way to agree on a dictionary.
        /// </summary>
        public bool IsSupported => flags >> 6 == 1 && (flags & 0x01) == 0;

        public bool HasIndependentBlocks => (flags & 0x20) != 0;

        public bool HasBlockChecksums => (flags & 0x10) != 0;

        public bool HasContentSize => (flags & 0x08) != 0;

        public bool HasContentChecksum => (flags & 0x04) != 0;
    }
}
