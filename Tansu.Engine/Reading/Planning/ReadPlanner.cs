using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>Looks for some bytes of a chunk in memory.</summary>
/// <returns>The memory in the read-ahead buffer; 0 for bytes in the record cache; null for absent ones.</returns>
internal delegate long? LocateBytes(Chunk chunk, ByteRange bytes);

/// <summary>Chooses the chunks of a response, and the requests for them. Uses no clock and no I/O.</summary>
/// <remarks>
/// The first partition and the records in memory follow the request's order (KIP-74). An object holds a little of many
/// partitions, so the other chunks follow the store's order. Otherwise each response would read every object again.
/// </remarks>
internal sealed class ReadPlanner
{
    /// <summary>A partition is starved if it has got less than one part in this many of the average.</summary>
    private const int StarvedShare = 4;

    /// <summary>Reading ahead covers at most this many responses.</summary>
    private const int MaxResponsesAhead = 32;

    /// <summary>Each fetch walks the chunks that were read ahead: this many, and twice those of its response.</summary>
    private const int MinChunksAhead = 1024;

    private static readonly Comparer<Lane> ByAge = Comparer<Lane>.Create(static (one, other) =>
        ByteRange.Compare(one.Rest, other.Rest) is not 0 and var order ? order : one.Number - other.Number);

    private readonly List<Lane> _lanes = [];
    private readonly List<ReadPiece> _pieces = [];
    private readonly ReadLimits _limits;
    private readonly ReadPrice _price;
    private readonly LocateBytes _locate;
    private RangeSet _ranges;
    private long _responseLeftBytes;
    private long _growthBytes;
    private int _chunksAheadLeft = int.MaxValue;
    private bool _isFull;

    private ReadPlanner(ReadLimits limits, ReadPrice price, LocateBytes locate)
    {
        _limits = limits;
        _price = price;
        _locate = locate;
        _ranges = new RangeSet(price, limits.MemoryBytes);
        _responseLeftBytes = limits.MaxBytes;
    }

    private long FreeBytes => Math.Min(_responseLeftBytes, _ranges.LeftBytes);

    /// <summary>Plans a response. Only its first piece may exceed the limit on memory.</summary>
    /// <param name="wanted">The partitions in the order of the fetch.</param>
    /// <param name="limits">The limits of the response.</param>
    /// <param name="price">The cost of the store's requests.</param>
    /// <param name="locate">Finds the bytes that need no request.</param>
    public static ReadPlan Plan(
        IReadOnlyList<WantedChunks> wanted, ReadLimits limits, ReadPrice price, LocateBytes locate) =>
        new ReadPlanner(limits, price, locate).Plan(wanted);

    private ReadPlan Plan(IReadOnlyList<WantedChunks> wanted)
    {
        var minSlicedBytes = _limits.IsBehind ? _price.MinSlicedChunkBytes : int.MaxValue;
        for (var number = 0; number < wanted.Count; number++)
        {
            _lanes.Add(new Lane(number, wanted[number], minSlicedBytes));
        }

        if (_lanes.Find(static lane => lane.IsOpen) is { } first)
        {
            Take(first);
        }

        // Cached records are new, and must not wait for a backlog. Nor may a busy topic displace the backlog.
        TakeFromMemory(isCached: true, keptBytes: FreeBytes / 2);
        TakeFromMemory(isCached: false, keptBytes: 0);
        Share(Take);
        var ranges = _ranges.Finish();
        var memoryBytes = _limits.MemoryBytes - _ranges.LeftBytes + _growthBytes;
        return new ReadPlan(_pieces, ranges, _limits.AheadBytes > 0 ? PlanAhead() : [], memoryBytes);
    }

    /// <summary>Takes chunks from the cache, or else from the read-ahead buffer, in the request's order.</summary>
    private void TakeFromMemory(bool isCached, long keptBytes)
    {
        foreach (var lane in _lanes)
        {
            while (!_isFull && lane.IsOpen && FreeBytes > keptBytes
                && _locate(lane.Chunk, lane.Start) is { } held && (held == 0) == isCached)
            {
                Take(lane);
            }
        }
    }

    /// <summary>
    /// Fills half of the plan in the store's order, which starves partitions whose records are newer or sparse. Those
    /// get their turn before the rest is filled.
    /// </summary>
    private void Share(Action<Lane> take)
    {
        var openCount = _lanes.Count(static lane => lane.IsOpen);
        var plannedBytes = _lanes.Sum(static lane => lane.PlannedBytes);
        Sweep(static _ => true, take, FreeBytes / 2);

        // The average omits the gaps between chunks, or most partitions of a sparse subset would count as starved.
        var averageBytes = (_lanes.Sum(static lane => lane.PlannedBytes) - plannedBytes) / Math.Max(1, openCount);
        var minBytes = averageBytes / StarvedShare;

        // Starved partitions first advance together, so that they share their requests.
        var starved = _lanes.Where(lane => lane.IsOpen && lane.PlannedBytes < minBytes).ToHashSet();
        Sweep(starved.Contains, take, Math.Min(averageBytes * starved.Count, FreeBytes / 2));
        Sweep(lane => lane.PlannedBytes + lane.Rest.Length <= minBytes, take, long.MaxValue);
        while (!_isFull && _lanes.Exists(static lane => lane.IsOpen))
        {
            Sweep(static _ => true, take, long.MaxValue);
        }
    }

    /// <summary>
    /// Visits the chunks of the chosen partitions, oldest first. Leaves half of the remaining requests and chunks to
    /// later sweeps.
    /// </summary>
    private void Sweep(Func<Lane, bool> isChosen, Action<Lane> take, long maxBytes)
    {
        var freeBytes = FreeBytes;
        var maxRequests = (_ranges.Count + _price.MaxRequests) / 2;
        var keptChunks = _chunksAheadLeft / 2;
        var oldest = new PriorityQueue<Lane, Lane>(_lanes.Where(IsDue).Select(static lane => (lane, lane)), ByAge);
        while (!_isFull
            && freeBytes - FreeBytes < maxBytes
            && _ranges.Count <= maxRequests
            && _chunksAheadLeft > keptChunks
            && oldest.TryDequeue(out var next, out _))
        {
            take(next);
            if (IsDue(next))
            {
                oldest.Enqueue(next, next);
            }
        }

        bool IsDue(Lane lane) => !_isFull && lane.IsOpen && isChosen(lane);
    }

    /// <summary>Adds a partition's next chunk to the response, or else closes the partition or the plan.</summary>
    private void Take(Lane lane)
    {
        var isForced = _limits.AtLeastOneBatch && _pieces.Count == 0;
        var maxBytes = (int)Math.Clamp(FreeBytes, 0, lane.LeftBytes);
        var fits = lane.WantedBytes <= maxBytes;

        // A lagging consumer's next fetch reads the chunk anyway, so a small part of it is not worth a request.
        var minBytes = _limits.IsBehind ? Math.Min(lane.Wanted.MaxBytes, _limits.MaxBytes) / 2 : 0;
        var isTooSmall = maxBytes <= minBytes || maxBytes < lane.Cursor?.BatchBytes;
        if (!isForced && !fits && isTooSmall)
        {
            _isFull = FreeBytes <= minBytes;
            lane.Close();
            return;
        }

        var piece = lane.NextPiece(maxBytes, mayGrow: isForced);
        var bytes = lane.Rest with { Length = piece.Length };
        var servedBytes = Math.Min(lane.WantedBytes, maxBytes);
        if (_locate(lane.Chunk, bytes) is { } held)
        {
            // A response refers to the cache, but copies from the read-ahead buffer.
            var cost = (held == 0 ? servedBytes : piece.Length) + ReadPiece.OverheadBytes;
            _isFull = !isForced && cost > _ranges.LeftBytes;
            _ranges.LeftBytes -= _isFull ? 0 : cost;
            piece.IsInMemory = true;
        }
        else if (_price.IsBuffered && _ranges.TryAdd(piece, lane.Rest, isForced: false))
        {
            lane.RequestedBytes = lane.Rest.Length;
        }
        else
        {
            _isFull = (_price.IsBuffered && !isForced) || !_ranges.TryAdd(piece, bytes, isForced);
        }

        if (_isFull)
        {
            return;
        }

        _pieces.Add(piece);
        _responseLeftBytes -= servedBytes;
        _growthBytes += piece is { MayGrow: true, Cursor.BatchBytes: 0 } ? lane.Rest.Length - piece.Length : 0;
        if (fits || (piece.Cursor is not null && piece.Length == lane.Rest.Length))
        {
            lane.Advance(servedBytes);
        }
        else
        {
            lane.ServedBytes = servedBytes;
            lane.Close();
        }
    }

    private List<PlannedRange> PlanAhead()
    {
        var responseBytes = _limits.MaxBytes - _responseLeftBytes;
        var usefulBytes = Math.Max(MaxResponsesAhead * responseBytes, 2L * _price.MaxRangeBytes);
        var aheadBytes = Math.Min(_limits.AheadBytes, usefulBytes);
        _ranges = new RangeSet(_price, aheadBytes);
        _responseLeftBytes = long.MaxValue;
        _chunksAheadLeft = MinChunksAhead + (2 * _pieces.Count);
        _isFull = false;
        foreach (var lane in _lanes)
        {
            lane.Reopen(2 * Math.Max(lane.Wanted.MaxBytes, aheadBytes / _lanes.Count));
            while (!_isFull && lane.IsOpen && (lane.RequestedBytes ?? _locate(lane.Chunk, lane.Rest)) is { } held)
            {
                PassAhead(lane, Math.Max(0, held - lane.ServedBytes));
            }
        }

        // Topping up in small steps would split ranges that fit into one request.
        if (_ranges.LeftBytes >= aheadBytes / 4)
        {
            Share(TakeAhead);
        }

        return _ranges.Finish();
    }

    private void TakeAhead(Lane lane)
    {
        var held = _locate(lane.Chunk, lane.Rest);
        _isFull = held is null && !_ranges.TryAdd(lane.NextPiece(int.MaxValue, false), lane.Rest, isForced: false);
        PassAhead(lane, held ?? 0);
    }

    private void PassAhead(Lane lane, long heldBytes)
    {
        _ranges.LeftBytes -= heldBytes;
        _chunksAheadLeft--;
        _isFull |= _chunksAheadLeft == 0 || _ranges.LeftBytes <= 0;
        lane.Advance(lane.Rest.Length);
    }

    /// <summary>The planner's position in one partition.</summary>
    private sealed class Lane
    {
        private readonly int _minSlicedBytes;
        private int _index;

        public Lane(int number, WantedChunks wanted, int minSlicedBytes)
        {
            Number = number;
            Wanted = wanted;
            LeftBytes = wanted.MaxBytes;
            _minSlicedBytes = minSlicedBytes;
            MoveTo(wanted.First);
        }

        public int Number { get; }

        public WantedChunks Wanted { get; }

        public long LeftBytes { get; private set; }

        /// <summary>The partition's bytes in the response, or after <see cref="Reopen"/> those read ahead.</summary>
        public long PlannedBytes { get; private set; }

        /// <summary>Whether the partition has a next chunk and wants it.</summary>
        public bool IsOpen { get; private set; }

        /// <summary>The bytes of the current chunk that the response takes.</summary>
        public long ServedBytes { get; set; }

        /// <summary>The length of <see cref="Rest"/> if the response requests all of it; otherwise null.</summary>
        public long? RequestedBytes { get; set; }

        public Chunk Chunk { get; private set; }

        /// <summary>The start of a slice; null if the chunk can only be read whole.</summary>
        public ChunkCursor? Cursor { get; private set; }

        /// <summary>The chunk from its cursor on.</summary>
        public ByteRange Rest { get; private set; }

        /// <summary>The least that must be in memory to use the chunk.</summary>
        public ByteRange Start => Cursor is { BatchBytes: > 0 } ? Rest with { Length = Cursor.BatchBytes } : Rest;

        /// <summary>The chunk's bytes from the wanted offset on. Without a cursor, assumes equal records.</summary>
        public long WantedBytes => Cursor is not null || Wanted.Offset <= Chunk.BaseOffset
            ? Rest.Length
            : (long)(Chunk.Length * (Chunk.LastOffset - Wanted.Offset + 1.0)
                / (Chunk.LastOffset - Chunk.BaseOffset + 1));

        public ReadPiece NextPiece(int maxBytes, bool mayGrow)
        {
            if (Cursor is null || (Cursor.Position == 0 && Chunk.Length <= maxBytes))
            {
                return new ReadPiece(Number, Chunk) { Length = Chunk.Length };
            }

            // Expect batches of one length, since a partial batch would be read again.
            var batchBytes = Math.Max(1L, Cursor.BatchBytes);
            var length = (Math.Max(1, maxBytes / batchBytes) * batchBytes) + RecordBatchHeader.Length;
            return new ReadPiece(Number, Chunk)
            {
                Cursor = Cursor,
                Length = Rest.Length <= Math.Max(maxBytes, length) ? Rest.Length : (int)length,
                MayGrow = mayGrow,
            };
        }

        public void Advance(long bytes)
        {
            LeftBytes -= bytes;
            PlannedBytes += bytes;
            ServedBytes = 0;
            RequestedBytes = null;
            MoveTo(_index + 1);
            IsOpen &= LeftBytes > 0;
        }

        public void Close() => IsOpen = false;

        public void Reopen(long bytes)
        {
            LeftBytes = bytes;
            PlannedBytes = 0;
            MoveTo(_index);
        }

        private void MoveTo(int index)
        {
            _index = index;
            IsOpen = index < Wanted.Chunks.Count && Wanted.Chunks[index].BaseOffset < Wanted.EndOffset;
            if (IsOpen)
            {
                Chunk = Wanted.Chunks[index];
                var cursor = index == Wanted.First ? Wanted.Cursor : ChunkCursor.Start;
                Cursor = Chunk.Length >= _minSlicedBytes ? cursor : null;
                var skipped = Cursor?.Position ?? 0;
                var source = CacheKey.Of(Wanted.Shard, Chunk, CacheKey.Whole);
                Rest = new ByteRange(source, Chunk.Position + skipped, Chunk.Length - skipped);
            }
        }
    }
}
