using System.Buffers;
using System.IO.Compression;
using System.Runtime.InteropServices;

namespace Tansu.Codec.Records;

/// <summary>Gzip (RFC 1952), by the platform's zlib.</summary>
internal static class GzipFormat
{
    /// <summary>The level for which -1 stands.</summary>
    public const int DefaultLevel = 6;

    public static GZipStream Compressing(Stream output, int? level = null) =>
        new(output, new ZLibCompressionOptions { CompressionLevel = level ?? -1 }, leaveOpen: true);

    public static void Compress(ReadOnlySpan<byte> bytes, IBufferWriter<byte> output)
    {
        using var gzip = Compressing(new AppendingStream(output));
        gzip.Write(bytes);
    }

    /// <summary>
    /// Decompresses bytes. The platform's stream does not report input that ends early. The batch's CRC and the count
    /// of its records reveal that.
    /// </summary>
    internal sealed class Reader(ReadOnlyMemory<byte> compressed) : Unpacker
    {
        private readonly GZipStream _gzip = new(AsStream(compressed), CompressionMode.Decompress);

        public override void Dispose()
        {
            _gzip.Dispose();
            base.Dispose();
        }

        protected override int Unpack(Span<byte> target)
        {
            try
            {
                return _gzip.Read(target);
            }
            catch (Exception error) when (error is InvalidDataException or IOException)
            {
                Fail();
                return 0;
            }
        }
    }

    private static MemoryStream AsStream(ReadOnlyMemory<byte> bytes) =>
        MemoryMarshal.TryGetArray(bytes, out var segment) && segment.Array is not null
            ? new MemoryStream(segment.Array, segment.Offset, segment.Count, writable: false)
            : new MemoryStream(bytes.ToArray(), writable: false);
}
