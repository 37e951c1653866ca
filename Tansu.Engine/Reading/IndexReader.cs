using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Reading;

/// <content>Reads branches of index pages, and parts of the ledger.</content>
public sealed partial class RecordsReader
{
    /// <summary>The name of the shard's log.</summary>
    internal string LogName => log.Name;

    /// <summary>The pages that a branch lists, in order.</summary>
    /// <exception cref="BlobMissingException">The branch is from an old state and has been deleted.</exception>
    /// <exception cref="StoreRefusedException">The branch is damaged.</exception>
    public async ValueTask<IndexPage[]> OpenAsync(IndexPage branch, CancellationToken cancellationToken)
    {
        var key = new CacheKey(shard, 0, branch.ObjectName, branch.Position);
        using var lease = new RecordLease();
        if (cache.TryGet(key, lease, out var bytes))
        {
            return CompactionCodec.DecodeBranch(bytes);
        }

        var read = new byte[branch.Length];
        await blobs.ReadAsync(branch.ObjectName, branch.Position, read, cancellationToken);
        var pages = Decode(branch, () => CompactionCodec.DecodeBranch(read), ChunkCheck.Compare);
        cache.Add(key, read);
        return pages;
    }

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
                $"the part of the ledger in object {part.ObjectName} is damaged: {malformed.Message.TrimEnd('.')}");
        }
    }

    private T[] Decode<T>(IndexPage page, Func<T[]> decode, Func<IndexPage, T[], string?> compare)
    {
        string? finding;
        try
        {
            var listed = decode();
            finding = compare(page, listed);
            if (finding is null)
            {
                return listed;
            }
        }
        catch (KafkaFormatException malformed)
        {
            finding = malformed.Message.TrimEnd('.');
        }

        throw Damaged($"the index page of the offsets {page.BaseOffset} to {page.LastOffset} in object "
            + $"{page.ObjectName} is damaged: {finding}");
    }
}
