using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Does one job of compaction by key (<c>cleanup.policy=compact</c>). First reads a partition's new records, for the
/// newest offset of each key. Then reads all records from the beginning, and writes the chunks anew that lose some. If
/// the keys do not fit into memory, a later job does the rest.
/// </summary>
/// <param name="scope">Counts the work. Several jobs may share it.</param>
/// <param name="job">The job.</param>
/// <param name="commits">Commits each full segment; null on a broker that only helps.</param>
/// <param name="token">Abandons the job.</param>
internal sealed class PartitionCleaner(
    CompactionScope scope, CleaningJob job, CleaningCommits? commits, CancellationToken token)
{
    private readonly BatchCleaner _cleaner = new();
    private readonly SegmentWriter _writer =
        new(scope.Blobs, scope.Names, scope.Options.Limits) { NotBeforeMs = job.NotBeforeMs };

    /// <summary>The changes since the last portion: of finished partitions, and of the current one.</summary>
    private readonly List<CleanedPart> _finished = [];
    private readonly List<ChunkChange> _changes = [];
    private long _removed;
    private long _namedAtMs = long.MaxValue;
    private CleaningProgress _progress;
    private Task _committing = Task.CompletedTask;

    /// <summary>The time that the job has spent on the CPU.</summary>
    public TimeSpan Computed { get; private set; }

    /// <summary>Whether the job has stopped early, because a segment lacked disk space.</summary>
    public bool LacksSpace { get; private set; }

    /// <summary>Returns the changes that remain to be committed; null if they are too many for a helper.</summary>
    /// <exception cref="RecordFormatException">A partition's records are corrupt.</exception>
    public async Task<CleanedPortion?> RunAsync()
    {
        using var chunks = new ChunkStream(scope, token);
        var slots = scope.Memory.Rent(job.Parts.Max(part => part.KeyBytes(scope.Options.MemoryBytes)));
        try
        {
            await chunks.LoadAsync(job);
            for (var index = 0; index < job.Parts.Length && !LacksSpace; index++)
            {
                var keys = new KeyOffsets(slots.Memory[..job.Parts[index].KeyBytes(scope.Options.MemoryBytes)]);
                if (!await CleanAsync(index, chunks, keys))
                {
                    return null;
                }
            }

            await PutAsync();
            await _committing;
            return TakePortion();
        }
        finally
        {
            await _committing.Settled();
            scope.Memory.Return(slots);
        }
    }

    private static long? IndexChunk(ReadOnlyMemory<byte> bytes, KeyOffsets keys, CleaningRule rule)
    {
        foreach (var batch in new RecordBatches(bytes))
        {
            if (!BatchCleaner.Index(bytes.Slice(batch.Position, batch.TotalLength), keys, rule, out var indexedTo))
            {
                return indexedTo;
            }
        }

        return null;
    }

    private async Task<bool> CleanAsync(int index, ChunkStream chunks, KeyOffsets keys)
    {
        var part = job.Parts[index];
        var rule = part.Rule with { IsAborted = new AbortedRanges(part.Aborted).Contains };
        var endOffset = await IndexAsync(part, chunks, keys, rule);
        Invariant.Require(endOffset <= rule.EndOffset, "compaction stops before records that are not cleanable");
        if (part.OnlySeeksTombstones && keys.Count == 0)
        {
            _finished.Add(new CleanedPart(index, [], endOffset, 0, part.Known with { IndexedToOffset = endOffset }));
            return true;
        }

        // Markers of ended transactions can go as soon as the records that they abort are gone.
        rule = rule with
        {
            LatestMs = Math.Max(rule.LatestMs, scope.LatestMs),
            EndOffset = endOffset,
            DropsControlBatch = header => header.BaseOffset < Math.Min(endOffset, part.Rule.ActiveOffset),
        };
        _progress = new(endOffset, NextHorizonMs: long.MaxValue, EndsWithTombstone: false);
        var isComplete = true;
        await foreach (var (chunk, bytes, isHeld) in chunks.ReadAsync(part, 0, endOffset))
        {
            await ComputeAsync(() => Rewrite(chunk, bytes, isHeld, keys, rule));
            var hasManyChanges = _changes.Count >= CompactionPlan.mostChunks(scope.Options.JobBytes);
            if (commits is null && hasManyChanges)
            {
                return false;
            }

            if (hasManyChanges || scope.IsFull(_writer))
            {
                await PutAsync();
                await BeginCommitAsync(index, endOffset);
            }

            isComplete = !LacksSpace && commits?.HasStopped(index) != true;
            if (!isComplete)
            {
                break;
            }
        }

        EndPart(index, endOffset, isComplete ? _progress : null);
        return true;
    }

    /// <summary>Indexes the keys of new records until memory is full. Returns the end (exclusive) of those.</summary>
    private async Task<long> IndexAsync(CleaningPart part, ChunkStream chunks, KeyOffsets keys, CleaningRule rule)
    {
        long? fullAt = null;
        await foreach (var (_, bytes, _) in chunks.ReadAsync(part, rule.FirstDirtyOffset, rule.EndOffset))
        {
            await ComputeAsync(() => fullAt = IndexChunk(bytes, keys, rule));
            if (fullAt is { } offset)
            {
                return offset;
            }
        }

        return rule.EndOffset;
    }

    private async Task ComputeAsync(Action work) =>
        Computed += await scope.MergeMemory.Processor.RunAsync(work, scope.Options.TimeProvider);

    /// <summary>Gives the writer the remaining records of a chunk, unless all of them stay.</summary>
    private void Rewrite(Chunk chunk, ReadOnlyMemory<byte> bytes, bool isHeld, KeyOffsets keys, CleaningRule rule)
    {
        var kept = new List<(CleanedBatch Batch, RecordBatchHeader Header)>();
        var isChanged = false;
        long length = 0;
        long removed = 0;
        foreach (var batch in new RecordBatches(bytes))
        {
            var cleaned = _cleaner.Clean(bytes.Slice(batch.Position, batch.TotalLength), keys, rule);
            isChanged |= !cleaned.IsUnchanged;
            removed += cleaned.RecordsRead - cleaned.RecordsKept;
            if (!cleaned.IsRemoved && RecordBatchHeader.TryRead(cleaned.Bytes.Span, out var header))
            {
                kept.Add((cleaned, header));
                length += cleaned.Bytes.Length;
                NoteHorizon(header, batch.Header.HasDeleteHorizon, rule);
            }

            if (length > BatchCleaner.MaxCleanedBytes(bytes.Length))
            {
                throw new RecordFormatException(
                    $"The {bytes.Length} bytes at offset {chunk.BaseOffset} grow too much when recompressed.");
            }
        }

        LacksSpace = isChanged && length > 0 && !scope.Space.Admits(_writer.Length + length);
        if (!isChanged || LacksSpace)
        {
            return;
        }

        _writer.Begin(length);
        foreach (var (batch, header) in kept)
        {
            // The writer needs the batch until the segment is uploaded.
            _writer.Add(batch.IsUnchanged && !isHeld ? batch.Bytes.ToArray() : batch.Bytes, header);
        }

        _changes.Add(new ChunkChange(chunk, _writer.End()));
        _removed += removed;
    }

    private void NoteHorizon(in RecordBatchHeader kept, bool hadHorizon, CleaningRule rule)
    {
        if (kept.HasDeleteHorizon && (kept.BaseTimestamp > rule.NowMs || !hadHorizon))
        {
            _progress = _progress with { NextHorizonMs = Math.Min(_progress.NextHorizonMs, kept.BaseTimestamp) };
        }
        else if (kept.HasDeleteHorizon && kept.LastOffset >= rule.AlwaysKeepOffset)
        {
            _progress = _progress with { EndsWithTombstone = true };
        }
    }

    private async Task PutAsync() => _namedAtMs = Math.Min(_namedAtMs, await scope.PutInTurnAsync(_writer));

    /// <summary>
    /// Commits the uploaded changes while the job continues. A helper returns all of them at its end.
    /// </summary>
    private async Task BeginCommitAsync(int index, long endOffset)
    {
        if (commits is not null)
        {
            EndPart(index, endOffset, progress: null);
            await _committing;
            _committing = commits.CommitAsync(TakePortion());
        }
    }

    private void EndPart(int index, long endOffset, CleaningProgress? progress)
    {
        _finished.Add(new CleanedPart(index, [.. _changes], endOffset, _removed, progress));
        _changes.Clear();
        _removed = 0;
    }

    private CleanedPortion TakePortion()
    {
        var portion = new CleanedPortion([.. _finished], _namedAtMs);
        _finished.Clear();
        _namedAtMs = long.MaxValue;
        return portion;
    }
}
