using System.Buffers.Binary;

namespace Tansu.Codec.Records;

/// <summary>
/// Decides whether the records that a client sent for one partition may be stored as they are. Malformed bytes never
/// raise an exception. Memory is allocated only to decompress.
/// </summary>
public static class RecordBatchValidator
{
    private const int ShortestBatchLength = RecordBatchHeader.Length - RecordBatchLayout.LengthOverhead;

    /// <summary>Validates the records of one partition of a produce request.</summary>
    /// <param name="records">The request's bytes for the partition; empty for null.</param>
    /// <param name="limits">The limits of the topic and of the request's version.</param>
    public static RecordBatchValidation Validate(ReadOnlyMemory<byte> records, in RecordBatchLimits limits)
    {
        var outcome = CheckFraming(records.Span, out var header);
        if (outcome == RecordBatchOutcome.Valid)
        {
            outcome = CheckBatch(records.Span, header, limits);
        }

        if (outcome != RecordBatchOutcome.Valid)
        {
            return new RecordBatchValidation(outcome, header, [], header.MaxTimestamp);
        }

        if (header.Codec == CompressionCodec.None)
        {
            var plain = records.Span[RecordBatchHeader.Length..];
            return CheckRecords(new RecordScanner(plain), header, limits) with { RecordsBytes = plain.Length };
        }

        return CheckCompressedRecords(records, header, limits);
    }

    private static RecordBatchOutcome CheckFraming(ReadOnlySpan<byte> records, out RecordBatchHeader header)
    {
        header = default;
        if (records.IsEmpty)
        {
            return RecordBatchOutcome.Empty;
        }

        if (records.Length <= RecordBatchLayout.Magic)
        {
            return RecordBatchOutcome.Truncated;
        }

        // Read the length before the magic, because all formats have it at the same position.
        var magic = records[RecordBatchLayout.Magic];
        var batchLength = BinaryPrimitives.ReadInt32BigEndian(records[RecordBatchLayout.BatchLength..]);
        if (batchLength < 0 || (magic == RecordBatchHeader.CurrentMagic && batchLength < ShortestBatchLength))
        {
            return RecordBatchOutcome.BadLength;
        }

        if (magic != RecordBatchHeader.CurrentMagic)
        {
            return magic < RecordBatchHeader.CurrentMagic ? RecordBatchOutcome.OldMagic : RecordBatchOutcome.UnknownMagic;
        }

        return RecordBatchHeader.TryRead(records, out header) && header.TotalLength <= records.Length
            ? RecordBatchOutcome.Valid
            : RecordBatchOutcome.Truncated;
    }

    private static RecordBatchOutcome CheckBatch(
        ReadOnlySpan<byte> records, in RecordBatchHeader header, in RecordBatchLimits limits)
    {
        if (header.Codec == CompressionCodec.Zstd && !limits.AllowsZstd)
        {
            return RecordBatchOutcome.CodecNotAllowed;
        }

        if (header.TotalLength != records.Length)
        {
            return RecordBatchOutcome.MoreThanOneBatch;
        }

        if (header.BaseOffset != 0)
        {
            return RecordBatchOutcome.BadBaseOffset;
        }

        if (header.TotalLength > limits.MaxBatchBytes)
        {
            return RecordBatchOutcome.TooLarge;
        }

        if (!header.IsIntact(records))
        {
            return RecordBatchOutcome.BadCrc;
        }

        return CheckHeader(header);
    }

    private static RecordBatchOutcome CheckHeader(in RecordBatchHeader header)
    {
        if (!Compression.IsKnown(header.Codec))
        {
            return RecordBatchOutcome.UnknownCodec;
        }

        if (header.RecordCount <= 0 || header.LastOffsetDelta != header.RecordCount - 1)
        {
            return RecordBatchOutcome.BadCount;
        }

        if (header.IsControl)
        {
            return RecordBatchOutcome.ControlBatchFromClient;
        }

        var isSequenced = header.ProducerEpoch >= 0 && header.BaseSequence >= 0;
        if (header.HasProducerId ? !isSequenced : header.IsTransactional)
        {
            return RecordBatchOutcome.BadSequence;
        }

        return header.TimestampType == TimestampType.LogAppendTime
            ? RecordBatchOutcome.BadTimestamp
            : RecordBatchOutcome.Valid;
    }

    private static RecordBatchValidation CheckCompressedRecords(
        ReadOnlyMemory<byte> batch, in RecordBatchHeader header, in RecordBatchLimits limits)
    {
        using var records = new RecordCursor(batch, limits.MaxDecompressedBytes);
        var validation = CheckRecords(records, header, limits);

        // A fault of the compression explains any fault of the records, so it comes first.
        records.SkipToEnd();
        return records.Outcome switch
        {
            DecompressionOutcome.Done => validation with { RecordsBytes = records.Position },
            DecompressionOutcome.TooLarge => new(RecordBatchOutcome.DecompressedTooLarge, header, [], header.MaxTimestamp),
            _ => new(RecordBatchOutcome.BadCompression, header, [], header.MaxTimestamp),
        };
    }

    private static RecordBatchValidation CheckRecords<TRecords>(TRecords records, in RecordBatchHeader header, in RecordBatchLimits limits)
        where TRecords : IRecordOutlines, allows ref struct
    {
        var maxTimestampMs = RecordBatchHeader.NoTimestamp;
        var outcome = RecordBatchOutcome.Valid;
        List<RecordFault>? faults = null;
        for (var index = 0; index < header.RecordCount; index++)
        {
            if (records.IsAtEnd)
            {
                return new RecordBatchValidation(RecordBatchOutcome.BadCount, header, [], maxTimestampMs);
            }

            if (!records.TryNextOutline(out var record) || record.OffsetDelta != index)
            {
                return new RecordBatchValidation(
                    RecordBatchOutcome.BadRecord, header, [new RecordFault(index, RecordBatchOutcome.BadRecord)], maxTimestampMs);
            }

            var timestampMs = header.BaseTimestamp + record.TimestampDelta;
            maxTimestampMs = Math.Max(maxTimestampMs, timestampMs);
            var fault = limits.RequiresKeys && !record.HasKey ? RecordBatchOutcome.MissingKey
                : IsAllowed(timestampMs, limits) ? RecordBatchOutcome.Valid
                : RecordBatchOutcome.BadTimestamp;
            if (fault == RecordBatchOutcome.Valid)
            {
                continue;
            }

            // As in Kafka, a wrong timestamp decides the error code of the whole batch, even if other records have
            // other faults.
            outcome = outcome == RecordBatchOutcome.BadTimestamp ? outcome : fault;
            faults ??= [];
            if (faults.Count < RecordBatchValidation.MostFaults)
            {
                faults.Add(new RecordFault(index, fault));
            }
        }

        return records.IsAtEnd
            ? new RecordBatchValidation(outcome, header, (IReadOnlyList<RecordFault>?)faults ?? [], maxTimestampMs)
            : new RecordBatchValidation(RecordBatchOutcome.BadCount, header, [], maxTimestampMs);
    }

    private static bool IsAllowed(long timestampMs, in RecordBatchLimits limits) =>
        timestampMs == RecordBatchHeader.NoTimestamp
        || (timestampMs >= limits.EarliestTimestampMs && timestampMs <= limits.LatestTimestampMs);
}
