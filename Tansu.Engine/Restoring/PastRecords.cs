using System.Runtime.InteropServices;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Engine.Transactions;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>
/// Makes a shard's past state independent of its log: moves the records that are in entries into new segments, and
/// ends open transactions with markers in a new object.
/// </summary>
/// <param name="log">The shard's log.</param>
/// <param name="reader">Reads the shard's records.</param>
/// <param name="target">Gets the new objects.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class PastRecords(IEventLog log, RecordsReader reader, IBlobStore target, TimeProvider timeProvider)
{
    /// <summary>The size of the new segments, which is also the memory for the records.</summary>
    private const int SegmentBytes = 8 * 1024 * 1024;
    private const int ParallelReads = 16;

    /// <summary>Receives the number of bytes of each piece that has moved.</summary>
    public Action<long>? OnMoved { get; init; }

    /// <summary>The bytes of records that a state has in entries.</summary>
    public static long BytesInEntries(ShardState state) => InEntries(state).Sum(static one => (long)one.Chunk.Length);

    public async Task<ShardState> DetachAsync(
        Published<ShardState> past, TransactionEnds ends, CancellationToken cancellationToken)
    {
        var names = new SegmentNames(log.Name, RandomGuid.Next(), () => past, timeProvider);
        var state = past.State;
        using var blocks = new NativeBlocks();
        var loader = new ChunkLoader(log, target, reader, blocks, ParallelReads, SegmentBytes);
        var writer = new SegmentWriter(target, names, CompactionLimits.Default);
        var inEntries = new List<ListedChunk>(state.Partitions.Sum(static item => item.Value.Chunks.Count));
        foreach (var (key, partition) in state.Partitions)
        {
            new PartitionChunks(key, null, partition.Chunks).AddTo(inEntries, static one => one.Source.IsInlineEntry);
        }

        foreach (var portion in StoreOrder.Portions(inEntries, SegmentBytes, maxCount: int.MaxValue))
        {
            await MoveAsync(ByPartition(portion));
        }

        Invariant.Require(
            !Invariant.IsChecked || !InEntries(state).Any(), "a detached state needs no entry of its log");
        return await EndTransactionsAsync(state, ends, names.Next().Name, past.TimeMs, cancellationToken);

        async Task MoveAsync(ListedChunk[] portion)
        {
            var chunks = Array.ConvertAll(portion, static one => one.Chunk);
            using var memory = new ScratchMemory(blocks);
            var loaded = await loader.LoadAsync(chunks, memory, cancellationToken);
            foreach (var (first, end) in Runs(portion, chunks))
            {
                var key = portion[first].List.Key;
                var startOffset = Shard.partition(key, state).LogStartOffset;
                writer.Begin(new ArraySegment<ListedChunk>(portion, first, end - first).Sum(static one => one.Length));
                for (var index = first; index < end; index++)
                {
                    ChunkLoader.Check(loaded[index]);
                    writer.AddAll(loaded[index].Bytes, startOffset);
                }

                var replaced = new ChunksReplaced(
                    key, chunks[first].BaseOffset, chunks[end - 1].LastOffset, [], writer.End(), [], 0, 0);
                state = Shard.evolve(state, ShardEvent.NewChunksReplaced(replaced), new EntryContext(0, past.TimeMs));
            }

            if (writer.Length > 0)
            {
                await writer.PutAsync(cancellationToken);
            }

            OnMoved?.Invoke(portion.Sum(static one => (long)one.Length));
        }
    }

    /// <summary>The chunks that a state has in entries.</summary>
    public static IEnumerable<(TopicPartition Key, Chunk Chunk)> InEntries(ShardState state) => state.Partitions
        .SelectMany(static item => item.Value.Chunks, static (item, chunk) => (item.Key, Chunk: chunk))
        .Where(static one => one.Chunk.Source.IsInlineEntry);

    /// <summary>Orders chunks as a segment has them, so that they lie side by side in memory too.</summary>
    private static ListedChunk[] ByPartition(ListedChunk[] portion) =>
        [.. portion.GroupBy(static one => one.List).SelectMany(static some => some.OrderBy(static one => one.Index))];

    /// <summary>Finds the ranges of chunks that follow one another in a partition.</summary>
    private static IEnumerable<(int First, int End)> Runs(ListedChunk[] portion, Chunk[] chunks)
    {
        var first = 0;
        for (var end = 1; end <= portion.Length; end++)
        {
            if (end == portion.Length
                || portion[end].List != portion[first].List
                || chunks[end].BaseOffset != chunks[end - 1].LastOffset + 1)
            {
                yield return (first, end);
                first = end;
            }
        }
    }

    /// <summary>Ends the open transactions, with markers in a new object of this name.</summary>
    public async Task<ShardState> EndTransactionsAsync(
        ShardState state, TransactionEnds ends, string name, long timeMs, CancellationToken cancellationToken)
    {
        var (markers, length) = (new List<ReadOnlyMemory<byte>>(), 0);
        var ended = Restoration.endTransactions(ends, Store, timeMs, state);
        if (length > 0)
        {
            await target.PutAsync(name, Sequences.Of(CollectionsMarshal.AsSpan(markers)), cancellationToken);
        }

        return ended;

        (string, int, int) Store(long producerId, short epoch, bool isCommit)
        {
            var bytes = MarkerBatch.BytesOf(producerId, epoch, isCommit, timeMs);
            markers.Add(bytes);
            length += bytes.Length;
            return (name, length - bytes.Length, bytes.Length);
        }
    }
}
