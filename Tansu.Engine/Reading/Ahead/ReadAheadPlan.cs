using System.Runtime.InteropServices;
using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>
/// Finds the chunks that a consumer which is behind reads next, over all its partitions. Neighbours in an entry or
/// object share a request, and the requests start in the order in which the consumer needs them.
/// </summary>
public sealed class ReadAheadPlan
{
    /// <summary>The most chunks of one partition. Tiny ones take a request each.</summary>
    private const int MaxChunksOfPartition = 256;

    /// <summary>The most index pages that are read at a time.</summary>
    private const int MaxParallelPages = 64;

    /// <summary>The largest gap within a request. Reading it takes less time than another request.</summary>
    private const int MaxGapBytes = 64 * 1024;

    private readonly ReadAheadBuffer _buffer;
    private readonly long _timestamp;

    /// <summary>The chunks that are not in memory, by their entry or object.</summary>
    private readonly Dictionary<CacheKey, List<Wanted>> _sources = [];

    /// <summary>The bytes that the consumer may have in the buffer for each partition.</summary>
    private readonly long _shareBytes;
    private long _responseBytesLeft;
    private long _bufferBytesLeft;
    private int _chunksLeft;
    private int _partitions;

    private ReadAheadPlan(ReadAheadBuffer buffer, int partitions, long responseBytes)
    {
        _buffer = buffer;
        _timestamp = buffer.GetTimestamp();
        _responseBytesLeft = responseBytes;
        _bufferBytesLeft = buffer.CapacityBytes / 2;
        _chunksLeft = buffer.MaxChunks / 2;
        _shareBytes = _bufferBytesLeft / partitions;
    }

    /// <summary>The order of a chunk's request.</summary>
    private enum Need
    {
        /// <summary>The response has a part of the chunk.</summary>
        Now,

        /// <summary>The chunk is worth a request.</summary>
        Soon,

        /// <summary>The chunk comes with the request of a neighbour, or not at all.</summary>
        Later,
    }

    private bool HasRoom => _bufferBytesLeft > 0 && _chunksLeft > 0;

    /// <summary>Starts the reads for a fetch and for the following ones, and does not wait for records.</summary>
    /// <param name="positions">The partitions with records, in the order of the fetch.</param>
    /// <param name="responseBytes">The most bytes of records in the response.</param>
    /// <param name="cancellationToken">Abandons the reads of index pages.</param>
    public static async ValueTask StartAsync(
        IReadOnlyList<ReadPosition> positions, long responseBytes, CancellationToken cancellationToken)
    {
        if (positions.Count == 0)
        {
            return;
        }

        var plan = new ReadAheadPlan(positions[0].Reader.Ahead, positions.Count, responseBytes);
        foreach (var some in positions.Chunk(MaxParallelPages).TakeWhile(_ => plan.HasRoom))
        {
            var lists = await Task.WhenAll(some.Select(position => plan.ListAsync(position, cancellationToken)));
            for (var index = 0; index < some.Length && plan.HasRoom; index++)
            {
                plan.Add(some[index], lists[index]);
            }
        }

        plan.Start();
    }

    /// <summary>Splits chunks of one source into the runs that share a request.</summary>
    private static IEnumerable<Wanted[]> Runs(IEnumerable<Wanted> chunks)
    {
        var run = new List<Wanted>();
        var (end, wantedBytes) = (0L, 0L);
        foreach (var next in chunks.OrderBy(static one => one.Chunk.Position))
        {
            // The markers of one transaction share their bytes, which can have only one partition's offsets.
            if (next.Chunk.Position < end)
            {
                continue;
            }

            // The largest request has room for the largest chunks, also if a batch makes them a little longer.
            var gap = next.Chunk.Position - end;
            end = (long)next.Chunk.Position + next.Chunk.Length;
            var length = run.Count == 0 ? 0 : end - run[0].Chunk.Position;
            if (run.Count > 0
                && (gap > MaxGapBytes || length > 2 * (wantedBytes + next.Chunk.Length) || length > next.Reader.ReadAheadBytes * 17L / 16))
            {
                yield return [.. run];
                run.Clear();
                wantedBytes = 0;
            }

            run.Add(next);
            wantedBytes += next.Chunk.Length;
        }

        if (run.Count > 0)
        {
            yield return [.. run];
        }
    }

    /// <summary>The bytes of a chunk from an offset on, if its records are of like size.</summary>
    private static long BytesFrom(long offset, Chunk chunk) => offset <= chunk.BaseOffset
        ? chunk.Length
        : (long)((double)chunk.Length * (chunk.LastOffset + 1 - offset) / (chunk.LastOffset + 1 - chunk.BaseOffset));

    /// <summary>The distance up to which a partition's chunks are worth a request, in bytes.</summary>
    private long DepthOf(ReadPosition position) =>
        Math.Clamp(_shareBytes, position.MaxBytes, (long)position.MaxBytes + position.Reader.ReadAheadBytes);

    /// <summary>Lists a partition's next chunks; none if they are new enough to be in the record cache.</summary>
    private async Task<List<Chunk>> ListAsync(ReadPosition position, CancellationToken cancellationToken)
    {
        var found = new List<Chunk>();
        var (offset, left) = (position.Offset, DepthOf(position) * (_shareBytes > position.MaxBytes ? 2 : 1));
        bool WantsMore() => offset < position.EndOffset && left > 0 && found.Count < MaxChunksOfPartition;
        try
        {
            while (WantsMore())
            {
                var chunks = await position.Reader.Index.ChunksAtAsync(position.Partition, offset, cancellationToken);
                var index = chunks.IndexOf(offset);
                if (index == chunks.Count || position.Reader.IsCached(chunks[index]))
                {
                    break;
                }

                for (; index < chunks.Count && WantsMore(); index++)
                {
                    found.Add(chunks[index]);
                    left -= BytesFrom(offset, chunks[index]);
                    offset = chunks[index].LastOffset + 1;
                }
            }
        }
        catch (StoreException)
        {
            // The fetch that needs the index page reports the failure.
        }

        return found;
    }

    private void Add(ReadPosition position, List<Chunk> chunks)
    {
        var (reader, depth, distance) = (position.Reader, DepthOf(position), 0L);
        var neededBytes = Math.Min(position.MaxBytes, _responseBytesLeft);
        foreach (var chunk in chunks)
        {
            // The fetch itself reads the rest of a chunk that the consumer has begun.
            if (!_buffer.Want(reader.Key(chunk, chunk.Position), _timestamp)
                && !reader.IsCached(chunk)
                && reader.CursorAt(chunk, position.Offset) is not { Position: > 0 })
            {
                // A consumer reads its partitions in turns.
                var turn = ((distance / position.MaxBytes) << 32) + _partitions;
                var need = distance < neededBytes ? Need.Now : distance < depth ? Need.Soon : Need.Later;
                ref var known = ref CollectionsMarshal.GetValueRefOrAddDefault(_sources, reader.Key(chunk, CacheKey.Whole), out _);
                (known ??= []).Add(new Wanted(reader, chunk, need, turn));
            }

            distance += BytesFrom(position.Offset, chunk);
        }

        _responseBytesLeft -= Math.Min(distance, neededBytes);
        _bufferBytesLeft -= Math.Min(distance, depth);
        _chunksLeft -= chunks.Count;
        _partitions++;
    }

    private void Start()
    {
        var runs = _sources.Values
            .Where(static chunks => chunks.Exists(static one => one.Need != Need.Later))
            .SelectMany(Runs)
            .Select(static run => (Run: run, First: run.Min(static one => (one.Need, one.Turn))))
            .Where(static one => one.First.Need != Need.Later)
            .OrderBy(static one => one.First);
        foreach (var (run, first) in runs)
        {
            if (TryAdd(run, isNeeded: false))
            {
                continue;
            }

            if (first.Need != Need.Now)
            {
                break;
            }

            foreach (var needed in Runs(run.Where(static one => one.Need == Need.Now)))
            {
                TryAdd(needed, isNeeded: true);
            }
        }

        _buffer.StartLoads();
    }

    private bool TryAdd(Wanted[] run, bool isNeeded) =>
        _buffer.TryAdd(run[0].Reader, Array.ConvertAll(run, static one => one.Chunk), isNeeded, _timestamp);

    /// <summary>A chunk that is not in memory. A lower turn means that the consumer reaches it sooner.</summary>
    private readonly record struct Wanted(RecordsReader Reader, Chunk Chunk, Need Need, long Turn);
}

/// <summary>The place of a consumer in one partition.</summary>
/// <param name="Reader">The reader of the partition's shard.</param>
/// <param name="Partition">The partition's state.</param>
/// <param name="Offset">The next offset to read.</param>
/// <param name="EndOffset">The end for this consumer.</param>
/// <param name="MaxBytes">The most bytes that a fetch takes from the partition; at least 1.</param>
public readonly record struct ReadPosition(RecordsReader Reader, Partition Partition, long Offset, long EndOffset, int MaxBytes);
