using System.Runtime.ExceptionServices;
using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>
/// Reads the records of one response: takes cached chunks, plans the rest, and loads and verifies it. A partition may
/// get fewer records than its limit allows, or none if others have filled the response.
/// </summary>
/// <param name="reads">The partitions in the order of the response. Their shards share a store and a cache.</param>
/// <param name="limits">The limits of the response.</param>
/// <param name="lease">Protects the records until it is disposed.</param>
public sealed class ReadExecutor(IReadOnlyList<PartitionRead> reads, ReadLimits limits, RecordLease lease)
{
    /// <summary>A response decodes one index page per this much memory. A page takes up to 12 KiB.</summary>
    private const int MemoryBytesPerPage = 16 * 1024;

    /// <summary>A response that needs more requests queues with the lagging consumers.</summary>
    private const int MaxLiveRequests = 32;

    /// <summary>A smaller slice is not worth a round trip, so its request includes the following ones.</summary>
    private const int MinRemoteSliceBytes = 512 * 1024;

    private readonly List<PartitionRead> _planned = [];
    private readonly List<WantedChunks> _wanted = [];
    private ReadPriority _priority;
    private long _recoveredBytes;

    /// <summary>
    /// Protects records that the cache retains for merging, until the response has copied them. Their memory could not
    /// give way to other uses while a slow client reads it.
    /// </summary>
    private RecordLease? _retained;

    /// <summary>Ends the waits for shared requests. The response then has the records that have arrived.</summary>
    public CancellationToken Deadline { get; init; }

    /// <summary>Receives the memory that the response will need, before any records are requested.</summary>
    public Action<long>? OnPlanned { get; init; }

    /// <summary>The largest chunk for which the caller has memory.</summary>
    public long MaxChunkBytes { get; init; } = long.MaxValue;

    /// <summary>The length of a chunk above <see cref="MaxChunkBytes"/>, before which the read stopped; or 0.</summary>
    public int OversizedBytes { get; private set; }

    /// <summary>The length of all records so far.</summary>
    public int ResponseBytes { get; private set; }

    private bool NeedsBatch => limits.AtLeastOneBatch && ResponseBytes == 0;

    private bool IsFull => ResponseBytes >= limits.MaxBytes && !NeedsBatch;

    private ReadAheadBuffer Buffer => reads[0].Reader.Ahead;

    private bool IsRemote => reads[0].Reader.IsRemote;

    /// <summary>Gives each read its records or its failure.</summary>
    /// <param name="cancellationToken">Abandons the read, unless the store already writes to its memory.</param>
    public async ValueTask RunAsync(CancellationToken cancellationToken)
    {
        try
        {
            await ReadAsync(cancellationToken);
        }
        finally
        {
            _retained?.Dispose();
        }
    }

    private async ValueTask ReadAsync(CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var first = 0;
        while (first < reads.Count && TryServeFromCache(reads[first]))
        {
            first++;
        }

        if (first == reads.Count)
        {
            return;
        }

        _retained?.Clear();
        var rest = limits with
        {
            MaxBytes = limits.MaxBytes - ResponseBytes,
            MemoryBytes = limits.MemoryBytes - ResponseBytes,
            AtLeastOneBatch = NeedsBatch,
            AheadBytes = IsRemote && limits.IsBehind ? Math.Min(limits.AheadBytes, Buffer.CapacityBytes / 2) : 0,
        };
        await ListAsync(first, rest, cancellationToken);
        var plan = ReadPlanner.Plan(_wanted, rest, reads[0].Reader.PriceFor(limits.IsBehind), reads[0].Reader.Locate);
        var proofs = GapProofs(plan);
        var firstBytes = NeedsBatch && plan.Pieces.Count > 0 ? plan.Pieces[0].Chunk.Length : 0;
        var largestBytes = proofs.Aggregate(firstBytes, static (bytes, proof) => Math.Max(bytes, proof.Chunk.Length));
        if (largestBytes > MaxChunkBytes)
        {
            OversizedBytes = largestBytes;
            return;
        }

        try
        {
            await lease.AdmitAsync(largestBytes, Deadline.CanBeCanceled ? Deadline : cancellationToken);
        }
        catch (OperationCanceledException) when (Deadline.IsCancellationRequested)
        {
            return;
        }

        await ProveGapsAsync(proofs);
        OnPlanned?.Invoke(ResponseBytes + plan.MemoryBytes);
        await Task.WhenAll(StartLoads(plan));
        foreach (var piece in plan.Pieces.OrderBy(static piece => piece.Partition))
        {
            Serve(piece);
        }
    }

    /// <summary>Serves a partition's cached chunks; false if it wants others after them.</summary>
    private bool TryServeFromCache(PartitionRead read)
    {
        if (read.Page is not null)
        {
            return IsFull;
        }

        var chunks = read.Chunks;
        for (var index = chunks.IndexOf(read.Offset); index < chunks.Count && !read.IsDone && !IsFull; index++)
        {
            var chunk = chunks[index];
            if (chunk.BaseOffset >= read.EndOffset)
            {
                break;
            }

            var isRetained = read.Reader.IsRetained(chunk);
            var batches = read.Reader.Cached(chunk, LeaseFor(isRetained));
            if (batches.Bytes.IsEmpty)
            {
                return false;
            }

            Append(read, chunk, batches, isRetained);
        }

        return true;
    }

    private RecordLease LeaseFor(bool isRetained) => isRetained ? _retained ??= new RecordLease() : lease;

    private void Append(PartitionRead read, in Chunk chunk, VerifiedBatches batches, bool isRetained) =>
        ResponseBytes +=
            read.Append(chunk, batches, limits.MaxBytes - ResponseBytes, NeedsBatch, isRetained ? lease : null);

    /// <summary>Lists the partitions' chunks. Reads index pages concurrently, but only enough for the plan.</summary>
    private async ValueTask ListAsync(int first, ReadLimits rest, CancellationToken cancellationToken)
    {
        var pagesLeft = 1 + (rest.MemoryBytes / MemoryBytesPerPage);
        var bytesLeft = Math.Max(0L, rest.MaxBytes) + (8 * rest.AheadBytes);
        var listings = new List<Task<WantedChunks>>();
        foreach (var read in reads.Skip(first))
        {
            if (read.Page is { } page)
            {
                if (pagesLeft <= 0 || bytesLeft < 0)
                {
                    continue;
                }

                pagesLeft--;
                bytesLeft -= Math.Min(page.RecordBytes, read.LeftBytes);
            }

            _planned.Add(read);
            listings.Add(read.ListAsync(rest.AheadBytes / reads.Count, cancellationToken).AsTask());
        }

        _wanted.AddRange(await Task.WhenAll(listings));
    }

    /// <summary>A page without a checksum may show a gap that does not exist. The chunk before it proves it.</summary>
    private List<(PartitionRead Read, Chunk Chunk)> GapProofs(ReadPlan plan)
    {
        var proofs = new List<(PartitionRead, Chunk)>();
        foreach (var number in plan.Pieces.Where(IsFirst).Select(static piece => piece.Partition).DefaultIfEmpty())
        {
            var (_, chunks, first, offset, _, _, _) = _wanted[number];
            if (_planned[number].Page is not null && first > 0 && chunks[first].BaseOffset > offset)
            {
                proofs.Add((_planned[number], chunks[first - 1]));
            }
        }

        return proofs;
    }

    private async ValueTask ProveGapsAsync(List<(PartitionRead Read, Chunk Chunk)> proofs)
    {
        var running = new List<Task>();
        var bytes = 0L;
        foreach (var (read, chunk) in proofs)
        {
            running.Add(read.VerifyAsync(chunk));
            bytes += chunk.Length;
            if (bytes >= limits.MemoryBytes)
            {
                await Task.WhenAll(running);
                bytes = 0;
            }
        }

        await Task.WhenAll(running);
    }

    private List<Task> StartLoads(ReadPlan plan)
    {
        _priority = limits.IsBehind || plan.Ranges.Count > MaxLiveRequests ? ReadPriority.Backlog : ReadPriority.Live;
        var loads = new List<Task>();

        // Take the pieces in memory first, since new ranges may evict them.
        foreach (var piece in plan.Pieces.Where(static piece => piece.IsInMemory))
        {
            var reader = ReaderOf(piece);
            piece.IsRetained = reader.IsRetained(piece.Chunk);
            piece.Records = reader.Cached(piece.Chunk, LeaseFor(piece.IsRetained));
            if (piece.Records.Bytes.IsEmpty)
            {
                var shared = Buffer.Acquire(piece.BytesIn(reader.Shard));
                loads.Add(shared is null ? RecoverAsync(piece, null) : CopyAsync(shared, [piece]));
            }
        }

        // Reading ahead may cover a needed slice, which then takes no request of its own.
        foreach (var range in plan.AheadRanges)
        {
            if (Buffer.Acquire(ReaderOf(range.Pieces[0]), range.Bytes, range.Pieces, ReadPriority.Ahead) is { } ahead)
            {
                Buffer.Release(ahead);
            }
        }

        if (!IsRemote)
        {
            lease.Reserve(plan.Ranges.Sum(static range => range.Bytes.Length));
        }

        foreach (var range in plan.Ranges)
        {
            var reader = ReaderOf(range.Pieces[0]);
            var shared = IsRemote ? Buffer.Acquire(reader, Widened(range), range.Pieces, _priority) : null;
            loads.Add(shared is null ? LoadAsync(range) : CopyAsync(shared, range.Pieces));
        }

        return loads;
    }

    private static ByteRange Widened(PlannedRange range) =>
        range is { Pieces: [{ Cursor: { } cursor } slice], Bytes.Length: < MinRemoteSliceBytes }
            ? range.Bytes with { Length = Math.Min(MinRemoteSliceBytes, slice.Chunk.Length - cursor.Position) }
            : range.Bytes;

    /// <summary>Copies pieces out of the buffer, so that a slow client's response does not occupy it.</summary>
    private async Task CopyAsync(AheadRange range, List<ReadPiece> pieces)
    {
        try
        {
            var failure = await range.Loaded.Task.WaitAsync(Deadline);
            var bytes = range.Memory.AsMemory(0, range.Bytes.Length);
            if (!await VerifyAsync(pieces, new Loaded(range.Bytes, bytes, IsShared: true, failure)))
            {
                Buffer.Drop(range);
            }
        }
        catch (OperationCanceledException) when (Deadline.IsCancellationRequested)
        {
            // The request continues, and the next fetch finds its bytes.
        }
        finally
        {
            Buffer.Release(range);
        }
    }

    /// <summary>Reads a range into the response's own memory.</summary>
    private async Task LoadAsync(PlannedRange range)
    {
        // A lone slice reads for itself, and so can stop at the end of a batch.
        var place = range.Pieces is [{ Cursor: not null }] ? range.Bytes with { Length = 0 } : range.Bytes;
        var loaded = new Loaded(place, lease.Allocate(place.Length), IsShared: false, Failure: null);
        try
        {
            if (place.Length > 0)
            {
                var first = range.Pieces[0];
                await ReaderOf(first).ReadRangeAsync(first.Chunk, place.Position, loaded.Bytes, _priority);
            }
        }
        catch (StoreException failure)
        {
            loaded = loaded with { Failure = failure };
        }

        await VerifyAsync(range.Pieces, loaded);
    }

    /// <summary>Gives pieces their verified batches; false if any piece failed.</summary>
    private async ValueTask<bool> VerifyAsync(List<ReadPiece> pieces, Loaded loaded)
    {
        if (loaded.Failure is not (null or StoreException))
        {
            ExceptionDispatchInfo.Throw(loaded.Failure);
        }

        List<Task>? recoveries = null;
        var end = 0;
        pieces.Sort(static (one, other) => one.Chunk.Position.CompareTo(other.Chunk.Position));
        foreach (var piece in pieces)
        {
            // The markers of one transaction share their bytes, and each partition needs its own offsets in them.
            var mustCopy = loaded.IsShared || piece.Chunk.Position < end;
            end = Math.Max(end, piece.Chunk.Position + piece.Chunk.Length);
            var failure = loaded.Failure as StoreException;
            try
            {
                if (failure is null
                    && (piece.Cursor is null ? TryTake(piece, loaded, mustCopy) : await TrySliceAsync(piece, loaded)))
                {
                    continue;
                }
            }
            catch (StoreException ofSlice)
            {
                failure = ofSlice;
            }

            // Another chunk of the range may be the cause, for example at the end of a truncated object.
            var isCertain = failure is StoreUnavailableException || loaded.Place.Length <= piece.Length;
            recoveries ??= [];
            recoveries.Add(RecoverAsync(piece, isCertain ? failure : null));
        }

        if (recoveries is not null)
        {
            await Task.WhenAll(recoveries);
        }

        return recoveries is null;
    }

    private bool TryTake(ReadPiece piece, Loaded loaded, bool mustCopy)
    {
        var bytes = loaded.At(piece.Chunk.Position, piece.Length);
        if (mustCopy)
        {
            var copy = lease.Allocate(bytes.Length);
            bytes.CopyTo(copy);
            bytes = copy;
        }

        var isIntact = ChunkCheck.Prepare(piece.Chunk, bytes.Span, ReaderOf(piece).LeaderEpoch) is null;
        piece.Records = isIntact ? new(bytes) : default;
        return isIntact;
    }

    private async ValueTask<bool> TrySliceAsync(ReadPiece piece, Loaded loaded)
    {
        var offset = Math.Max(_wanted[piece.Partition].Offset, piece.Chunk.BaseOffset);
        var records = await new ChunkSlice(ReaderOf(piece), piece, offset).ReadAsync(FillAsync, lease);
        piece.Records = new(records ?? default);
        return records is not null;

        ValueTask FillAsync(int position, Memory<byte> destination)
        {
            if (position + destination.Length > loaded.Place.End)
            {
                return ReaderOf(piece).ReadRangeAsync(piece.Chunk, position, destination, _priority);
            }

            loaded.At(position, destination.Length).CopyTo(destination);
            return ValueTask.CompletedTask;
        }
    }

    /// <summary>
    /// Reports a failed piece, or else reads it alone from the store to find the cause. Only a partition's first piece
    /// needs that, because the partition's records end before a later one.
    /// </summary>
    private async Task RecoverAsync(ReadPiece piece, StoreException? failure)
    {
        if (!IsFirst(piece))
        {
            return;
        }

        try
        {
            if (failure is null)
            {
                if (Interlocked.Add(ref _recoveredBytes, piece.Chunk.Length) - piece.Chunk.Length > limits.MemoryBytes)
                {
                    return;
                }

                var bytes = lease.Allocate(piece.Chunk.Length);
                await ReaderOf(piece).ReadFromStoreAsync(piece.Chunk, bytes);
                piece.Records = new(bytes);
                return;
            }
        }
        catch (StoreException cause)
        {
            failure = cause;
        }

        _planned[piece.Partition].Fail(failure);
    }

    private void Serve(ReadPiece piece)
    {
        var read = _planned[piece.Partition];
        var chunk = piece.Chunk;
        if (read.IsDone)
        {
            return;
        }

        Append(read, chunk, piece.Records, piece.IsRetained);
        if (read.Offset > chunk.LastOffset && IsRemote)
        {
            Buffer.MarkRead(read.Reader.Key(chunk, CacheKey.Whole), chunk.Position + chunk.Length);
        }
        else if (read.Offset <= chunk.LastOffset && !limits.IsBehind && piece.Records.Bytes.Length == chunk.Length)
        {
            // Share groups and tables return for the rest of the chunk, at offsets that have no cursor.
            read.Reader.Keep(chunk, new(piece.Records.Bytes));
        }
    }

    private RecordsReader ReaderOf(ReadPiece piece) => _planned[piece.Partition].Reader;

    private bool IsFirst(ReadPiece piece) =>
        _wanted[piece.Partition] is var wanted && piece.Chunk.BaseOffset == wanted.Chunks[wanted.First].BaseOffset;

    /// <summary>The outcome of a request. Shared bytes must not be changed or kept.</summary>
    private readonly record struct Loaded(ByteRange Place, Memory<byte> Bytes, bool IsShared, Exception? Failure)
    {
        public Memory<byte> At(int position, int length) => Bytes.Slice(position - Place.Position, length);
    }
}
