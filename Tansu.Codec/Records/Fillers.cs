namespace Tansu.Codec.Records;

/// <summary>
/// Keeps fillers (<see cref="CopiedBatches.Filler"/>) from consumers. A filler is a commit marker, and librdkafka
/// commits the offsets of prefetched markers when it closes (its issue 3400), which skips the records before them.
/// </summary>
public static class Fillers
{
    /// <summary>Removes all fillers, except one at the end of the log, which a consumer needs to get there.</summary>
    /// <param name="records">Whole batches with their offsets set.</param>
    /// <param name="endOffset">The end of the log for this consumer.</param>
    /// <param name="nextOffset">The offset after the last batch, even if that was removed; 0 without batches.</param>
    /// <param name="recordCount">The number of records in the result.</param>
    public static RecordBytes Remove(RecordBytes records, long endOffset, out long nextOffset, out long recordCount)
    {
        nextOffset = 0;
        recordCount = 0;
        List<ReadOnlyMemory<byte>>? kept = null;
        for (var index = 0; index < records.Count; index++)
        {
            var piece = records[index];
            var start = 0;
            foreach (var (position, header) in new RecordBatches(piece))
            {
                nextOffset = header.LastOffset + 1;
                if (header.IsFiller && nextOffset < endOffset)
                {
                    kept ??= PiecesBefore(records, index);
                    AddUnlessEmpty(kept, piece[start..position]);
                    start = position + header.TotalLength;
                }
                else
                {
                    recordCount += header.RecordCount;
                }
            }

            AddUnlessEmpty(kept, piece[start..]);
        }

        return kept is null ? records : new RecordBytes([.. kept], kept.Count);
    }

    private static List<ReadOnlyMemory<byte>> PiecesBefore(RecordBytes records, int count)
    {
        var pieces = new List<ReadOnlyMemory<byte>>();
        for (var index = 0; index < count; index++)
        {
            pieces.Add(records[index]);
        }

        return pieces;
    }

    private static void AddUnlessEmpty(List<ReadOnlyMemory<byte>>? pieces, ReadOnlyMemory<byte> piece)
    {
        if (!piece.IsEmpty)
        {
            pieces?.Add(piece);
        }
    }
}
