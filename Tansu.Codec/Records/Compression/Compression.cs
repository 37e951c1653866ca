using System.Buffers;

namespace Tansu.Codec.Records;

/// <summary>Compresses and decompresses the records of a batch with Kafka's codecs.</summary>
public static class Compression
{
    /// <summary>
    /// The default limit for a decompressed batch, in bytes. It has room for a batch of the largest common size (10
    /// MiB) that compresses well, and stops decompression bombs.
    /// </summary>
    public const int DefaultMaxDecompressedBytes = 128 * 1024 * 1024;

    /// <summary>
    /// The most decompressed bytes that a <see cref="RecordCursor"/> holds at once: a zstd window or a snappy block.
    /// </summary>
    public const int MaxWindowBytes = 32 * 1024 * 1024;

    private const int ReadBytes = 16 * 1024;

    /// <summary>Whether Kafka and this broker can decompress the codec.</summary>
    /// <param name="codec">Bits 0-2 of a batch's attributes.</param>
    public static bool IsKnown(CompressionCodec codec) => codec <= CompressionCodec.Zstd;

    /// <summary>Appends the compressed form of <paramref name="bytes"/> to <paramref name="output"/>.</summary>
    /// <param name="codec">A known codec.</param>
    /// <param name="bytes">The bytes to compress.</param>
    /// <param name="output">Takes the result.</param>
    /// <param name="snappyFraming">The framing for snappy; other codecs ignore it.</param>
    /// <exception cref="ArgumentOutOfRangeException">The codec is unknown.</exception>
    public static void Compress(
        CompressionCodec codec,
        ReadOnlySpan<byte> bytes,
        IBufferWriter<byte> output,
        SnappyFraming snappyFraming = SnappyFraming.Xerial)
    {
        switch (codec)
        {
            case CompressionCodec.None:
                output.Write(bytes);
                break;
            case CompressionCodec.Gzip:
                GzipFormat.Compress(bytes, output);
                break;
            case CompressionCodec.Snappy:
                SnappyFormat.Compress(bytes, output, snappyFraming);
                break;
            case CompressionCodec.Lz4:
                Lz4Format.Compress(bytes, output);
                break;
            case CompressionCodec.Zstd:
                ZstdFormat.Compress(bytes, output);
                break;
            default:
                throw new ArgumentOutOfRangeException(nameof(codec));
        }
    }

    /// <summary>Decompresses all bytes at once. Malformed input gives an outcome, never an exception.</summary>
    /// <param name="codec">
    /// The codec of the batch; an unknown one is <see cref="DecompressionOutcome.Malformed"/>.
    /// </param>
    /// <param name="compressed">The records part of a batch.</param>
    /// <param name="maxDecompressedBytes">The most bytes that the result may have.</param>
    /// <param name="decompressed">The result, which the caller disposes; null unless the outcome is Done.</param>
    /// <exception cref="ArgumentOutOfRangeException">The limit is negative.</exception>
    public static DecompressionOutcome TryDecompress(
        CompressionCodec codec,
        ReadOnlyMemory<byte> compressed,
        int maxDecompressedBytes,
        out PooledBytes? decompressed)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(maxDecompressedBytes);
        var output = new PooledBytes(InitialCapacity(compressed.Length, maxDecompressedBytes));
        var outcome = DecompressionOutcome.Malformed;
        try
        {
            using var unpacker = Unpacker.Open(codec, compressed, maxDecompressedBytes, Math.Max(MaxWindowBytes, maxDecompressedBytes));
            while (unpacker.Read(output.Reserve(ReadBytes)) is > 0 and var count)
            {
                output.Advance(count);
            }

            outcome = unpacker.Outcome;
        }
        finally
        {
            if (outcome != DecompressionOutcome.Done)
            {
                output.Dispose();
            }
        }

        decompressed = outcome == DecompressionOutcome.Done ? output : null;
        return outcome;
    }

    /// <summary>Decompresses bytes, or throws an exception with the reason.</summary>
    /// <param name="codec">The codec of the batch.</param>
    /// <param name="compressed">The records part of a batch.</param>
    /// <param name="maxDecompressedBytes">The most bytes that the result may have.</param>
    /// <returns>The result, which the caller disposes.</returns>
    /// <exception cref="RecordFormatException">The bytes are malformed, or the result is too large.</exception>
    public static PooledBytes Decompress(
        CompressionCodec codec,
        ReadOnlyMemory<byte> compressed,
        int maxDecompressedBytes = DefaultMaxDecompressedBytes)
    {
        var outcome = TryDecompress(codec, compressed, maxDecompressedBytes, out var decompressed);
        return outcome switch
        {
            DecompressionOutcome.Done => decompressed!,
            DecompressionOutcome.TooLarge => throw new RecordFormatException(
                $"The records decompress to more than the {maxDecompressedBytes} bytes allowed."),
            _ => throw new RecordFormatException(
                $"The records cannot be decompressed with codec {(int)codec} ({compressed.Length} bytes)."),
        };
    }

    /// <summary>
    /// The first guess of the result's size. Records usually shrink to a quarter at best, so most batches need no
    /// second buffer.
    /// </summary>
    private static int InitialCapacity(int compressedLength, int maxDecompressedBytes) =>
        (int)Math.Min(maxDecompressedBytes, ReadBytes + (4L * compressedLength));
}
