using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Reading;

/// <summary>Reads and checks the parts of a shard's state that lie in the store: pages, ledger and archive.</summary>
/// <param name="shard">The shard's number.</param>
/// <param name="blobs">The store's objects.</param>
/// <param name="cache">Keeps the pages that were read.</param>
public sealed class IndexReader(int shard, IBlobStore blobs, RecordCache cache)
{
    private long _damagedReads;

    /// <summary>The number of reads that found a page or a part damaged.</summary>
    internal long DamagedReads => Interlocked.Read(ref _damagedReads);

    /// <summary>The chunks that an index page lists, in order. The page must not be a branch.</summary>
    /// <exception cref="BlobMissingException">The page is from an old state and has been deleted.</exception>
    /// <exception cref="StoreRefusedException">The page is damaged.</exception>
    public async ValueTask<ChunkList> ListAsync(IndexPage page, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(page.Depth, 0);
        var chunks = await ReadAsync(page, CompactionCodec.DecodePage, ChunkCheck.Compare, cancellationToken);
        return ChunkList.CreateRange(chunks);
    }

    /// <summary>The pages that a branch lists, in order.</summary>
    /// <exception cref="BlobMissingException">The branch is from an old state and has been deleted.</exception>
    /// <exception cref="StoreRefusedException">The branch is damaged.</exception>
    public ValueTask<IndexPage[]> OpenAsync(IndexPage branch, CancellationToken cancellationToken) =>
        ReadAsync(branch, CompactionCodec.DecodeBranch, ChunkCheck.Compare, cancellationToken);

    /// <summary>
    /// Finds the first page of chunks that ends at an offset or later, in a page that does so. Fails as
    /// <see cref="OpenAsync"/> does.
    /// </summary>
    public async ValueTask<IndexPage> DescendAsync(IndexPage page, long offset, CancellationToken cancellationToken)
    {
        while (page.Depth > 0)
        {
            page = (await OpenAsync(page, cancellationToken)).First(listed => listed.LastOffset >= offset);
        }

        return page;
    }

    /// <summary>
    /// Enumerates the wanted pages of chunks in order, also those in branches. Fails as <see cref="OpenAsync"/> does.
    /// </summary>
    /// <param name="pages">Pages of a partition, in order.</param>
    /// <param name="isWanted">Judges each page that is met. A branch that is not wanted is not read.</param>
    /// <param name="cancellationToken">Abandons the reads.</param>
    public async IAsyncEnumerable<IndexPage> WalkAsync(
        IEnumerable<IndexPage> pages,
        Func<IndexPage, bool> isWanted,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var page in pages.Where(isWanted))
        {
            if (page.Depth == 0)
            {
                yield return page;
                continue;
            }

            await foreach (var listed in WalkAsync(await OpenAsync(page, cancellationToken), isWanted, cancellationToken))
            {
                yield return listed;
            }
        }
    }

    /// <summary>
    /// Adds the archived aborted transactions with records from an offset up to an end (exclusive) to a partition.
    /// Fails as <see cref="OpenAsync"/> does.
    /// </summary>
    public async ValueTask<Partition> WithAbortedAsync(
        Partition partition, long fromOffset, long endOffset, CancellationToken cancellationToken)
    {
        List<AbortedTransaction>? found = null;
        foreach (var page in partition.AbortedPages)
        {
            if (page.LastOffset < fromOffset || page.FirstOffset >= endOffset)
            {
                continue;
            }

            foreach (var aborted in await ReadAbortedAsync(page, cancellationToken))
            {
                if (aborted.LastOffset >= fromOffset && aborted.FirstOffset < endOffset)
                {
                    (found ??= []).Add(aborted);
                }
            }
        }

        return found is null
            ? partition
            : PartitionModule.withAborted(found.OrderBy(static aborted => aborted.LastOffset), partition);
    }

    /// <summary>Does the same for the batches that were read from an offset on.</summary>
    public ValueTask<Partition> WithAbortedAsync(
        Partition partition, long fromOffset, RecordBytes read, CancellationToken cancellationToken)
    {
        if (partition.AbortedPages.Length == 0 || read.Length == 0)
        {
            return new(partition);
        }

        var endOffset = fromOffset;
        foreach (var batch in new RecordBatches(read[read.Count - 1]))
        {
            endOffset = batch.Header.LastOffset + 1;
        }

        return WithAbortedAsync(partition, fromOffset, endOffset, cancellationToken);
    }

    /// <summary>The aborted transactions of a page. Fails as <see cref="OpenAsync"/> does.</summary>
    internal async Task<AbortedTransaction[]> ReadAbortedAsync(AbortedPage page, CancellationToken cancellationToken)
    {
        var (name, position) = (page.Extent.ObjectName, page.Extent.Position);
        var key = new CacheKey(shard, 0, name, position);
        using var lease = new RecordLease();
        return cache.TryGet(key, lease, out var cached)
            ? ArchiveCodec.DecodePage(page, cached)
            : await ReadArchiveAsync(name, position, page.Extent.Length, DecodeAndKeep, cancellationToken);

        AbortedTransaction[] DecodeAndKeep(byte[] bytes)
        {
            var aborted = ArchiveCodec.DecodePage(page, bytes);
            cache.Add(key, bytes);
            return aborted;
        }
    }

    /// <summary>Reads a whole run, and verifies its checksums. Fails as <see cref="OpenAsync"/> does.</summary>
    internal Task VerifyAsync(ArchiveRun run, CancellationToken cancellationToken) => ReadArchiveAsync(
        run.Index.ObjectName, 0, RunCodec.LengthOf(run), bytes => RunCodec.Verify(run, bytes), cancellationToken);

    /// <summary>Reads and decodes a range of an archive object. Fails as <see cref="OpenAsync"/> does.</summary>
    internal async Task<T> ReadArchiveAsync<T>(
        string name, int position, int length, Func<byte[], T> decode, CancellationToken cancellationToken)
    {
        var bytes = new byte[length];
        await blobs.ReadAsync(name, position, bytes, cancellationToken);
        try
        {
            return decode(bytes);
        }
        catch (KafkaFormatException malformed)
        {
            throw Damaged($"the archive object {name} is corrupt: {malformed.Message.TrimEnd('.')}");
        }
    }

    /// <summary>The list that has the next chunk from an offset on: that of an index page, or of the state.</summary>
    internal async ValueTask<ChunkList> ChunksAtAsync(
        Partition partition, long offset, CancellationToken cancellationToken) =>
        PartitionModule.pagesBefore(offset, partition) is var page && page < partition.Pages.Count
            ? await ListAsync(await DescendAsync(partition.Pages[page], offset, cancellationToken), cancellationToken)
            : partition.Chunks;

    /// <summary>The rows in a part of the ledger, ordered by key.</summary>
    /// <exception cref="BlobMissingException">The part is from an old state and has been deleted.</exception>
    /// <exception cref="StoreRefusedException">The part is damaged.</exception>
    internal async Task<LedgerRow[]> ReadRowsAsync(LedgerPart part, CancellationToken cancellationToken)
    {
        var bytes = new byte[part.Length];
        await blobs.ReadAsync(part.ObjectName, 0, bytes, cancellationToken);
        try
        {
            return LedgerCodec.Decode(part, bytes);
        }
        catch (KafkaFormatException malformed)
        {
            throw Damaged(
                $"the part of the ledger in object {part.ObjectName} is corrupt: {malformed.Message.TrimEnd('.')}");
        }
    }

    private async ValueTask<T[]> ReadAsync<T>(
        IndexPage page,
        Func<ReadOnlyMemory<byte>, T[]> decode,
        Func<IndexPage, T[], string?> compare,
        CancellationToken cancellationToken)
    {
        var key = new CacheKey(shard, 0, page.ObjectName, page.Position);
        using var lease = new RecordLease();
        if (cache.TryGet(key, lease, out var bytes))
        {
            return decode(bytes);
        }

        var read = new byte[page.Length];
        await blobs.ReadAsync(page.ObjectName, page.Position, read, cancellationToken);
        string? finding;
        try
        {
            var listed = decode(read);
            finding = compare(page, listed);
            if (finding is null)
            {
                cache.Add(key, read);
                return listed;
            }
        }
        catch (KafkaFormatException malformed)
        {
            finding = malformed.Message.TrimEnd('.');
        }

        throw Damaged(
            $"the index page of the offsets {page.BaseOffset} to {page.LastOffset} in object {page.ObjectName} is "
            + $"corrupt: {finding}");
    }

    private StoreRefusedException Damaged(string message)
    {
        Interlocked.Increment(ref _damagedReads);
        return new StoreRefusedException(message) { IsDamage = true };
    }
}
