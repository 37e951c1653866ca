using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>
/// Checks bytes from the store before they are served, cached or merged. A batch's CRC covers neither its length nor
/// its base offset. The state knows the length and the offsets of each chunk, so the batches must add up to those.
/// </summary>
internal static class ChunkCheck
{
    /// <summary>Checks the batches of a chunk, and sets their base offsets, leader epochs and append times.</summary>
    /// <returns>The finding if the bytes are corrupt, and then perhaps partly changed; otherwise null.</returns>
    public static string? Prepare(Chunk chunk, Span<byte> bytes, int leaderEpoch = BatchOffsets.LeaderEpoch) =>
        Verify(chunk, bytes, prepared: bytes, leaderEpoch);

    /// <summary>Checks the batches of a chunk without changing them.</summary>
    /// <returns>The finding if the bytes are corrupt; otherwise null.</returns>
    public static string? Verify(Chunk chunk, ReadOnlySpan<byte> bytes) =>
        Verify(chunk, bytes, prepared: [], BatchOffsets.LeaderEpoch);

    /// <summary>Walks the batches once. The bytes to prepare are the same ones, or none.</summary>
    private static string? Verify(in Chunk chunk, ReadOnlySpan<byte> bytes, Span<byte> prepared, int leaderEpoch)
    {
        var next = chunk.BaseOffset;
        for (var position = 0; position < bytes.Length;)
        {
            var rest = bytes[position..];
            if (!RecordBatchHeader.TryRead(rest, out var header) || header.TotalLength > rest.Length)
            {
                return $"no complete batch begins at byte {chunk.Position + position}";
            }

            var finding = prepared.IsEmpty
                ? VerifyBatch(chunk, header, rest, position, ref next)
                : PrepareBatch(chunk, header, prepared[position..], position, ref next, leaderEpoch);
            if (finding is not null)
            {
                return finding;
            }

            position += header.TotalLength;
        }

        return next == chunk.LastOffset + 1 ? null : $"the batches end at offset {next - 1}";
    }

    /// <summary>Checks and prepares the batch at a position in a chunk, and advances the expected offset.</summary>
    public static string? PrepareBatch(
        in Chunk chunk, in RecordBatchHeader header, Span<byte> bytes, int position, ref long next, int leaderEpoch)
    {
        var finding = VerifyBatch(chunk, header, bytes, position, ref next);
        if (finding is null)
        {
            BatchOffsets.PlaceOne(bytes, next - 1 - header.LastOffsetDelta, chunk.MaxTimestampMs, leaderEpoch);
        }

        return finding;
    }

    private static string? VerifyBatch(
        in Chunk chunk, in RecordBatchHeader header, ReadOnlySpan<byte> bytes, int position, ref long next)
    {
        if (!header.IsIntact(bytes[..header.TotalLength]))
        {
            return $"the batch at byte {chunk.Position + position} does not match its CRC";
        }

        // Only segments store base offsets. Their chunks may have gaps inside, but none at their ends.
        var baseOffset = chunk.Source.IsSegment ? header.BaseOffset : next;
        if (baseOffset < next || baseOffset > chunk.LastOffset || (position == 0 && baseOffset != next))
        {
            return $"the batch at byte {chunk.Position + position} has the base offset {baseOffset}";
        }

        next = baseOffset + header.LastOffsetDelta + 1;
        return null;
    }

    /// <summary>
    /// Compares the chunks of an index page with the state's summary of them. Pages of version 0.1.0 have no checksum.
    /// </summary>
    /// <returns>The finding if they differ; otherwise null.</returns>
    public static string? Compare(IndexPage page, Chunk[] chunks)
    {
        var (next, bytes, maxTimestampMs) = (page.BaseOffset, 0L, long.MinValue);
        foreach (var chunk in chunks)
        {
            if (chunk.BaseOffset < next || chunk.LastOffset < chunk.BaseOffset || chunk.LastOffset > page.LastOffset
                || chunk.Position < 0 || chunk.Length <= 0 || !StoreNames.IsBlob(chunk.Source.ObjectName!))
            {
                return $"its chunk after offset {next - 1} is invalid";
            }

            next = chunk.LastOffset + 1;
            bytes += chunk.Length;
            maxTimestampMs = Math.Max(maxTimestampMs, chunk.MaxTimestampMs);
        }

        return chunks.Length == page.ChunkCount && chunks[0].BaseOffset == page.BaseOffset
            && next == page.LastOffset + 1
            && bytes == page.RecordBytes && maxTimestampMs == page.MaxTimestampMs
            ? null
            : "its chunks do not add up to the page";
    }

    /// <summary>Compares the pages of a branch with the summary of them.</summary>
    /// <returns>The finding if they differ; otherwise null.</returns>
    public static string? Compare(IndexPage branch, IndexPage[] pages) =>
        pages.Length == branch.ChunkCount && pages[0].BaseOffset == branch.BaseOffset
        && pages[^1].LastOffset == branch.LastOffset
        && pages.Sum(static page => page.RecordBytes) == branch.RecordBytes
        && pages.Max(static page => page.MaxTimestampMs) == branch.MaxTimestampMs
        && Array.TrueForAll(pages, page => page.Depth < branch.Depth)
            ? null
            : "its pages do not add up to the branch";

    /// <summary>Names the object or entry of a chunk, for messages.</summary>
    public static string PlaceOf(Chunk chunk, string logName) =>
        chunk.Source.ObjectName is { } name ? $"object {name}" : $"entry {chunk.Source.entryNumber} of log {logName}";

    /// <summary>Describes damaged records, for the log.</summary>
    public static string Describe(Chunk chunk, string logName, string finding) =>
        $"the records from offset {chunk.BaseOffset} to {chunk.LastOffset} in {PlaceOf(chunk, logName)} are corrupt: "
            + finding;
}
