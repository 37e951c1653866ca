using System.Runtime.InteropServices;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>A partition's chunks from the state, or from an index page.</summary>
internal sealed class PartitionChunks(TopicPartition key, IndexPage? page, ChunkList chunks)
{
    public TopicPartition Key => key;

    /// <summary>The page that lists the chunks; null for the state.</summary>
    public IndexPage? Page => page;

    public ChunkList Chunks => chunks;

    /// <summary>Adds references to the wanted chunks to a list.</summary>
    public void AddTo(List<ListedChunk> listed, Func<Chunk, bool> isWanted)
    {
        var index = 0;
        foreach (var chunk in chunks)
        {
            if (isWanted(chunk))
            {
                listed.Add(new ListedChunk(this, index, chunk.Length));
            }

            index++;
        }
    }
}

/// <summary>Refers to a chunk with a third of its memory, since a state may have millions.</summary>
internal readonly record struct ListedChunk(PartitionChunks List, int Index, int Length)
{
    public Chunk Chunk => List.Chunks[Index];
}

/// <summary>Orders chunks as they lie in the store, so that neighbours can be read with one request.</summary>
internal static class StoreOrder
{
    /// <summary>Sorts items by their chunks' entries or objects, and then by their positions.</summary>
    public static void Sort<T>(Span<T> items, Func<T, Chunk> chunkOf)
    {
        // Number the few sources, so that the many chunks are sorted by plain numbers.
        var numbers = new Dictionary<CacheKey, int>();
        var keys = new long[items.Length];
        for (var index = 0; index < keys.Length; index++)
        {
            var chunk = chunkOf(items[index]);
            var source = CacheKey.Of(shard: 0, chunk, CacheKey.Whole);
            ref var number = ref CollectionsMarshal.GetValueRefOrAddDefault(numbers, source, out var isKnown);
            number = isKnown ? number : numbers.Count - 1;
            keys[index] = ((long)number << 32) | (uint)chunk.Position;
        }

        CacheKey[] sources = [.. numbers.Keys];
        Array.Sort(sources, static (one, other) => ByteRange.Compare(new(one, 0, 0), new(other, 0, 0)));
        var ranks = new long[sources.Length];
        for (var rank = 0; rank < sources.Length; rank++)
        {
            ranks[numbers[sources[rank]]] = rank;
        }

        foreach (ref var key in keys.AsSpan())
        {
            key = (ranks[key >> 32] << 32) | (uint)key;
        }

        keys.AsSpan().Sort(items);
    }

    /// <summary>Sorts chunks, and splits them into portions within the limits, or of one larger chunk.</summary>
    public static IEnumerable<ListedChunk[]> Portions(List<ListedChunk> chunks, int maxBytes, int maxCount)
    {
        Sort(CollectionsMarshal.AsSpan(chunks), static one => one.Chunk);
        for (var first = 0; first < chunks.Count;)
        {
            var (end, bytes) = (first + 1, (long)chunks[first].Length);
            while (end < chunks.Count && end - first < maxCount && bytes + chunks[end].Length <= maxBytes)
            {
                bytes += chunks[end++].Length;
            }

            yield return CollectionsMarshal.AsSpan(chunks)[first..end].ToArray();
            first = end;
        }
    }
}
