using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Compacts partitions by key (<c>cleanup.policy=compact</c>). First reads the new records, for the newest offset of
/// each key. Then reads all records from the beginning, and writes the chunks anew that lose some. If the keys do not
/// fit into memory, the next call does the rest.
/// </summary>
/// <param name="scope">The pass.</param>
/// <param name="planned">The settings by which the partitions were chosen.</param>
internal sealed class PartitionCleaner(CompactionScope scope, Cleanups planned)
{
    private readonly BatchCleaner _cleaner = new();

    /// <summary>Allocated only when a partition is compacted by key.</summary>
    private readonly Lazy<KeyOffsets> _keys = new(() => new KeyOffsets(scope.Options.MemoryBytes / 2));

    private readonly PageRewriter _pages = new(scope);

    /// <summary>The offset of the first chunk that lacked disk space. The cleaner rewrites nothing after it.</summary>
    private long? _stoppedAt;

    /// <summary>The result of the last pass that succeeded.</summary>
    public CleaningProgress Progress { get; private set; }

    /// <summary>The offset from which records have yet to be indexed.</summary>
    public static long FirstNewOffset(Cleaning cleaning, long activeOffset, CleaningProgress known) =>
        cleaning.DirtyFromOffset < activeOffset
            ? cleaning.DirtyFromOffset
            : Math.Max(cleaning.DirtyFromOffset, known.IndexedToOffset);

    /// <summary>Runs one pass over a partition; false if it or its settings changed, or space ran out.</summary>
    /// <param name="cleaning">The part to read.</param>
    /// <param name="activeOffset">See <see cref="CleaningRule.ActiveOffset"/>.</param>
    /// <param name="known">The result of the partition's previous pass, if that is known.</param>
    /// <exception cref="RecordFormatException">The partition's records are damaged.</exception>
    public async Task<bool> CleanAsync(
        Cleaning cleaning, long activeOffset = long.MaxValue, CleaningProgress known = default)
    {
        if (_stoppedAt is not null)
        {
            return false;
        }

        scope.MayDrop = () => planned.StillAllow(cleaning.Partition.TopicId);
        try
        {
            return await DropAsync(cleaning, planned.Invoke(cleaning.Partition.TopicId).Value, activeOffset, known);
        }
        finally
        {
            scope.MayDrop = null;
        }
    }

    private async Task<bool> DropAsync(Cleaning cleaning, Cleanup cleanup, long activeOffset, CleaningProgress known)
    {
        var partition = await scope.Reader.Index.WithAbortedAsync(
            cleaning.Planned, 0, cleaning.EndOffset, scope.Token);
        var rule = new CleaningRule
        {
            NowMs = scope.NowMs,
            DeleteRetentionMs = cleanup.DeleteRetentionMs,
            FirstDirtyOffset = FirstNewOffset(cleaning, activeOffset, known),
            ActiveOffset = activeOffset,
            EndOffset = cleaning.EndOffset,
            AlwaysKeepOffset = cleaning.LastOffset,
            IsAborted = new AbortedRanges(PartitionModule.abortedBetween(0, cleaning.EndOffset, partition)).Contains,
        };
        var endOffset = await IndexAsync(cleaning, rule);
        Invariant.Require(endOffset <= cleaning.EndOffset, "compaction stops before records that are not cleanable");

        // New records in the active segment remove nothing unless they are tombstones.
        var hasIndexedAll = rule.FirstDirtyOffset <= cleaning.Planned.LogStartOffset;
        known = hasIndexedAll ? new(0, NextHorizonMs: long.MaxValue, EndsWithTombstone: false) : known;
        if (rule.FirstDirtyOffset >= activeOffset
            && _keys.Value.Count == 0
            && known.NextHorizonMs > rule.NowMs
            && !known.EndsWithTombstone)
        {
            Progress = known with { IndexedToOffset = endOffset };
            return true;
        }

        Progress = new(endOffset, NextHorizonMs: long.MaxValue, EndsWithTombstone: false);

        // Markers of ended transactions can go as soon as the records that they abort are gone.
        rule = rule with
        {
            LatestMs = scope.LatestMs,
            EndOffset = endOffset,
            DropsControlBatch = header => header.BaseOffset < Math.Min(endOffset, activeOffset),
        };
        Task<Chunk[]?> Rewrite(Chunk chunk) => RewriteAsync(chunk, rule);
        long MarkersBelow() => Math.Min(MarkersRemovedBelow(rule), _stoppedAt ?? long.MaxValue);
        var pages = scope.Reader.Index.WalkAsync(cleaning.Pages, page => page.BaseOffset < endOffset, scope.Token);
        await foreach (var page in pages)
        {
            if (!await _pages.RewriteAsync(cleaning.Partition, page, Rewrite, MarkersBelow) || _stoppedAt is not null)
            {
                return false;
            }
        }

        if (!await CleanChunksAsync(cleaning, rule))
        {
            return false;
        }

        scope.Count(new CompactionCounts { PartitionsCleaned = 1 });
        return true;
    }

    /// <summary>
    /// Indexes the keys of new records until memory is full. Returns the end (exclusive) of the indexed part.
    /// </summary>
    private async Task<long> IndexAsync(Cleaning cleaning, CleaningRule rule)
    {
        _keys.Value.Clear();
        bool IsDirty(IndexPage page) => page.LastOffset >= rule.FirstDirtyOffset;
        await foreach (var page in scope.Reader.Index.WalkAsync(cleaning.Pages, IsDirty, scope.Token))
        {
            if (await IndexAsync(await scope.Reader.Index.ListAsync(page, scope.Token), rule) is { } full)
            {
                return full;
            }
        }

        return await IndexAsync(cleaning.Chunks, rule) ?? cleaning.EndOffset;
    }

    /// <summary>
    /// Indexes the keys of chunks. Returns the offset where the map was full; null if all keys fitted.
    /// </summary>
    private async Task<long?> IndexAsync(IEnumerable<Chunk> chunks, CleaningRule rule)
    {
        foreach (var chunk in chunks)
        {
            if (chunk.LastOffset < rule.FirstDirtyOffset)
            {
                continue;
            }

            using var memory = new ScratchMemory(scope.Memory);
            var bytes = await scope.LoadAsync(chunk, memory);
            foreach (var batch in new RecordBatches(bytes))
            {
                if (!BatchCleaner.Index(bytes.Slice(batch.Position, batch.TotalLength), _keys.Value, rule, out var indexedTo))
                {
                    return indexedTo;
                }
            }
        }

        return null;
    }

    private async Task<bool> CleanChunksAsync(Cleaning cleaning, CleaningRule rule)
    {
        var old = new List<Chunk>();
        var made = new List<Chunk>();
        foreach (var chunk in cleaning.Chunks)
        {
            if (chunk.BaseOffset >= rule.EndOffset)
            {
                break;
            }

            if (await RewriteAsync(chunk, rule) is { } chunks)
            {
                old.Add(chunk);
                made.AddRange(chunks);
            }

            // Chunks that are replaced together must lie side by side.
            var isGap = old.Count > 0 && old[^1].BaseOffset != chunk.BaseOffset;
            if ((isGap || scope.IsSegmentFull)
                && !await ReplaceAsync(cleaning.Partition, old, made, rule, cleanedTo: 0))
            {
                return false;
            }
        }

        if (_stoppedAt is not null)
        {
            return false;
        }

        var cleanEnd = Math.Min(rule.EndOffset, rule.ActiveOffset);
        var cleanedTo = cleanEnd > cleaning.DirtyFromOffset ? cleanEnd : 0;
        return await ReplaceAsync(cleaning.Partition, old, made, rule, cleanedTo);
    }

    private async Task<bool> ReplaceAsync(
        TopicPartition partition,
        List<Chunk> old,
        List<Chunk> made,
        CleaningRule rule,
        long cleanedTo)
    {
        if (old.Count == 0 && cleanedTo == 0)
        {
            return true;
        }

        await scope.PutSegmentAsync();

        // Even if no record goes, the end of the compacted part moves. Replace an empty range for that.
        var (first, last) = old.Count > 0 ? (old[0].BaseOffset, old[^1].LastOffset) : (cleanedTo, cleanedTo - 1);
        var replaced = new ChunksReplaced(partition, first, last, [], [.. made], [], cleanedTo, MarkersRemovedBelow(rule));
        var isMade = (await scope.ReplaceAsync([new ChunksToReplace(replaced, [], [.. old])]))[0];
        old.Clear();
        made.Clear();
        return isMade;
    }

    /// <summary>
    /// The offset below which all markers are removed. A marker that is the partition's last batch stays.
    /// Erasure recognizes dropped records by a value above 0. No marker at offset 0 has aborted any, so 1 is safe.
    /// </summary>
    private static long MarkersRemovedBelow(CleaningRule rule) =>
        Math.Min(Math.Min(rule.EndOffset, rule.AlwaysKeepOffset), Math.Max(1, rule.ActiveOffset));

    /// <summary>
    /// Writes the remaining records of a chunk; null if all of them stay, so that nothing is written.
    /// </summary>
    private async Task<Chunk[]?> RewriteAsync(Chunk chunk, CleaningRule rule)
    {
        if (_stoppedAt is not null)
        {
            return null;
        }

        // Load into an array of its own, since the writer needs the remaining batches until the segment is uploaded.
        var bytes = await scope.LoadAsync(chunk, memory: null);
        var kept = new List<(ReadOnlyMemory<byte> Batch, RecordBatchHeader Header)>();
        var isChanged = false;
        long length = 0;
        long removed = 0;
        foreach (var batch in new RecordBatches(bytes))
        {
            var cleaned = _cleaner.Clean(bytes.Slice(batch.Position, batch.TotalLength), _keys.Value, rule);
            isChanged |= !cleaned.IsUnchanged;
            removed += cleaned.RecordsRead - cleaned.RecordsKept;
            if (!cleaned.IsRemoved && RecordBatchHeader.TryRead(cleaned.Bytes.Span, out var header))
            {
                kept.Add((cleaned.Bytes, header));
                length += cleaned.Bytes.Length;
                if (header.HasDeleteHorizon && (header.BaseTimestamp > rule.NowMs || !batch.Header.HasDeleteHorizon))
                {
                    Progress = Progress with { NextHorizonMs = Math.Min(Progress.NextHorizonMs, header.BaseTimestamp) };
                }
                else if (header.HasDeleteHorizon && header.LastOffset >= rule.AlwaysKeepOffset)
                {
                    Progress = Progress with { EndsWithTombstone = true };
                }
            }

            if (length > BatchCleaner.MaxCleanedBytes(bytes.Length))
            {
                throw new RecordFormatException(
                    $"The {bytes.Length} bytes at offset {chunk.BaseOffset} grow too much when recompressed.");
            }
        }

        if (!isChanged)
        {
            return null;
        }

        if (length > 0 && !scope.Space.Admits(scope.Writer.Length + length))
        {
            _stoppedAt = chunk.BaseOffset;
            return null;
        }

        Invariant.Require(scope.MayDrop is not null, "records are dropped only under a check of the settings");
        scope.Count(new CompactionCounts { RecordsRemoved = removed });
        scope.Writer.Begin(length);
        foreach (var (batch, header) in kept)
        {
            scope.Writer.Add(batch, header);
        }

        return scope.Writer.End();
    }
}
