using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Gathers new index pages for one object, and counts the references that they gain and that old pages lose. Not safe
/// for several threads.
/// </summary>
/// <param name="logName">The shard's log.</param>
/// <param name="named">The object's name, and the time in it in milliseconds since 1970.</param>
internal sealed class PageWriter(string logName, (string Name, long NamedAtMs) named)
{
    /// <summary>The range of times of an object whose name has no time: all of them.</summary>
    private static readonly (long, long) AnyTime = (0, long.MaxValue);

    private References _references = new();

    /// <summary>The object's name.</summary>
    public string Name => named.Name;

    /// <summary>The time in the object's name, in milliseconds since 1970.</summary>
    public long NamedAtMs => named.NamedAtMs;

    /// <summary>The bytes of each page.</summary>
    public List<byte[]> Contents { get; } = [];

    /// <summary>The number of bytes of all pages.</summary>
    public int Length { get; private set; }

    /// <summary>Makes a page that lists these chunks.</summary>
    public IndexPage Add(IReadOnlyList<Chunk> chunks)
    {
        _references.Add(chunks, 1);
        return Place(
            CompactionCodec.EncodePage(chunks),
            (chunks[0].BaseOffset, chunks[^1].LastOffset),
            [.. chunks.Select(static chunk => ((long)chunk.Length, chunk.MaxTimestampMs))],
            depth: 0,
            [.. chunks.Select(chunk => TimeOf(chunk.Source.ObjectName!))]);
    }

    /// <summary>Makes a branch that lists these pages.</summary>
    public IndexPage Branch(IndexPage[] pages)
    {
        _references.Add(pages, 1);
        return Place(
            CompactionCodec.EncodeBranch(pages),
            (pages[0].BaseOffset, pages[^1].LastOffset),
            Array.ConvertAll(pages, static page => (page.RecordBytes, page.MaxTimestampMs)),
            pages.Max(static page => page.Depth) + 1,
            [
                .. pages.Select(page => TimeOf(page.ObjectName)),
                .. pages.Select(static page =>
                    page.NewestObjectMs == 0 ? AnyTime : (page.OldestObjectMs, page.NewestObjectMs)),
            ]);
    }

    /// <summary>Notes the chunks of a page that is replaced.</summary>
    public void Drop(IEnumerable<Chunk> listed) => _references.Add(listed, -1);

    /// <summary>Notes the pages of a branch that is replaced.</summary>
    public void Drop(IEnumerable<IndexPage> listed) => _references.Add(listed, -1);

    /// <summary>Makes the request that gives a partition the pages which were made since the last request.</summary>
    /// <param name="key">The partition.</param>
    /// <param name="oldPages">Neighbouring pages that the state has.</param>
    /// <param name="oldChunks">The chunks after them that the new pages take.</param>
    /// <param name="pages">The pages that the state gets.</param>
    /// <param name="markersRemovedBelow">The offset below which the new pages have no transaction markers.</param>
    public ChunksToReplace Request(
        TopicPartition key, IndexPage[] oldPages, Chunk[] oldChunks, IndexPage[] pages, long markersRemovedBelow = 0)
    {
        var first = oldPages.Length > 0 ? oldPages[0].BaseOffset : oldChunks[0].BaseOffset;
        var last = oldChunks.Length > 0 ? oldChunks[^1].LastOffset : oldPages[^1].LastOffset;
        var replaced = new ChunksReplaced(key, first, last, pages, [], _references.ToArray(), 0, markersRemovedBelow);
        _references = new References();
        return new ChunksToReplace(replaced, oldPages, oldChunks);
    }

    /// <summary>
    /// Makes the request that replaces one page, and writes the branches above it anew. Null if the partition no
    /// longer has the page. Fails as <see cref="IndexReader.OpenAsync"/> does.
    /// </summary>
    /// <param name="reader">Reads branches.</param>
    /// <param name="key">The partition.</param>
    /// <param name="state">The shard's state.</param>
    /// <param name="old">The page.</param>
    /// <param name="made">The pages that take its place.</param>
    /// <param name="markersRemovedBelow">The offset below which no page up to the new ones has markers.</param>
    /// <param name="cancellationToken">Abandons the reads.</param>
    public async Task<ChunksToReplace?> RequestAsync(
        RecordsReader reader,
        TopicPartition key,
        ShardState state,
        IndexPage old,
        IndexPage[] made,
        long markersRemovedBelow,
        CancellationToken cancellationToken)
    {
        // The later pages of a branch still have their markers.
        var markersBelow = Math.Min(markersRemovedBelow, old.LastOffset + 1);
        return Shard.partition(key, state).Pages.Find(Reaches) is { } top && await ReplaceAsync(top) is { } pages
            ? Request(key, [top], [], pages, markersBelow)
            : null;

        bool Reaches(IndexPage page) => page.LastOffset >= old.LastOffset;

        async Task<IndexPage[]?> ReplaceAsync(IndexPage page)
        {
            if (page.Depth <= old.Depth)
            {
                return page.Equals(old) ? made : null;
            }

            var listed = await reader.Index.OpenAsync(page, cancellationToken);
            var index = Array.FindIndex(listed, Reaches);
            if (await ReplaceAsync(listed[index]) is not { } inner)
            {
                return null;
            }

            Drop(listed);
            IndexPage[] changed = [.. listed[..index], .. inner, .. listed[(index + 1)..]];
            return changed.Length == 0 ? [] : [Branch(changed)];
        }
    }

    private (long Oldest, long Newest) TimeOf(string objectName) =>
        DataObjectName.TryGetTime(logName, objectName, out var timeMs) ? (timeMs, timeMs) : AnyTime;

    private IndexPage Place(
        byte[] content,
        (long First, long Last) offsets,
        (long Bytes, long MaxTimestampMs)[] listed,
        int depth,
        (long Oldest, long Newest)[] times)
    {
        var page = new IndexPage(
            offsets.First,
            offsets.Last,
            Name,
            Length,
            content.Length,
            listed.Length,
            listed.Sum(static one => one.Bytes),
            listed.Max(static one => one.MaxTimestampMs),
            depth,
            times.Min(static one => one.Oldest),
            times.Max(static one => one.Newest));
        Contents.Add(content);
        Length += content.Length;
        return page;
    }
}
