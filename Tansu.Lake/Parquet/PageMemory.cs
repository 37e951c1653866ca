using System.IO.Compression;
using K4os.Compression.LZ4;
using Snappier;
using ZstdSharp;

namespace Tansu.Lake.Parquet;

/// <summary>Decompresses the pages of a row group, and limits the memory of those that are open.</summary>
internal sealed class PageMemory : IDisposable
{
    /// <summary>The most bytes of a page. A page of the largest row must fit.</summary>
    public const int MaxPageBytes = 32 << 20;

    private const int MaxBytes = 96 << 20;

    private Decompressor? _zstd;
    private long _held;

    public void Dispose() => _zstd?.Dispose();

    public void Hold(long bytes)
    {
        if ((_held += bytes) > MaxBytes)
        {
            throw Format.Unsupported($"its pages need more than {MaxBytes >> 20} MiB at once");
        }
    }

    /// <summary>Decompresses a page into a buffer, which grows if it must.</summary>
    public ReadOnlyMemory<byte> Unpack(Codec codec, ReadOnlyMemory<byte> packed, long length, ref byte[] buffer)
    {
        if (length is < 0 or > MaxPageBytes)
        {
            throw Format.Unsupported($"a page is larger than {MaxPageBytes >> 20} MiB");
        }

        if (length > buffer.Length)
        {
            Hold(length - buffer.Length);
            buffer = new byte[length];
        }

        try
        {
            return length == 0 || Unpack(codec, packed, buffer.AsSpan(0, (int)length)) == length
                ? buffer.AsMemory(0, (int)length)
                : throw Format.Damaged("a page's length does not match its header");
        }
        catch (Exception wrong) when (wrong is ZstdException or InvalidOperationException or ArgumentException)
        {
            throw Format.Damaged($"a page cannot be decompressed ({wrong.Message})");
        }
    }

    private int Unpack(Codec codec, ReadOnlyMemory<byte> packed, Span<byte> target)
    {
        switch (codec)
        {
            case Codec.None:
                return packed.Span.TryCopyTo(target) ? packed.Length : -1;
            case Codec.Snappy:
                return new Input(packed).Unsigned() == target.Length ? Snappy.Decompress(packed.Span, target) : -1;
            case Codec.Zstd:
                return (_zstd ??= new()).Unwrap(packed.Span, target);
            case Codec.Lz4Raw:
                return LZ4Codec.Decode(packed.Span, target);
            case Codec.Gzip:
                using (var gzip = new GZipStream(new MemoryStream(packed.ToArray()), CompressionMode.Decompress))
                {
                    var length = gzip.ReadAtLeast(target, target.Length, throwOnEndOfStream: false);
                    return gzip.ReadByte() < 0 ? length : -1;
                }

            default:
                throw Format.Unsupported("its compression is not zstd, snappy, gzip or lz4_raw");
        }
    }
}
