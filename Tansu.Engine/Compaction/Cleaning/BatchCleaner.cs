using System.Collections;
using Tansu.Codec.Records;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Compacts record batches, one at a time (<c>cleanup.policy=compact</c>). Of the records with one key the newest
/// stays; a tombstone stays until its delete horizon. Remaining records keep their offset, headers and timestamp. Does
/// not read or write the store. Not safe for several threads. One cleaner serves any number of batches and keeps little
/// memory between them.
/// </summary>
/// <remarks>
/// Works like Kafka's log cleaner with batches of magic 2 and delete horizons (KIP-534), with one difference. A batch
/// that was indexed only in part gets no delete horizon yet. Otherwise the time of its tombstones would run before
/// older records of their keys are removed. A consumer could then read the old value and miss the tombstone.
/// </remarks>
public sealed class BatchCleaner
{
    /// <summary>For each record of the current batch, whether it stays.</summary>
    private readonly BitArray _isKept = new(1024);

    /// <summary>The records that wait for the newest offsets of their keys.</summary>
    private readonly Candidate[] _candidates = new Candidate[KeyOffsets.KeysAtOnce];
    private readonly KeyHash[] _keys = new KeyHash[KeyOffsets.KeysAtOnce];

    private enum Verdict
    {
        Keep,
        Drop,
        DependsOnKey,
    }

    /// <summary>
    /// Adds the offset of each key in a batch to the map. Skips control batches, batches of aborted transactions,
    /// records without a key, and records that the rule excludes.
    /// </summary>
    /// <param name="batch">A whole stored batch, with its base offset set.</param>
    /// <param name="newestOffsets">The map.</param>
    /// <param name="rule">The rule of the pass.</param>
    /// <param name="indexedTo">
    /// The offset before which all keys are in the map. If the map is full, that of the first record without room;
    /// otherwise the one after the batch. Cleaning with this map has to end there.
    /// </param>
    /// <returns>False if the map is full.</returns>
    /// <exception cref="RecordFormatException">The batch is damaged. Some of its records may be in the map.</exception>
    public static bool Index(ReadOnlyMemory<byte> batch, KeyOffsets newestOffsets, CleaningRule rule, out long indexedTo)
    {
        var header = CheckBatch(batch.Span);
        indexedTo = header.LastOffset + 1;
        if (header.IsControl || IsAborted(header, rule))
        {
            return true;
        }

        using var record = new RecordCursor(batch, rule.MaxDecompressedBytes);
        var lastOffset = header.BaseOffset - 1;
        while (record.MoveNext())
        {
            lastOffset = CheckOffset(header, lastOffset, record.Offset);
            if (record.HasKey
                && record.Offset >= rule.FirstDirtyOffset
                && record.Offset < rule.EndOffset
                && (record.Offset < rule.ActiveOffset || !record.HasValue)
                && !newestOffsets.TryAdd(record.KeyIdentity, record.Offset))
            {
                indexedTo = record.Offset;
                return false;
            }
        }

        return true;
    }

    /// <summary>Removes superseded records from a batch.</summary>
    /// <param name="batch">A whole stored batch, with its base offset set.</param>
    /// <param name="newestOffsets">The newest offset of each key, as far as the pass has indexed the partition.</param>
    /// <param name="rule">The rule of the pass, which ends where indexing ended.</param>
    /// <exception cref="RecordFormatException">
    /// The batch is damaged, and none of its records may be removed.
    /// </exception>
    public CleanedBatch Clean(ReadOnlyMemory<byte> batch, KeyOffsets newestOffsets, CleaningRule rule)
    {
        var header = CheckBatch(batch.Span);
        if (header.IsControl)
        {
            var isDropped = rule.DropsControlBatch(header) && !Covers(header, rule.AlwaysKeepOffset);
            return isDropped ? Removed(header.RecordCount, 0) : Unchanged(batch, header);
        }

        var judged = JudgeAll(batch, newestOffsets, rule);
        if (judged.Kept == 0 && !Covers(header, rule.AlwaysKeepOffset))
        {
            return Removed(header.RecordCount, judged.TombstonesDropped);
        }

        var getsHorizon = judged.KeepsTombstone && !header.HasDeleteHorizon && header.LastOffset < rule.EndOffset;
        if (judged.Kept == header.RecordCount && !getsHorizon)
        {
            return Unchanged(batch, header);
        }

        long? horizonMs = getsHorizon ? rule.NewDeleteHorizonMs : header.HasDeleteHorizon ? header.BaseTimestamp : null;
        var rebuilt = judged.Kept == 0 ? MakeEmpty(header) : RecordBatchFilter.Keep(batch, _isKept, horizonMs, MaxCleanedBytes(batch.Length));
        return new CleanedBatch(rebuilt, IsUnchanged: false, header.RecordCount, judged.Kept, judged.TombstonesDropped);
    }

    /// <summary>
    /// The most bytes that batches of this length may have after cleaning. They can grow: a delete horizon makes
    /// timestamps longer, and the producer may have compressed harder than the broker.
    /// </summary>
    internal static long MaxCleanedBytes(int bytes) => (3L * bytes) + (4 * 1024 * 1024);

    private static CleanedBatch Unchanged(ReadOnlyMemory<byte> batch, in RecordBatchHeader header) =>
        new(batch, IsUnchanged: true, header.RecordCount, header.RecordCount, TombstonesDropped: 0);

    private static CleanedBatch Removed(int recordCount, int tombstonesDropped) =>
        new(ReadOnlyMemory<byte>.Empty, IsUnchanged: false, recordCount, RecordsKept: 0, tombstonesDropped);

    private static bool Covers(in RecordBatchHeader header, long offset) =>
        offset >= header.BaseOffset && offset <= header.LastOffset;

    private static bool IsAborted(in RecordBatchHeader header, CleaningRule rule) =>
        header.IsTransactional && rule.IsAborted(header);

    /// <summary>Decides about every record before the batch is written anew.</summary>
    private Judgement JudgeAll(ReadOnlyMemory<byte> batch, KeyOffsets newestOffsets, CleaningRule rule)
    {
        using var record = new RecordCursor(batch, rule.MaxDecompressedBytes);
        var header = record.Header;
        var isAborted = IsAborted(header, rule);
        var isPastHorizon = header.HasDeleteHorizon && rule.NowMs >= header.BaseTimestamp;
        var judged = default(Judgement);
        var lastOffset = header.BaseOffset - 1;
        var waiting = 0;
        for (var index = 0; record.MoveNext(); index++)
        {
            lastOffset = CheckOffset(header, lastOffset, record.Offset);
            if (index == _isKept.Length)
            {
                _isKept.Length *= 2;
            }

            _isKept[index] = false;
            var candidate = new Candidate(index, lastOffset, IsTombstone: record.HasKey && !record.HasValue);
            switch (Judge(record, isAborted, rule))
            {
                case Verdict.Keep:
                    Keep(candidate, ref judged);
                    break;
                case Verdict.DependsOnKey:
                    _keys[waiting] = newestOffsets.HashOf(record.KeyIdentity);
                    _candidates[waiting++] = candidate;
                    break;
            }

            if (waiting == _keys.Length)
            {
                JudgeByKeys(waiting, newestOffsets, isPastHorizon, ref judged);
                waiting = 0;
            }
        }

        JudgeByKeys(waiting, newestOffsets, isPastHorizon, ref judged);
        return judged;
    }

    /// <summary>Keeps the candidates that are the newest of their keys, except expired tombstones.</summary>
    private void JudgeByKeys(int count, KeyOffsets newestOffsets, bool isPastHorizon, ref Judgement judged)
    {
        Span<long> newest = stackalloc long[count];
        newestOffsets.Find(_keys.AsSpan(0, count), newest);
        for (var index = 0; index < count; index++)
        {
            var candidate = _candidates[index];
            if (candidate.Offset < newest[index])
            {
                continue;
            }

            if (candidate.IsTombstone && isPastHorizon)
            {
                judged.TombstonesDropped++;
            }
            else
            {
                Keep(candidate, ref judged);
            }
        }
    }

    private void Keep(Candidate candidate, ref Judgement judged)
    {
        _isKept[candidate.Index] = true;
        judged.Kept++;
        judged.KeepsTombstone |= candidate.IsTombstone;
    }

    private static Verdict Judge(RecordCursor record, bool isAborted, CleaningRule rule)
    {
        if (record.Offset >= rule.EndOffset || record.Offset == rule.AlwaysKeepOffset)
        {
            return Verdict.Keep;
        }

        // Drop records without a key, from before the topic was compacted: no later record could ever replace them.
        if (!record.HasKey)
        {
            return record.Offset < rule.ActiveOffset ? Verdict.Drop : Verdict.Keep;
        }

        return isAborted && record.Offset < rule.ActiveOffset ? Verdict.Drop : Verdict.DependsOnKey;
    }

    /// <summary>
    /// Makes a batch without records. Like Kafka's, it has no codec. It covers the same offsets, because the sequence
    /// numbers of an idempotent producer are counted by them.
    /// </summary>
    private static byte[] MakeEmpty(in RecordBatchHeader header)
    {
        var batch = new RecordBatchBuilder
        {
            BaseOffset = header.BaseOffset,
            PartitionLeaderEpoch = header.PartitionLeaderEpoch,
            ProducerId = header.ProducerId,
            ProducerEpoch = header.ProducerEpoch,
            BaseSequence = header.BaseSequence,
            IsTransactional = header.IsTransactional,
            LogAppendTimeMs = header.TimestampType == TimestampType.LogAppendTime ? header.MaxTimestamp : null,
            LastOffsetDelta = header.LastOffsetDelta,
        }.Build();
        if (header.TimestampType == TimestampType.CreateTime)
        {
            RecordBatchEditor.SetMaxTimestamp(batch, header.MaxTimestamp);
        }

        return batch;
    }

    private static RecordBatchHeader CheckBatch(ReadOnlySpan<byte> batch)
    {
        if (!RecordBatchHeader.TryRead(batch, out var header) || header.TotalLength != batch.Length)
        {
            throw new RecordFormatException($"The {batch.Length} bytes are not one complete record batch.");
        }

        if (!header.IsIntact(batch))
        {
            throw new RecordFormatException($"The batch at offset {header.BaseOffset} does not match its CRC.");
        }

        // The CRC does not cover the base offset, so check its range.
        if (header.BaseOffset < 0
            || header.LastOffsetDelta is < 0 or int.MaxValue
            || header.BaseOffset > long.MaxValue - int.MaxValue)
        {
            throw new RecordFormatException(
                $"The batch at offset {header.BaseOffset} has an invalid offset range (last offset delta "
                + $"{header.LastOffsetDelta}).");
        }

        if (header.RecordCount == 0 && header.TotalLength != RecordBatchHeader.Length)
        {
            throw new RecordFormatException(
                $"The batch at offset {header.BaseOffset} has a record count of 0, but contains record data.");
        }

        return header;
    }

    /// <summary>Checks that offsets increase. Otherwise the wrong record of a key would count as the newest.</summary>
    private static long CheckOffset(in RecordBatchHeader header, long lastOffset, long offset) =>
        offset > lastOffset && offset <= header.LastOffset
            ? offset
            : throw new RecordFormatException(
                $"Offset {offset} follows {lastOffset} in a batch of offsets {header.BaseOffset} to {header.LastOffset}.");

    /// <summary>A record with its place in the current batch.</summary>
    private readonly record struct Candidate(int Index, long Offset, bool IsTombstone);

    /// <summary>Totals of the decisions about one batch.</summary>
    private struct Judgement
    {
        public int Kept;
        public int TombstonesDropped;
        public bool KeepsTombstone;
    }
}
