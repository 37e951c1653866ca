using System.Runtime.InteropServices;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>
/// Reads the small chunks of one wide fetch together with their neighbours, past the cache. To read and cache
/// each chunk by itself costs several times as much. Add all chunks, then load them, then find them.
/// </summary>
public sealed class SmallChunks
{
    /// <summary>The largest chunk that counts as small.</summary>
    private const int MaxChunkBytes = 4096;

    /// <summary>Fewer chunks go through the cache, where other consumers find them.</summary>
    private const int LeastChunks = 4096;

    /// <summary>The most ranges. Chunks of further ones are read by themselves.</summary>
    private const int MaxRanges = 4096;

    /// <summary>Entries and objects are divided into ranges of this length, since a fetch may want only some.</summary>
    private const int RangeBytes = 64 * 1024;

    private const int MaxParallelReads = 16;

    private readonly Dictionary<CacheKey, SourceRange> _ranges = [];
    private int _count;

    /// <summary>Whether there are enough chunks for <see cref="LoadAsync"/> to read them.</summary>
    public bool AreMany => _count >= LeastChunks;

    /// <summary>Notes a chunk that the fetch is going to read.</summary>
    public void Add(RecordsReader reader, Chunk chunk)
    {
        if (chunk.Length > MaxChunkBytes || _ranges.Count == MaxRanges)
        {
            return;
        }

        ref var range = ref CollectionsMarshal.GetValueRefOrAddDefault(_ranges, KeyOf(reader, chunk), out _);
        range ??= new SourceRange(reader, chunk);
        range.Include(chunk);
        _count++;
    }

    /// <summary>Reads the ranges that consist mostly of noted chunks, unless the cache has them.</summary>
    public async ValueTask LoadAsync(CancellationToken cancellationToken)
    {
        if (!AreMany)
        {
            return;
        }

        try
        {
            foreach (var ranges in _ranges.Values.Chunk(MaxParallelReads))
            {
                cancellationToken.ThrowIfCancellationRequested();
                await Task.WhenAll(ranges.Select(static range => range.LoadAsync()));
            }
        }
        catch (StoreException)
        {
            // The fetch reads the remaining chunks by themselves, and reports failures for their partitions.
        }
    }

    /// <summary>A chunk's bytes with its offsets set; empty if they were not loaded, or are damaged.</summary>
    internal ReadOnlyMemory<byte> Find(RecordsReader reader, Chunk chunk) =>
        _ranges.TryGetValue(KeyOf(reader, chunk), out var range) ? range.Find(chunk) : default;

    private static CacheKey KeyOf(RecordsReader reader, Chunk chunk) => reader.Key(chunk, chunk.Position / RangeBytes * RangeBytes);

    /// <summary>The bytes of a range from the first noted chunk to the last.</summary>
    private sealed class SourceRange(RecordsReader reader, Chunk first)
    {
        private int _start = int.MaxValue;
        private int _end;
        private long _wantedBytes;
        private byte[]? _bytes;

        public void Include(Chunk chunk)
        {
            _start = Math.Min(_start, chunk.Position);
            _end = Math.Max(_end, chunk.Position + chunk.Length);
            _wantedBytes += chunk.Length;
        }

        public async Task LoadAsync()
        {
            // The fetch holds memory only for the chunks, so gaps may add no more than a quarter.
            if (_end - _start <= _wantedBytes + (_wantedBytes / 4) && !reader.HasWholeSourceOf(first))
            {
                var bytes = GC.AllocateUninitializedArray<byte>(_end - _start);
                await reader.ReadSourceAsync(first, _start, bytes);
                _bytes = bytes;
            }
        }

        public ReadOnlyMemory<byte> Find(Chunk chunk)
        {
            if (_bytes is null || chunk.Position < _start || chunk.Position + chunk.Length > _end)
            {
                return default;
            }

            var bytes = _bytes.AsMemory(chunk.Position - _start, chunk.Length);

            // The markers of one transaction share their bytes, so each partition needs a copy for its offsets.
            bytes = chunk.Source.IsSegment || IsOneBatchOfRecords(bytes.Span) ? bytes : bytes.ToArray();

            // The fetch reads a damaged chunk again by itself, and reports it then.
            return ChunkCheck.Prepare(chunk, bytes.Span, reader.LeaderEpoch) is null ? bytes : default;
        }

        private static bool IsOneBatchOfRecords(ReadOnlySpan<byte> bytes) =>
            RecordBatchHeader.TryRead(bytes, out var header) && !header.IsControl && header.TotalLength == bytes.Length;
    }
}
