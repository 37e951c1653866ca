using System.Buffers;
using ZstdSharp;
using ZstdSharp.Unsafe;

namespace Tansu.Codec.Records;

/// <summary>Zstandard (RFC 8878).</summary>
internal static class ZstdFormat
{
    /// <summary>Kafka's default level.</summary>
    public const int Level = 3;

    /// <summary>
    /// Higher levels get a window of 1 MiB, by which the library also sizes its tables. Level 22 would otherwise take
    /// hundreds of megabytes for a large batch.
    /// </summary>
    private const int HighLevelWindowLog = 20;

    private const int MaxBlockBytes = 128 * 1024;

    /// <summary>The room that the library needs beyond a frame's window (ZSTD_decodingBufferSize_min).</summary>
    private const int SpareBytes = (2 * MaxBlockBytes) + 64;

    public static void Compress(ReadOnlySpan<byte> bytes, IBufferWriter<byte> output)
    {
        using var compressor = new Compressor(Level);
        output.Advance(compressor.Wrap(bytes, output.GetSpan(Compressor.GetCompressBound(bytes.Length))));
    }

    /// <summary>The most memory that <see cref="Compressing"/> takes beside the heap, for windows and tables.</summary>
    public static long CompressingBytes(long totalBytes, int? level) =>
        Math.Min(totalBytes, 1L << HighLevelWindowLog) * (level > Level ? 24 : 4);

    /// <summary>Begins a frame that says its size.</summary>
    public static CompressionStream Compressing(Stream output, long totalBytes, int? level)
    {
        var stream = new CompressionStream(output, level ?? Level, leaveOpen: true);
        if (level > Level)
        {
            stream.SetParameter(ZSTD_cParameter.ZSTD_c_windowLog, HighLevelWindowLog);
        }

        stream.SetPledgedSrcSize((ulong)totalBytes);
        return stream;
    }

    /// <summary>
    /// Decompresses frames block by block, with the window as a ring. The library's own stream would allocate any
    /// window that a frame asks for, outside of the budget.
    /// </summary>
    internal sealed unsafe class Reader(ReadOnlyMemory<byte> compressed, int maxWindowBytes) : BlockUnpacker
    {
        private ZSTD_DCtx_s* _context = Methods.ZSTD_createDCtx();
        private int _position;
        private int _frameEnd;

        /// <summary>The most bytes that the rest of the frame may decompress to.</summary>
        private ulong _frameBytesLeft;

        public override void Dispose()
        {
            _ = Methods.ZSTD_freeDCtx(_context);
            _context = null;
            base.Dispose();
        }

        protected override bool NextBlock()
        {
            if (_position == compressed.Length)
            {
                return compressed.IsEmpty && Fail();
            }

            fixed (byte* next = compressed.Span[_position..])
            {
                return _position == _frameEnd ? BeginFrame(next) : Continue(next);
            }
        }

        private bool BeginFrame(byte* frame)
        {
            ZSTD_frameHeader header;
            var length = Methods.ZSTD_findFrameCompressedSize(frame, (nuint)(compressed.Length - _position));
            if (Methods.ZSTD_isError(length) || Methods.ZSTD_getFrameHeader(&header, frame, length) != 0)
            {
                return Fail();
            }

            _frameEnd = _position + (int)length;
            if (header.frameType == ZSTD_frameType_e.ZSTD_skippableFrame)
            {
                _position = _frameEnd;
                return true;
            }

            // High levels ask for a window of 128 MiB even for a few bytes, but no frame needs more than its content.
            _frameBytesLeft = Methods.ZSTD_decompressBound(frame, length);
            var windowBytes = Math.Min(header.windowSize, _frameBytesLeft);
            if (windowBytes > (ulong)Math.Min(maxWindowBytes, int.MaxValue - SpareBytes))
            {
                return Fail(DecompressionOutcome.TooLarge);
            }

            Window.Reserve((int)windowBytes + SpareBytes);
            return Methods.ZSTD_isError(Methods.ZSTD_decompressBegin(_context)) ? Fail() : Deliver(0, 0);
        }

        /// <summary>Decodes the next part of the frame: a header, a block or the checksum.</summary>
        private bool Continue(byte* part)
        {
            var length = Methods.ZSTD_nextSrcSizeToDecompress(_context);
            if (length == 0 || length > (nuint)(_frameEnd - _position))
            {
                return Fail();
            }

            var start = Window.Length - End < MaxBlockBytes ? 0 : End;
            var written = Methods.ZSTD_decompressContinue(_context, Window.Start + start, (nuint)(Window.Length - start), part, length);
            if (Methods.ZSTD_isError(written) || written > _frameBytesLeft)
            {
                return Fail();
            }

            _position += (int)length;
            _frameBytesLeft -= written;
            return Deliver(start, (int)written);
        }
    }
}
