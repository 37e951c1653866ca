using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Commits the changes of one cleaning job. Other duties run meanwhile, so each change applies wherever its chunk is
/// now. A tombstone or marker may go only after the records before it, so a partition's changes end at the first that
/// fails. One commit runs at a time.
/// </summary>
/// <param name="scope">The pass.</param>
/// <param name="planned">The settings by which the job was planned.</param>
/// <param name="job">The job.</param>
internal sealed class CleaningCommits(CompactionScope scope, Cleanups planned, CleaningJob job)
{
    private readonly bool[] _areStopped = new bool[job.Parts.Length];

    /// <summary>For each partition, its result once all its changes are committed.</summary>
    public CleaningProgress?[] Results { get; } = new CleaningProgress?[job.Parts.Length];

    /// <summary>Whether a change of a partition has failed, so that later ones are useless.</summary>
    public bool HasStopped(int index) => Volatile.Read(ref _areStopped[index]);

    /// <summary>Commits the changes in pages one page at a time, and all others together.</summary>
    public async Task CommitAsync(CleanedPortion portion)
    {
        var requests = new List<(CleanedPart Cleaned, ChunksToReplace Request, bool IsWhole)>();
        foreach (var cleaned in portion.Parts.Where(cleaned => !HasStopped(cleaned.Index)))
        {
            var part = job.Parts[cleaned.Index];
            var logStartOffset = scope.PartitionOf(part.Partition).LogStartOffset;
            var changes = new Queue<ChunkChange>(cleaned.Changes.Where(one => one.Old.LastOffset >= logStartOffset));
            if (!await CommitPagesAsync(cleaned, changes, portion.NamedAtMs))
            {
                End(cleaned, isCommitted: false);
            }
            else if (RequestFor(cleaned, changes) is { } request)
            {
                requests.Add((cleaned, request, changes.Count == 0));
            }
            else
            {
                End(cleaned, isCommitted: changes.Count == 0);
            }
        }

        var all = requests.ConvertAll(static one => one.Request);
        var areMade = await scope.ReplaceAsync(all, portion.NamedAtMs, planned);
        foreach (var ((cleaned, _, isWhole), isMade) in requests.Zip(areMade))
        {
            End(cleaned, isMade && isWhole);
        }
    }

    /// <summary>
    /// Applies the first changes to a list of chunks, and removes them from the queue. Stops at a change whose chunk is
    /// not in the list. Returns the range of the list from the first change to the last, and its new content.
    /// </summary>
    private static (int First, int End, List<Chunk> Made) Apply(Chunk[] chunks, Queue<ChunkChange> changes)
    {
        var first = changes.TryPeek(out var next) ? Array.IndexOf(chunks, next.Old) : -1;
        var (end, made) = (first, new List<Chunk>());
        while (end >= 0 && changes.TryPeek(out next) && Array.IndexOf(chunks, next.Old, end) is >= 0 and var found)
        {
            made.AddRange(chunks.AsSpan(end..found));
            made.AddRange(changes.Dequeue().New);
            end = found + 1;
        }

        return (first, end, made);
    }

    private void End(CleanedPart cleaned, bool isCommitted)
    {
        if (!isCommitted)
        {
            Volatile.Write(ref _areStopped[cleaned.Index], true);
            return;
        }

        Results[cleaned.Index] = cleaned.Progress;
        var hasRead = cleaned.Changes.Length > 0 || !job.Parts[cleaned.Index].OnlySeeksTombstones;
        scope.Count(new CompactionCounts
        {
            RecordsRemoved = cleaned.RecordsRemoved,
            PartitionsCleaned = cleaned.Progress is not null && hasRead ? 1 : 0,
        });
    }

    /// <summary>Commits the changes of chunks that pages list; false if the shard rejects one.</summary>
    private async Task<bool> CommitPagesAsync(CleanedPart cleaned, Queue<ChunkChange> changes, long namedAtMs)
    {
        var (key, index) = (job.Parts[cleaned.Index].Partition, scope.Reader.Index);
        while (changes.TryPeek(out var next)
            && scope.PartitionOf(key).Pages.Find(page => page.LastOffset >= next.Old.BaseOffset) is { } top)
        {
            var page = await index.DescendAsync(top, next.Old.BaseOffset, scope.Token);
            Chunk[] old = [.. await index.ListAsync(page, scope.Token)];
            var (first, end, made) = Apply(old, changes);
            if (first < 0)
            {
                return true;
            }

            var writer = new PageWriter(scope.Reader.LogName, scope.Names.Next());
            writer.Drop(old);
            Chunk[] listed = [.. old[..first], .. made, .. old[end..]];
            IndexPage[] pages = listed.Length > 0 ? [writer.Add(listed)] : [];
            var markersBelow = MarkersRemovedBelow(cleaned, old[end - 1].LastOffset);
            if (await writer.RequestAsync(scope.Reader, key, scope.State, page, pages, markersBelow, scope.Token)
                is not { } request)
            {
                return false;
            }

            await scope.PutPagesAsync(writer);
            if (!(await scope.ReplaceAsync([request], Math.Min(namedAtMs, writer.NamedAtMs), planned))[0])
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>
    /// Makes the request for the changes of the state's own chunks; null if there is nothing to commit.
    /// </summary>
    private ChunksToReplace? RequestFor(CleanedPart cleaned, Queue<ChunkChange> changes)
    {
        var part = job.Parts[cleaned.Index];
        var partition = scope.PartitionOf(part.Partition);
        Chunk[] chunks = [.. partition.Chunks.TakeWhile(static chunk => !chunk.Source.IsInlineEntry)];
        var (first, end, made) = Apply(chunks, changes);

        // If merging has moved a later chunk, the records before it still count as compacted.
        var reached = changes.TryPeek(out var next) ? next.Old.BaseOffset : cleaned.Progress?.IndexedToOffset ?? 0;
        var cleanedTo = Math.Min(reached, part.Rule.ActiveOffset);
        cleanedTo = cleanedTo > Math.Max(partition.CleanedToOffset, partition.LogStartOffset) ? cleanedTo : 0;
        if (first < 0 && cleanedTo == 0)
        {
            return null;
        }

        // Even if no record goes, the end of the compacted part moves. Replace an empty range for that.
        var old = first < 0 ? [] : chunks[first..end];
        var (from, last) = first < 0 ? (cleanedTo, cleanedTo - 1) : (old[0].BaseOffset, old[^1].LastOffset);
        var markersBelow = MarkersRemovedBelow(cleaned, last);
        return new(new ChunksReplaced(part.Partition, from, last, [], [.. made], [], cleanedTo, markersBelow), [], old);
    }

    /// <summary>
    /// The offset below which all markers are removed, once the changes up to an offset are made. A marker that is the
    /// partition's last batch stays. Erasure recognizes dropped records by a value above 0. No marker at offset 0 has
    /// aborted any, so 1 is safe.
    /// </summary>
    private long MarkersRemovedBelow(CleanedPart cleaned, long lastOffset)
    {
        var rule = job.Parts[cleaned.Index].Rule;
        var limit = Math.Min(Math.Min(cleaned.EndOffset, rule.AlwaysKeepOffset), Math.Max(1, rule.ActiveOffset));
        return Math.Min(limit, lastOffset + 1);
    }
}
