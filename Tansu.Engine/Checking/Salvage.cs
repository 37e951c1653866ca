using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Checking;

/// <summary>The batches of a damaged chunk that are intact, and whose offsets are certain.</summary>
/// <param name="Before">Whole batches before the lost offsets, with their base offsets set.</param>
/// <param name="Lost">The offsets from the first damaged batch to the last; null if no record is damaged.</param>
/// <param name="After">Whole batches after the lost offsets.</param>
internal sealed record Salvage(byte[] Before, OffsetSpan? Lost, byte[] After)
{
    /// <summary>Stands for offsets of which no batch is left.</summary>
    public static Salvage None(long firstOffset, long lastOffset) =>
        new([], new OffsetSpan(firstOffset, lastOffset), []);

    /// <summary>Reads a chunk unchecked, and finds its intact batches.</summary>
    public static async Task<Salvage> ReadAsync(RecordsReader reader, Chunk chunk)
    {
        var bytes = new byte[chunk.Length];
        try
        {
            await reader.ReadSourceAsync(chunk, chunk.Position, bytes);
        }
        catch (Exception failure) when (IsLoss(failure))
        {
            return None(chunk.BaseOffset, chunk.LastOffset);
        }

        // The check sets offsets in the bytes.
        byte[] prepared = [.. bytes];
        return ChunkCheck.Prepare(chunk, prepared) is null ? new(prepared, null, []) : Of(chunk, bytes);
    }

    /// <summary>Runs a read, and returns false if it meets damaged or missing bytes.</summary>
    public static async Task<bool> SucceedsAsync(Func<Task> read)
    {
        try
        {
            await read();
            return true;
        }
        catch (Exception failure) when (IsLoss(failure))
        {
            return false;
        }
    }

    /// <summary>Whether a read has failed because the bytes are damaged or missing.</summary>
    public static bool IsLoss(Exception failure) =>
        failure is MissingException or StoreRefusedException { IsDamage: true };

    /// <summary>Finds the intact batches in a chunk's stored bytes.</summary>
    public static Salvage Of(Chunk chunk, byte[] bytes)
    {
        var batches = new List<RecordBatches.Entry>();
        foreach (var batch in new RecordBatches(bytes))
        {
            batches.Add(batch);
        }

        bool IsIntact(RecordBatches.Entry batch) =>
            batch.Header.IsIntact(bytes.AsSpan(batch.Position, batch.TotalLength));
        var isTiled = batches.Sum(static batch => batch.TotalLength) == bytes.Length;
        var before = batches.TakeWhile(IsIntact).ToList();
        if (isTiled && before.Count == batches.Count)
        {
            // Only base offsets are damaged. Without gaps between the batches they follow from the first.
            BatchOffsets.Place(bytes, chunk.BaseOffset, chunk.MaxTimestampMs);
            return OffsetsIn(batches) == chunk.LastOffset - chunk.BaseOffset + 1
                ? new Salvage(bytes, null, [])
                : None(chunk.BaseOffset, chunk.LastOffset);
        }

        // After a damaged length, the place of the next batch is unknown.
        var after = isTiled ? batches[(batches.FindLastIndex(batch => !IsIntact(batch)) + 1)..] : [];
        var lost = new OffsetSpan(
            before.Count > 0 && chunk.Source.IsSegment
                ? before[^1].Header.LastOffset + 1
                : chunk.BaseOffset + OffsetsIn(before),
            after.Count > 0 && chunk.Source.IsSegment
                ? after[0].Header.BaseOffset - 1
                : chunk.LastOffset - OffsetsIn(after));
        var salvage = new Salvage(
            bytes[..before.Sum(static batch => batch.TotalLength)],
            lost,
            after.Count > 0 ? bytes[after[0].Position..] : []);
        return lost.First <= lost.Last
            && ChunkCheck.Prepare(Part(chunk, chunk.BaseOffset, lost.First - 1), salvage.Before) is null
            && ChunkCheck.Prepare(Part(chunk, lost.Last + 1, chunk.LastOffset), salvage.After) is null
            ? salvage
            : None(chunk.BaseOffset, chunk.LastOffset);
    }

    /// <summary>
    /// Joins the intact batches and fillers for the lost offsets. Without fillers a consumer could not pass lost
    /// offsets at the end of a partition.
    /// </summary>
    /// <param name="aborted">
    /// The partition's aborted transactions. Their lost markers are made anew: a read_committed consumer skips the
    /// records of a producer until it meets the marker.
    /// </param>
    public byte[] Fill(IEnumerable<AbortedTransaction> aborted)
    {
        if (Lost is not { } lost)
        {
            return Before;
        }

        var filled = new List<byte>(Before);
        var next = lost.First;
        void FillUpTo(long end)
        {
            while (next < end)
            {
                var fillerEnd = Math.Min(end, next + CopiedBatches.MaxFillerOffsets);
                filled.AddRange(CopiedBatches.Filler(next, fillerEnd - 1));
                next = fillerEnd;
            }
        }

        foreach (var ended in aborted.Where(ended => ended.LastOffset >= lost.First && ended.LastOffset <= lost.Last))
        {
            FillUpTo(ended.LastOffset);
            var marker = new EndTransactionMarker(ControlRecordType.Abort, 0).ToBatch(
                ended.ProducerId, 0, RecordBatchHeader.NoTimestamp);
            RecordBatchEditor.SetBaseOffset(marker, next++);
            filled.AddRange(marker);
        }

        FillUpTo(lost.Last + 1);
        return [.. filled, .. After];
    }

    private static long OffsetsIn(List<RecordBatches.Entry> batches) =>
        batches.Sum(static batch => batch.Header.LastOffsetDelta + 1L);

    private static Chunk Part(Chunk chunk, long baseOffset, long lastOffset) =>
        new(baseOffset, lastOffset, chunk.Source, 0, 0, chunk.MaxTimestampMs);
}
