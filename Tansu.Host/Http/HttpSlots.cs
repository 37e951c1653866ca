using System.Net;
using Tansu.Broker.Http;

namespace Tansu.Host.Http;

/// <summary>
/// Limits the open connections of one HTTP port. When a new client finds the port full, a connection that is only
/// waiting gives way. See docs/internals/security.md. Safe for any thread.
/// </summary>
/// <param name="limit">The most open connections.</param>
/// <param name="clock">The clock of the waits.</param>
/// <param name="onEvicted">Receives the holder and its number of connections.</param>
internal sealed class HttpSlots(int limit, TimeProvider clock, Action<string, int> onEvicted) : IDisposable
{
    /// <summary>The limit of a small broker. Admitted requests and idle connections alone cannot reach it.</summary>
    public const int MinLimit = 128;

    private const int MaxLimit = 1024;

    /// <summary>The evictions of a check after which no slot has come free. Some clients are slow to leave.</summary>
    private const int LateEvictions = 4;

    /// <summary>A connection with the largest headers then takes less than a tenth of its share of the heap.</summary>
    private const long HeapBytesPerConnection = 2 * 1024 * 1024;

    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>A port that finishes no request for this long is stalled. Until then, requests queue.</summary>
    private static readonly TimeSpan StallTime = TimeSpan.FromSeconds(1);

    /// <summary>A port's only user keeps its queue during a stall this long, about as long as clients wait.</summary>
    private static readonly TimeSpan LoneUserGrace = TimeSpan.FromSeconds(10);

    /// <summary>A port counts as shared for this long after requests of two holders.</summary>
    private static readonly TimeSpan SharedFor = TimeSpan.FromHours(1);

    /// <summary>Clients that reconnect at once cause at most about 1,000 evictions per second.</summary>
    private readonly TimeSpan _grace = TimeSpan.FromMilliseconds(Math.Max(250, limit));

    private readonly SemaphoreSlim _free = new(limit);

    /// <summary>Keeps the order of the clients that wait for a slot, of which only the first evicts.</summary>
    private readonly SemaphoreSlim _first = new(1);
    private readonly Lock _lock = new();
    private readonly Dictionary<HttpSlot, Action?> _slots = [];
    private readonly HashSet<HttpSlot> _waiting = [];
    private string? _lastHolder;
    private long? _sharedAt;
    private long _servedAt = clock.GetTimestamp();

    /// <summary>The limit for a heap.</summary>
    public static int LimitFor(long heapBytes) =>
        (int)Math.Clamp(heapBytes / HeapBytesPerConnection, MinLimit, MaxLimit);

    /// <summary>Waits for a slot, which the caller must <see cref="Release"/>.</summary>
    public async Task<HttpSlot> TakeAsync(IPAddress address, CancellationToken cancellationToken)
    {
        var slot = new HttpSlot(address, clock) { OnIdentified = NoteHolder };
        lock (_lock)
        {
            _waiting.Add(slot);
        }

        try
        {
            await WaitForFreeAsync(cancellationToken);
        }
        finally
        {
            lock (_lock)
            {
                _waiting.Remove(slot);
            }
        }

        lock (_lock)
        {
            _slots.Add(slot, null);
        }

        return slot;
    }

    private async Task WaitForFreeAsync(CancellationToken cancellationToken)
    {
        await _first.WaitAsync(cancellationToken);
        try
        {
            for (var time = TimeSpan.Zero; !await _free.WaitAsync(time, cancellationToken); time = CheckInterval)
            {
                var count = time == TimeSpan.Zero ? 1 : LateEvictions;
                while (count > 0 && TryEvict())
                {
                    count--;
                }
            }
        }
        finally
        {
            _first.Release();
        }
    }

    /// <summary>Sets the way to close a slot's connection if its client stalls.</summary>
    public void CloseWith(HttpSlot slot, Action abort)
    {
        lock (_lock)
        {
            _slots[slot] = abort;
        }
    }

    /// <summary>Frees the slot of a connection that has ended.</summary>
    public void Release(HttpSlot slot)
    {
        lock (_lock)
        {
            _slots.Remove(slot);
            _servedAt = Math.Max(_servedAt, slot.ServedAt);
        }

        _free.Release();
    }

    /// <summary>To be called after all slots have been released.</summary>
    public void Dispose()
    {
        _free.Dispose();
        _first.Dispose();
    }

    private void NoteHolder(string holder)
    {
        lock (_lock)
        {
            _sharedAt = _lastHolder is not null && _lastHolder != holder ? clock.GetTimestamp() : _sharedAt;
            _lastHolder = holder;
        }
    }

    private bool TryEvict()
    {
        HttpSlot? chosen;
        Action? abort;
        Dictionary<string, int> counts;
        lock (_lock)
        {
            counts = _slots.Keys.CountBy(static slot => slot.Holder).ToDictionary();
            var isShared = _sharedAt is { } at && clock.GetElapsedTime(at) < SharedFor;
            var most = counts.Values.DefaultIfEmpty().Max();
            string[] waiters = [.. _waiting.Select(static slot => slot.Holder).Distinct().Take(2)];
            bool DelaysOthers(HttpSlot slot) =>
                slot.Wait == HttpWait.Handshake && waiters.Any(one => one != slot.Holder);
            var stall = clock.GetElapsedTime(_servedAt);
            bool IsStalled(HttpSlot slot, TimeSpan time) => stall >= time && slot.Waited >= time;
            int CountOf(HttpSlot slot) => counts.GetValueOrDefault(slot.Holder);

            // Many clients with a few requests each are ordinary load, which only has to queue.
            TimeSpan PatienceWith(HttpSlot slot) =>
                (isShared || DelaysOthers(slot)) && most > limit / 4 ? StallTime : LoneUserGrace;
            chosen = _slots.Keys
                .Where(slot => !slot.IsEvicted && slot.Wait switch
                {
                    HttpWait.Login or HttpWait.Quota => slot.Waited >= _grace,
                    HttpWait.Client => IsStalled(slot, StallTime),
                    HttpWait.Handshake or HttpWait.Turn => CountOf(slot) == most && IsStalled(slot, PatienceWith(slot)),
                    _ => false,
                })
                .MaxBy(slot => (slot.Wait is HttpWait.Login or HttpWait.Quota, CountOf(slot), slot.Waited));
            abort = chosen?.Wait is HttpWait.Client or HttpWait.Handshake ? _slots[chosen] : null;
        }

        if (chosen is null)
        {
            return false;
        }

        chosen.Evict();
        abort?.Invoke();
        onEvicted(chosen.Holder, counts.GetValueOrDefault(chosen.Holder));
        return true;
    }
}
