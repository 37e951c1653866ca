using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Checking;

/// <summary>A checked record batch, with its base offset set.</summary>
internal readonly record struct IntactBatch(RecordBatchHeader Header, ReadOnlyMemory<byte> Bytes);

/// <summary>A shard as the open store, a standby or a backup has it. Reads bypass the cache.</summary>
internal sealed class ShardCopy(CatalogState catalog, ShardState state, IEventLog log, IBlobStore blobs)
{
    private const int ParallelReads = 4;

    public CatalogState Catalog => catalog;

    public ShardState State => state;

    public IBlobStore Blobs => blobs;

    public RecordsReader Reader { get; } = new(0, log, blobs, new RecordCache(0), 0);

    /// <summary>Reads the records that are stored in log entries, and returns whether all are intact.</summary>
    public Task<bool> HasIntactEntriesAsync(CancellationToken token) => Salvage.SucceedsAsync(
        () => Lanes.ForEachAsync(PastRecords.InEntries(state), ParallelReads, async one =>
        {
            using var lease = new RecordLease();
            await Reader.ReadChunkAsync(one.Chunk, lease, token);
        }));

    /// <summary>Reads the first consecutive intact batches within some offsets, from a single chunk.</summary>
    public async Task<IntactBatch[]> ReadRunAsync(TopicPartition key, OffsetSpan offsets, CancellationToken token)
    {
        var partition = Shard.partition(key, state);
        await foreach (var chunk in ListAsync(partition.Pages).Concat(partition.Chunks.ToAsyncEnumerable()))
        {
            if (Overlaps(chunk.BaseOffset, chunk.LastOffset))
            {
                var salvage = await Salvage.ReadAsync(Reader, chunk);
                var run = Within(salvage.Before, offsets) is [_, ..] before ? before : Within(salvage.After, offsets);
                if (run.Length > 0)
                {
                    return run;
                }
            }
        }

        return [];

        bool Overlaps(long first, long last) => last >= offsets.First && first <= offsets.Last;

        async IAsyncEnumerable<Chunk> ListAsync(IEnumerable<IndexPage> pages)
        {
            foreach (var page in pages.Where(page => Overlaps(page.BaseOffset, page.LastOffset)))
            {
                var chunks = AsyncEnumerable.Empty<Chunk>();
                await Salvage.SucceedsAsync(async () => chunks = page.Depth > 0
                    ? ListAsync(await Reader.Index.OpenAsync(page, token))
                    : (await Reader.Index.ListAsync(page, token)).ToAsyncEnumerable());
                await foreach (var chunk in chunks)
                {
                    yield return chunk;
                }
            }
        }
    }

    private static IntactBatch[] Within(byte[] bytes, OffsetSpan offsets)
    {
        var batches = new List<IntactBatch>();
        foreach (var batch in new RecordBatches(bytes))
        {
            if (batch.Header.BaseOffset >= offsets.First && batch.Header.LastOffset <= offsets.Last)
            {
                batches.Add(new(batch.Header, bytes.AsMemory(batch.Position, batch.TotalLength)));
            }
        }

        return [.. batches];
    }
}
