namespace Tansu.Codec.Records;

/// <summary>Writes a batch anew with another codec, and never holds its records decompressed on the way.</summary>
public static class RecordBatchRecompressor
{
    /// <summary>Covers the buffers of every codec, and the pieces by which the output can pass its limit.</summary>
    private const int WorkingBytes = 1024 * 1024;

    /// <summary>The most bytes of the result of <see cref="Recompress"/>.</summary>
    /// <param name="recordsBytes">The length of the records without compression.</param>
    /// <param name="maxBytes">The length of the new batch above which to give up.</param>
    public static long MostResultBytes(long recordsBytes, int maxBytes) =>
        // Snappy has the worst case: it adds a sixth to bytes that it cannot compress.
        Math.Min(maxBytes, RecordBatchHeader.Length + recordsBytes + (recordsBytes / 5) + 128);

    /// <summary>The most memory that <see cref="Recompress"/> takes besides its result, until it returns.</summary>
    public static long MostWorkingBytes(CompressionSetting setting, long recordsBytes, int maxBytes) =>
        WorkingBytes
        + (2 * MostResultBytes(recordsBytes, maxBytes))
        + (setting.Codec == CompressionCodec.Zstd ? ZstdFormat.CompressingBytes(recordsBytes, setting.Level) : 0);

    /// <summary>
    /// Makes a batch with the same records, producer, sequence numbers and timestamps. Null if that is too long.
    /// </summary>
    /// <param name="batch">Exactly one batch, whose records the validator has read without a fault.</param>
    /// <param name="setting">The new codec and its level.</param>
    /// <param name="recordsBytes">The length of the records without compression.</param>
    /// <param name="maxBytes">The length of the new batch above which to give up.</param>
    public static byte[]? Recompress(
        ReadOnlyMemory<byte> batch, CompressionSetting setting, long recordsBytes, int maxBytes)
    {
        _ = RecordBatchHeader.TryRead(batch.Span, out var header);
        try
        {
            var records = batch[RecordBatchHeader.Length..];
            using var input = new UnpackedInput(
                Unpacker.Open(header.Codec, records, int.MaxValue, Compression.MaxWindowBytes));
            using var packer = new Packer(setting, recordsBytes, maxBytes);
            _ = input.TryPass(recordsBytes, packer.Write);
            return packer.End(header) is var made && made.Length <= maxBytes ? made : null;
        }
        catch (RecordFormatException)
        {
            return null;
        }
    }
}
