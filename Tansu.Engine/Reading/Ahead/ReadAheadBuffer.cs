using System.Numerics;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>
/// Holds records for consumers that are behind, apart from the record cache. A range makes room for others only once it
/// was read or is no longer wanted, so consumers never push out each other's records. Safe to use from any thread.
/// </summary>
/// <param name="capacityBytes">The most memory, also for ranges that only replies still read; 0 holds nothing.</param>
/// <param name="timeProvider">The clock.</param>
public sealed class ReadAheadBuffer(long capacityBytes, TimeProvider timeProvider)
{
    /// <summary>
    /// The most bytes that are requested before a fetch waits for them. More would only queue in the store's
    /// <see cref="ReadGate"/>, before the reads of other consumers.
    /// </summary>
    private const int MaxLoadingBytes = 32 * 1024 * 1024;

    /// <summary>A request counts as at least this many bytes, so that at most 64 run.</summary>
    private const int LeastLoadBytes = MaxLoadingBytes / 64;

    /// <summary>Larger arrays have rounded lengths, so that later ranges can use them again.</summary>
    private const int RoundedAboveBytes = 64 * 1024;

    /// <summary>A range that no fetch has wanted for this long makes room for others.</summary>
    private static readonly TimeSpan StaleAfter = TimeSpan.FromSeconds(10);

    /// <summary>A range that no fetch has wanted for this long goes, so that the memory becomes free.</summary>
    private static readonly TimeSpan FreeAfter = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<CacheKey, (AheadRange Range, int Index)> _places = [];

    /// <summary>Ranges that consumers will read, the least recently wanted first.</summary>
    private readonly LinkedList<AheadRange> _unread = new();

    /// <summary>Ranges that stay until their room is needed, for other consumers of the same records.</summary>
    private readonly LinkedList<AheadRange> _spare = new();

    /// <summary>Ranges whose request has not started, in the order in which consumers need them.</summary>
    private readonly LinkedList<AheadRange> _waiting = new();
    private long _bytes;
    private long _unreadBytes;
    private long _loadingBytes;
    private bool _isSweeping;

    /// <summary>The most memory, in bytes.</summary>
    public long CapacityBytes => capacityBytes;

    /// <summary>The memory in use, in bytes; never more than the capacity.</summary>
    public long Bytes => Interlocked.Read(ref _bytes);

    /// <summary>The most chunks. Each takes some 150 bytes beside the capacity.</summary>
    internal int MaxChunks => (int)Math.Clamp(capacityBytes / 4096, 4096, 65_536);

    /// <summary>Whether a chunk is here or on its way. Its range then stays for a while.</summary>
    internal bool Want(CacheKey key, long timestamp)
    {
        lock (_lock)
        {
            if (!_places.TryGetValue(key, out var place))
            {
                return false;
            }

            place.Range.WantedAt = timestamp;
            MoveToEnd(place.Range, place.Range.Node!.List!);
            return true;
        }
    }

    /// <summary>The time for <see cref="Want"/> and <see cref="TryAdd"/>.</summary>
    internal long GetTimestamp() => timeProvider.GetTimestamp();

    /// <summary>Takes memory for a range, for <see cref="StartLoads"/>; false if there is none.</summary>
    /// <param name="reader">The reader of the chunks' shard.</param>
    /// <param name="chunks">Neighbours in one entry or object, ordered by position.</param>
    /// <param name="isNeeded">Whether a fetch needs all of them now. The last quarter is for those.</param>
    /// <param name="timestamp">The time.</param>
    internal bool TryAdd(RecordsReader reader, Chunk[] chunks, bool isNeeded, long timestamp)
    {
        var size = Rounded(AheadRange.LengthOf(chunks));
        lock (_lock)
        {
            if (Array.Exists(chunks, chunk => _places.ContainsKey(reader.Key(chunk, chunk.Position))))
            {
                // Another fetch has just planned the same.
                return true;
            }

            while (_unread.First?.Value is { } old && timeProvider.GetElapsedTime(old.WantedAt, timestamp) >= StaleAfter)
            {
                Retire(old);
            }

            if (_unreadBytes + size > (isNeeded ? capacityBytes : capacityBytes / 4 * 3)
                || TakeMemory(size, chunks.Length) is not { } memory)
            {
                return false;
            }

            var range = new AheadRange(this, reader, chunks, memory) { WantedAt = timestamp };
            range.Node = _unread.AddLast(range);
            _waiting.AddLast(range);
            _unreadBytes += memory.Length;
            for (var index = 0; index < chunks.Length; index++)
            {
                _places.Add(range.KeyOf(index), (range, index));
            }

            if (_isSweeping)
            {
                return true;
            }

            _isSweeping = true;
        }

        _ = SweepAsync();
        return true;
    }

    /// <summary>Requests waiting ranges, as many as may be under way.</summary>
    internal void StartLoads()
    {
        while (TakeWaiting() is { } range)
        {
            _ = LoadAsync(range);
        }
    }

    /// <summary>
    /// Returns a chunk's bytes as <see cref="AheadRange.WaitAsync"/> does, and requests them now if they were waiting.
    /// Null if the buffer does not have the chunk.
    /// </summary>
    internal Task<ReadOnlyMemory<byte>>? Find(CacheKey key, int length, RecordLease lease)
    {
        (AheadRange Range, int Index) place;
        bool mustStart;
        lock (_lock)
        {
            if (!_places.TryGetValue(key, out place) || place.Range.Chunks[place.Index].Length != length)
            {
                return null;
            }

            place.Range.Users += lease.Take(place.Range) ? 1 : 0;
            mustStart = TryStart(place.Range);
        }

        if (mustStart)
        {
            _ = LoadAsync(place.Range);
        }

        return place.Range.WaitAsync(place.Index);
    }

    /// <summary>Notes that a consumer has got the last batch of a chunk.</summary>
    internal void MarkRead(CacheKey key)
    {
        lock (_lock)
        {
            if (_places.TryGetValue(key, out var place) && place.Range.MarkRead(place.Index))
            {
                Retire(place.Range);
            }
        }
    }

    /// <summary>Ends a use of a range.</summary>
    internal void Release(AheadRange range)
    {
        lock (_lock)
        {
            _bytes -= --range.Users == 0 && range.Node is null ? range.Memory.Length : 0;
        }
    }

    private static int Rounded(int length)
    {
        var step = length <= RoundedAboveBytes ? 1 : BitOperations.RoundUpToPowerOf2((uint)length) / 32;
        return (int)Math.Min(Array.MaxLength, (length + (long)step - 1) / step * step);
    }

    private static int CostOf(AheadRange range) => Math.Max(LeastLoadBytes, range.Memory.Length);

    private static void MoveToEnd(AheadRange range, LinkedList<AheadRange> list)
    {
        range.Node!.List!.Remove(range.Node);
        list.AddLast(range.Node);
    }

    /// <summary>Drops spare ranges until a new one fits, and reuses their memory if its size is right.</summary>
    private byte[]? TakeMemory(int size, int chunks)
    {
        bool IsFull() => _bytes + size > capacityBytes || _places.Count + chunks > MaxChunks;
        byte[]? memory = null;
        while (IsFull() && _spare.First?.Value is { } old)
        {
            Drop(old);
            memory = old.Users == 0 && old.Memory.Length >= size && old.Memory.Length <= size + (size / 4) ? old.Memory : memory;
        }

        if (IsFull())
        {
            return null;
        }

        memory = memory is not null && _bytes + memory.Length <= capacityBytes ? memory : GC.AllocateUninitializedArray<byte>(size);
        _bytes += memory.Length;
        return memory;
    }

    private void Retire(AheadRange range)
    {
        if (range.Node?.List == _unread)
        {
            _unreadBytes -= range.Memory.Length;
            MoveToEnd(range, _spare);
        }
    }

    private void Drop(AheadRange range)
    {
        if (range.Node is null)
        {
            return;
        }

        Retire(range);
        _spare.Remove(range.Node);
        range.Node = null;
        _bytes -= range.Users == 0 ? range.Memory.Length : 0;
        if (!range.IsStarted)
        {
            _waiting.Remove(range);
        }

        for (var index = 0; index < range.Chunks.Length; index++)
        {
            _places.Remove(range.KeyOf(index));
        }
    }

    private bool TryStart(AheadRange range)
    {
        if (range.IsStarted)
        {
            return false;
        }

        range.IsStarted = true;
        range.Users++;
        _waiting.Remove(range);
        _loadingBytes += CostOf(range);
        return true;
    }

    private AheadRange? TakeWaiting()
    {
        lock (_lock)
        {
            return _waiting.First?.Value is { } next && _loadingBytes + CostOf(next) <= MaxLoadingBytes && TryStart(next)
                ? next
                : null;
        }
    }

    private async Task LoadAsync(AheadRange range)
    {
        var loading = range.LoadAsync();
        var wasAtOnce = loading.IsCompleted;
        await loading.Settled();
        var isLoaded = loading.IsCompletedSuccessfully && await loading;
        lock (_lock)
        {
            _loadingBytes -= CostOf(range);
            if (!isLoaded)
            {
                Drop(range);
            }
        }

        Release(range);

        // After a read that did not wait, the caller goes on by itself.
        if (!wasAtOnce)
        {
            StartLoads();
        }
    }

    private async Task SweepAsync()
    {
        do
        {
            await Task.Delay(FreeAfter, timeProvider);
        }
        while (Sweep());
    }

    /// <summary>Drops the ranges that are no longer wanted; false if none is left.</summary>
    private bool Sweep()
    {
        lock (_lock)
        {
            foreach (var range in _unread.Concat(_spare).Where(one => timeProvider.GetElapsedTime(one.WantedAt) >= FreeAfter).ToArray())
            {
                Drop(range);
            }

            return _isSweeping = _places.Count > 0;
        }
    }
}
