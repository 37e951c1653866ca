using System.Collections.Concurrent;
using System.Collections.Immutable;
using Microsoft.FSharp.Collections;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Copies;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Follows a shard: its events, its records in entries, and its objects under their names.</summary>
internal sealed class ShardFollower(int index, FollowScope scope)
    : LogFollower<ShardState, ShardEvent>(scope.Source.Shards[index], scope.Target.Shards[index], scope)
{
    /// <summary>An object that was named this shortly before its entry is taken for a new one.</summary>
    private const long NewObjectMs = 60_000;

    private const int DeletedAtOnce = 1000;

    /// <summary>The standby's last entry after which objects may be superfluous.</summary>
    private long _deletingEntry;

    private FSharpMap<string, FSharpMap<long, ImmutableHashSet<TopicPartition>>> _openOffsets = new([]);
    private long _sweptEntry;
    private DateTimeOffset _sweptAt;

    /// <summary>Whether a transaction may have ended since the caller last cleared this.</summary>
    public bool HasEnds { get; set; }

    /// <summary>
    /// The time of the oldest stray that the last sweep had to keep, since an entry may still name it. A switch leaves
    /// such uploads in the old store.
    /// </summary>
    public long? KeptStrayMs { get; private set; }

    /// <summary>The objects that a round has found corrupt or missing in the source. The audit takes them.</summary>
    public ConcurrentDictionary<string, bool> Suspects { get; } = [];

    public override Task CopyObjectsAsync(CancellationToken cancellationToken) =>
        CopierOf(Source.Latest.State).CopyAsync(provenUntilMs: long.MaxValue, cancellationToken);

    /// <summary>
    /// Deletes the objects that the source has deleted. A cut's state has forgotten them, and forbids new references.
    /// </summary>
    public async Task SweepAsync(bool isForced, CancellationToken cancellationToken)
    {
        var (blobs, now) = (Scope.Target.Blobs, Scope.Options.TimeProvider.GetUtcNow());
        var isDue = isForced || _deletingEntry > _sweptEntry || (now - _sweptAt).Duration() >= Scope.Options.SweepEvery;
        if (Upkeep?.Whole is not { } whole || !isDue)
        {
            return;
        }

        var holds = await new HoldStore(Scope.Target.Store.FirstBlobs).ListAsync(null, cancellationToken);
        var heldMs = holds.Where(one => one.IsLiveAt(now)).Max(static one => (long?)one.Hold.NewestHeldMs) ?? -1;
        var lookup = new LedgerLookup(new RecordsReader(index, Target.Log, blobs, new RecordCache(0), 0), whole.State);
        var doomed = new List<string>();
        KeptStrayMs = null;
        await foreach (var found in ObjectListing.ListAsync(
            blobs, Target.Log.Name, heldMs + 1, long.MaxValue, cancellationToken))
        {
            if (await lookup.IsStrayAsync(found.Name, cancellationToken))
            {
                var namedMs = ObjectListing.TimeOf(Target.Log.Name, found.Name);
                if (namedMs >= whole.State.ObjectsCollectedBeforeMs)
                {
                    KeptStrayMs = namedMs;
                    break;
                }

                doomed.Add(found.Name);
            }

            if (doomed.Count == DeletedAtOnce)
            {
                await blobs.DeleteAsync(doomed, cancellationToken);
                doomed = [];
            }
        }

        await blobs.DeleteAsync(doomed, cancellationToken);
        (_sweptEntry, _sweptAt) = (heldMs < 0 ? whole.EntryNumber : _sweptEntry, now);
    }

    /// <summary>Makes a sweep due, since the log has entries whose events this follower has not seen.</summary>
    public void WantSweep() => _deletingEntry = Target.End.Entry;

    protected override IEnumerable<ShardEvent> Translate(
        EntryHead head, IReadOnlyList<ShardEvent> events, PayloadPlan payload)
    {
        var (shift, place) = (payload.Add(head.Number, 0, head.PayloadLength), ChunkSource.NewInlineEntry(head.Number));
        if (IsFlushed)
        {
            _openOffsets = new([]);
        }

        foreach (var happened in events)
        {
            if (happened is ShardEvent.BatchAppended { batch: { DataObject: null } batch })
            {
                var last = batch.BaseOffset + batch.LastOffsetDelta;
                payload.Expect(new Chunk(batch.BaseOffset, last, place, batch.Position, batch.Length, 0), shift);
            }
            else if (happened is ShardEvent.MarkerAppended { marker: { DataObject: null } marker })
            {
                payload.Expect(
                    new Chunk(marker.Offset, marker.Offset, place, marker.Position, marker.Length, 0), shift);
            }
            else if (happened.IsGarbageForgotten || happened.IsLedgerChanged || happened.IsObjectsCollected)
            {
                _deletingEntry = Planned.EntryNumber + 1;
            }

            _openOffsets = StandbyRules.openOffsets(_openOffsets, happened);
            HasEnds |= StandbyRules.endsTransaction(happened);
            yield return StandbyRules.shardEvent(shift, happened);
        }
    }

    protected override bool NeedsOwnTime(IReadOnlyList<ShardEvent> events) =>
        !_openOffsets.IsEmpty && events.Any(happened => StandbyRules.supersedes(_openOffsets, happened));

    protected override Task PrepareAsync(
        List<ShardEvent> events,
        ShardState before,
        Published<ShardState> after,
        bool isOverlapped,
        CancellationToken token) =>
        NewObjects.referenced(events, before) is { Length: > 0 } names
            ? CopierOf(StandbyRules.touched(events, after.State), isOverlapped ? Scope.ObjectShare : null)
                .CopyNamedAsync(names, after.TimeMs - NewObjectMs, token)
            : Task.CompletedTask;

    protected override async Task<ShardState> CarryAsync(
        Published<ShardState> known, CancellationToken cancellationToken)
    {
        var (payload, places) = (new PayloadPlan(), new Dictionary<long, (ChunkSource Entry, int Shift)>());
        foreach (var chunks in PastRecords.InEntries(known.State)
            .GroupBy(static one => one.Chunk.Source.entryNumber, static one => one.Chunk)
            .OrderBy(static chunks => chunks.Key))
        {
            var from = chunks.Min(static chunk => chunk.Position);
            var length = chunks.Max(static chunk => chunk.Position + chunk.Length) - from;
            await (payload.Length + length > Scope.PayloadBytes ? WriteAsync() : Task.CompletedTask);
            var shift = payload.Add(chunks.Key, from, length);
            places[chunks.Key] = (ChunkSource.NewInlineEntry(Target.End.Entry + 1), shift);
            chunks.ToList().ForEach(chunk => payload.Expect(chunk, shift));
        }

        await WriteAsync();
        _deletingEntry = Target.End.Entry + 1;
        return StandbyRules.relocated(Move, known.State);

        Chunk Move(Chunk old)
        {
            var (entry, shift) = places[old.Source.entryNumber];
            return new(old.BaseOffset, old.LastOffset, entry, old.Position + shift, old.Length, old.MaxTimestampMs);
        }

        async Task WriteAsync()
        {
            var after = Target.After([], known.TimeMs) with { Note = CarrierNote };
            Task AppendAsync(ReadOnlyMemory<byte> bytes) =>
                bytes.IsEmpty ? Task.CompletedTask : Target.AppendAsync(after, [], bytes, cancellationToken);
            await payload.CopyAsync(Source.Log, Scope.Options, AppendAsync, cancellationToken);
            payload = new PayloadPlan();
        }
    }

    protected override long OldestEntry(ShardState state) => Shard.oldestEntry(state);

    private ObjectCopier CopierOf(ShardState state, ByteBudget? share = null) => new(
        new RecordsReader(index, Source.Log, Scope.Source.Blobs, new RecordCache(0), 0),
        state,
        Scope.Source.Blobs,
        Scope.Target.Blobs,
        Scope.Options)
    {
        Share = share,
        OnSourceDamage = name => Suspects[name] = true,
    };
}
