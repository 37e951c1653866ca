using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Records when this process stalled or lost its store, and when it learned of other brokers' writes. Sends no store
/// request. Safe to use from any thread. See docs/internals/stale-requests.md.
/// </summary>
public sealed class Disruptions : IDisposable
{
    /// <summary>Readings closer together than this take no lock.</summary>
    private const long ResolutionMs = 50;

    /// <summary>
    /// A store reports whole seconds. A freeze can look a second shorter, and the timeline skips that second later.
    /// </summary>
    private const long StoreErrorMs = 2000;

    private const long NoLead = long.MinValue;

    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private readonly TimeProvider _clock;
    private readonly long _startedAt;
    private readonly ITimer _timer;
    private volatile Reading _last;
    private volatile PeerClocks? _peerClocks;
    private long _disruptedAtMs;
    private long _othersWroteAtMs;
    private long _newestEntryMs;
    private long _leadOverStoreMs = NoLead;

    /// <summary>Starts a timer, whose missed ticks reveal a stall.</summary>
    public Disruptions(TimeProvider clock)
    {
        (_clock, _startedAt) = (clock, clock.GetTimestamp());
        var nowMs = clock.GetUtcNow().ToUnixTimeMilliseconds();
        _last = new(nowMs, nowMs, default);
        _timer = clock.CreateTimer(_ => NowMs(), null, Tick, Tick);
    }

    internal Stall LastStall => _last.Stall;

    /// <inheritdoc cref="PeerClocks.LatestMs"/>
    internal long PeerTimeMs => _peerClocks?.LatestMs ?? 0;

    internal long DisruptedAtMs => Volatile.Read(ref _disruptedAtMs);

    /// <summary>The latest time at which a known entry of another broker may have been written.</summary>
    internal long OthersWroteAtMs => Volatile.Read(ref _othersWroteAtMs);

    /// <summary>The latest timestamp in such an entry.</summary>
    internal long NewestEntryMs => Volatile.Read(ref _newestEntryMs);

    /// <summary>
    /// Reads the timeline: the monotonic clock, moved forward to the latest time that any clock has shown. So a
    /// suspension is one jump, whichever clock reveals it first.
    /// </summary>
    /// <param name="shownMs">A time that another machine's clock has shown, in milliseconds since 1970.</param>
    public long NowMs(long shownMs = 0)
    {
        var wallMs = _clock.GetUtcNow().ToUnixTimeMilliseconds();
        _peerClocks?.Report(wallMs);
        shownMs = Math.Max(shownMs, wallMs);
        var last = _last;
        var nowMs = Math.Max(shownMs, last.OriginMs + ElapsedMs());
        return nowMs - last.AtMs < ResolutionMs ? nowMs : Advance(shownMs, errorMs: 0);
    }

    /// <inheritdoc/>
    public void Dispose() => _timer.Dispose();

    /// <summary>Notes an entry of another broker, which may have been written just now.</summary>
    internal void NoteEntry(long timeMs)
    {
        Raise(ref _othersWroteAtMs, NowMs(timeMs));
        Raise(ref _newestEntryMs, timeMs);
    }

    /// <summary>
    /// Notes the last entry of a log that was just opened. Its own time counts, since it may be this broker's from
    /// before a restart.
    /// </summary>
    internal void NoteOpened(long timeMs)
    {
        NowMs(timeMs);
        Raise(ref _othersWroteAtMs, timeMs);
        Raise(ref _newestEntryMs, timeMs);
    }

    /// <summary>Follows the store requests that a write can wait for, and the time in the store's responses.</summary>
    internal void Watch(StoreMeasures? store, StoreClock? storeClock = null)
    {
        Volatile.Write(ref _leadOverStoreMs, NoLead);

        // A lost update of an average does no harm.
        var usualMs = new long[StoreMeasures.Kinds.Length];
        var largeWrites = new WriteSpeed();
        store?.OnEnded = (kind, bytes, took) =>
        {
            if (took is not null && storeClock?.StoreTime is { } storeTime)
            {
                FollowStore(storeTime.ToUnixTimeMilliseconds());
            }

            if (kind is not (StoreRequestKind.Append or StoreRequestKind.ReadEntries or StoreRequestKind.PutObject))
            {
                return;
            }

            // No client waits for a merged segment, which may take long on a slow link.
            if (kind is StoreRequestKind.PutObject && took is not null && BackgroundTraffic.IsCurrent)
            {
                return;
            }

            ref var usual = ref usualMs[(int)kind];
            var tookMs = (long?)took?.TotalMilliseconds;
            if (tookMs is null || Staleness.isHang(Math.Max(usual, largeWrites.ExpectedMs(bytes)), tookMs.Value))
            {
                Raise(ref _disruptedAtMs, NowMs());
            }

            usual = Staleness.usualAfter(usual, tookMs ?? usual);
            largeWrites.Note(bytes, tookMs ?? 0);
        };
    }

    /// <summary>Exchanges the time with the linked brokers.</summary>
    internal void Watch(Peers? peers) => _peerClocks = peers is null ? null : new(peers, _clock, ms => NowMs(ms));

    /// <summary>Lets the store reveal that both local clocks were frozen, however far they were ahead of it.</summary>
    private void FollowStore(long storeMs)
    {
        var (nowMs, leadMs) = (NowMs(), Volatile.Read(ref _leadOverStoreMs));
        if (leadMs != NoLead && storeMs + leadMs - nowMs >= Staleness.TakeoverMs)
        {
            Advance(storeMs + leadMs, StoreErrorMs);
        }
        else if (leadMs == NoLead || nowMs >= LastStall.RetransmitsUntilMs)
        {
            // Just after a stall, a response may be older than the stall.
            Volatile.Write(ref _leadOverStoreMs, nowMs - storeMs);
        }
    }

    private long Advance(long shownMs, long errorMs)
    {
        lock (_lock)
        {
            var (last, elapsedMs) = (_last, ElapsedMs());
            var nowMs = Math.Max(shownMs, last.OriginMs + elapsedMs);
            if (nowMs - last.AtMs >= Staleness.TakeoverMs)
            {
                Raise(ref _disruptedAtMs, nowMs);
            }

            _last = new(nowMs, nowMs - elapsedMs, Staleness.afterGap(last.AtMs, nowMs, errorMs, last.Stall));
            return nowMs;
        }
    }

    private long ElapsedMs() => (long)_clock.GetElapsedTime(_startedAt).TotalMilliseconds;

    private void Raise(ref long atMs, long toMs)
    {
        lock (_lock)
        {
            Volatile.Write(ref atMs, Math.Max(atMs, toMs));
        }
    }

    /// <summary>The better speed of the last two large writes, on which one hang has no effect.</summary>
    private sealed class WriteSpeed
    {
        private const int LargeBytes = 256 * 1024;

        private double _lastMsPerByte;
        private double _msPerByte;

        public long ExpectedMs(long bytes) => (long)(bytes * _msPerByte);

        public void Note(long bytes, long tookMs)
        {
            if (bytes >= LargeBytes)
            {
                var msPerByte = (double)tookMs / bytes;
                _msPerByte = Math.Min(msPerByte, _lastMsPerByte);
                _lastMsPerByte = msPerByte;
            }
        }
    }

    /// <param name="AtMs">The time of the reading.</param>
    /// <param name="OriginMs">The time at which the monotonic clock showed this object's creation.</param>
    /// <param name="Stall">The last stall up to the reading.</param>
    private sealed record Reading(long AtMs, long OriginMs, Stall Stall);
}
