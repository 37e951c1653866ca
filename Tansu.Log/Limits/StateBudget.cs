using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// Keeps the states of all logs within their share of the heap. A growing index first starts compaction, then makes
/// producers wait, and at last commands are refused. See docs/internals/memory.md. Safe to use from any thread.
/// </summary>
/// <param name="capacityBytes">The most memory for all states.</param>
/// <param name="timeProvider">The clock.</param>
/// <param name="onNotice">Receives a line a minute while producers wait, and one while commands are refused.</param>
public sealed class StateBudget(long capacityBytes, TimeProvider timeProvider, Action<string>? onNotice)
{
    /// <summary>A request with at most this many batches adds little to the index, so it waits later.</summary>
    private const int FewBatches = 16;

    /// <summary>The time between two looks of a producer that waits.</summary>
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(20);

    private readonly TroubleNotice _waits = new(onNotice ?? delegate { }, timeProvider) { Counted = "waits" };
    private readonly TroubleNotice _refusals = new(onNotice ?? delegate { }, timeProvider) { Counted = "rejections" };
    private long _indexBytes;
    private long _lastingBytes;
    private long _waitCount;
    private long _refusalCount;
    private volatile Counted? _counted;

    /// <summary>The most memory for all states, in bytes.</summary>
    public long CapacityBytes => capacityBytes;

    /// <summary>The memory of all published states.</summary>
    public StateSize Size => new(Volatile.Read(ref _indexBytes), Volatile.Read(ref _lastingBytes));

    /// <summary>The number of produce requests that have waited for compaction.</summary>
    public long WaitCount => Volatile.Read(ref _waitCount);

    /// <summary>The number of refused commands.</summary>
    public long RefusalCount => Volatile.Read(ref _refusalCount);

    /// <summary>Whether compaction has to shorten the index now.</summary>
    public bool IsIndexLarge => IndexShare(Size) > 1.0 / 4;

    /// <summary>
    /// Whether the index is larger than its room, as an older version or a broker with more memory may leave it.
    /// </summary>
    internal bool IsOverdrawn => IndexShare(Size) > 1;

    /// <summary>Called after each change that leaves the index large. Must not block or throw.</summary>
    internal Action? OnIndexLarge { get; set; }

    /// <summary>Returns the most memory that a store in the same heap leaves for the states.</summary>
    internal Func<long> RoomBesideStore { get; set; } = static () => long.MaxValue;

    /// <summary>Whether idle clients have to move to the archive now, before new ones are refused.</summary>
    public bool IsLastingLarge => Size.LastingBytes > capacityBytes / 2;

    /// <summary>Called after each change or refusal while the lasting part is large. Must not block or throw.</summary>
    internal Action? OnLastingLarge { get; set; }

    /// <summary>The large holders, as last counted; null while the lasting part is small.</summary>
    public StateCensus? Census => _counted?.Census;

    /// <summary>The memory from which the census lists a holder.</summary>
    internal long LargeHolderBytes => Math.Max(1, capacityBytes / 128);

    /// <summary>Called when <see cref="Census"/> should be renewed or dropped. Must not block or throw.</summary>
    internal Action? OnCensusDue { get; set; }

    /// <summary>Whether a produce request with this many batches has to wait for compaction.</summary>
    public bool MustWait(int batches) => IndexShare(Size) > (batches <= FewBatches ? 7.0 / 8 : 3.0 / 8);

    /// <summary>Waits until the index has room for a produce request, or the time is up. Never fails.</summary>
    public async Task WaitAsync(int batches, TimeSpan atMost, CancellationToken stopping)
    {
        if (!MustWait(batches))
        {
            return;
        }

        Interlocked.Increment(ref _waitCount);
        _waits.Tell(
            "Producers are throttled until compaction catches up, because the batch index uses "
            + $"{Size.IndexBytes >> 20} MiB of memory. Send fewer and larger batches (linger.ms, batch.size), or raise "
            + "--memory-limit");
        var begun = timeProvider.GetTimestamp();
        while (MustWait(batches) && timeProvider.GetElapsedTime(begun) < atMost && !stopping.IsCancellationRequested)
        {
            await Task.Delay(LookEvery, timeProvider, stopping).Settled();
        }
    }

    /// <summary>Notes that a published state has grown or shrunk.</summary>
    internal void Add(StateSize change)
    {
        Interlocked.Add(ref _indexBytes, change.IndexBytes);
        Interlocked.Add(ref _lastingBytes, change.LastingBytes);
        if (IsIndexLarge)
        {
            OnIndexLarge?.Invoke();
        }

        if (IsLastingLarge)
        {
            OnLastingLarge?.Invoke();
        }

        // Most commits leave the lasting part as it is.
        var drift = Size.LastingBytes - _counted?.LastingBytes;
        if (drift is { } bytes ? Math.Abs(bytes) > capacityBytes / 256 || !IsLastingLarge : IsLastingLarge)
        {
            OnCensusDue?.Invoke();
        }
    }

    /// <summary>Sets <see cref="Census"/>, with the size of the lasting part before it was taken.</summary>
    internal void SetCensus(StateCensus? census, long lastingBytes) =>
        _counted = census is null ? null : new(census, lastingBytes);

    /// <summary>Whether the states may grow by this much whatever the precedence of their commands.</summary>
    internal bool IsAmpleFor(StateSize growth) =>
        Size + growth is var after
        && after.LastingBytes <= MostLastingBytes(Precedence.NewWork)
        && IndexShare(after) <= 1
        && FitsBesideStore(after);

    /// <summary>Returns the refusal of a command that does not fit, and reports it; null if the command fits.</summary>
    /// <param name="precedence">The command's precedence.</param>
    /// <param name="parts">The parts of the state that the command enlarges.</param>
    /// <param name="growth">The memory that the command adds.</param>
    /// <param name="unpublished">The memory that the commands before it in its round add.</param>
    internal StateFullException? Judge(
        Precedence precedence, StatePart[] parts, StateSize growth, StateSize unpublished)
    {
        if (precedence == Precedence.Upkeep || growth is { IndexBytes: <= 0, LastingBytes: <= 0 })
        {
            return null;
        }

        var after = Size + unpublished + growth;
        var mostLasting = MostLastingBytes(precedence);
        if (growth.LastingBytes > 0
            && after.LastingBytes > mostLasting
            && !TryUseReserve(mostLasting, parts, growth, after))
        {
            OnLastingLarge?.Invoke();
            return Refuse(
                $"Topics, partitions, producers and groups would use more than {mostLasting >> 20} MiB of the broker's "
                + "memory. Delete topics or groups, or raise --memory-limit");
        }

        if (precedence < Precedence.Settings && !FitsBesideStore(after))
        {
            return Refuse(
                "The records in memory:// and the cluster's state have filled the broker's memory. Delete topics or "
                + "records, raise --memory-limit, or use another store");
        }

        return IndexShare(after) > 1
            ? Refuse(
                "The batch index has reached its memory limit, and compaction has not caught up yet. Try again, or "
                + "raise --memory-limit")
            : null;
    }

    /// <summary>
    /// The share of its room that the index takes. The room is what the rest of the state leaves, but at least a
    /// quarter of the budget, so that producers can go on.
    /// </summary>
    private double IndexShare(StateSize size) => (double)size.IndexBytes / Math.Max(capacityBytes - size.LastingBytes, capacityBytes / 4);

    private bool FitsBesideStore(StateSize size) => size.TotalBytes <= RoomBesideStore();

    private long MostLastingBytes(Precedence precedence) => capacityBytes / 8 * (int)precedence;

    /// <summary>
    /// Lets a command use half of the memory above its usual limit, if it leaves as much of that free as its holder
    /// has. The largest holder thus gets none, and each further one leaves room for smaller ones.
    /// </summary>
    private bool TryUseReserve(long mostLasting, StatePart[] parts, StateSize growth, StateSize after)
    {
        if (_counted is not { } counted || parts.Length == 0)
        {
            return false;
        }

        var freeBytes = mostLasting + ((capacityBytes - mostLasting) / 2) - after.LastingBytes;
        var bucket = StateHolders.bucketOf(counted.Census, Counted.Buckets, parts[0]);
        var heldBytes = StateHolders.bytesHeld(counted.Census, parts) + counted.EstimateGrowth(bucket);
        if (heldBytes + growth.LastingBytes > freeBytes)
        {
            return false;
        }

        if (counted.Admit(bucket, growth.LastingBytes) > LargeHolderBytes)
        {
            OnCensusDue?.Invoke();
        }

        return true;
    }

    private StateFullException Refuse(string reason)
    {
        Interlocked.Increment(ref _refusalCount);
        _refusals.Tell($"A request was rejected. {reason}");
        return new StateFullException($"{reason}.");
    }

    /// <summary>A census, with the memory that commands have taken from the reserve since then.</summary>
    private sealed record Counted(StateCensus Census, long LastingBytes)
    {
        public const int Buckets = 256;

        private readonly long[] _bytesByBucket = new long[Buckets];
        private long _bytes;

        /// <summary>A holder's growth. A part of all growth counts too, since its names may have no pattern.</summary>
        public long EstimateGrowth(int bucket) =>
            Math.Max(Volatile.Read(ref _bytesByBucket[bucket]), Volatile.Read(ref _bytes) / 4);

        /// <summary>Counts a command's growth, and returns that of all commands.</summary>
        public long Admit(int bucket, long bytes)
        {
            Interlocked.Add(ref _bytesByBucket[bucket], bytes);
            return Interlocked.Add(ref _bytes, bytes);
        }
    }
}
