using Microsoft.FSharp.Core;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>
/// Does the duties that concern the records of one shard: retention, merging, compaction by key, erasure, and the
/// collection of garbage. Any number of brokers may run passes at once: <c>decide</c> replaces chunks only if they are
/// still there. Run one duty at a time, unless that one gives way.
/// </summary>
public sealed class Compactor
{
    private readonly CompactedShard _shard;
    private readonly CompactorOptions _options;
    private readonly CommitTally _tally;
    private readonly Retention _retention;
    private readonly Merger _merger;
    private readonly FileLinker? _linker;
    private readonly KeyCompaction _keys;
    private readonly Shelves _shelves;
    private readonly LogTrimmer _trimmer;
    private readonly Eraser _eraser;
    private readonly RoomMaker _roomMaker;
    private readonly MergeSteps _merging;
    private readonly Lock _counting = new();

    /// <summary>Makes a compactor, which does nothing until it is called.</summary>
    /// <param name="replica">The replica of the shard's log.</param>
    /// <param name="reader">The shard's reader, with the record cache.</param>
    /// <param name="log">The shard's log.</param>
    /// <param name="blobs">The store's objects.</param>
    /// <param name="cleanup">
    /// Returns the retention and compaction settings of a topic; none if the topic is unknown (not yet, or no longer).
    /// </param>
    /// <param name="options">Limits and clock.</param>
    /// <param name="helpers">Returns the brokers that take merge jobs when this one falls behind.</param>
    public Compactor(
        ShardReplica replica,
        RecordsReader reader,
        IEventLog log,
        IBlobStore blobs,
        Func<TopicId, FSharpValueOption<Cleanup>> cleanup,
        CompactorOptions options,
        Func<IReadOnlyList<IMergeHelper>>? helpers = null)
    {
        if (log.Files is { } files)
        {
            _linker = new FileLinker(files);
            options = options with { Limits = options.Limits.WithLinked(_linker.IsLinked) };
        }

        Span<byte> writer = stackalloc byte[16];
        options.Random.NextBytes(writer);
        _tally = new CommitTally(options);
        var claim = new CompactionClaim(replica, BitConverter.ToInt64(writer), _tally, options);
        var names = new SegmentNames(log.Name, new Guid(writer), () => replica.Current, options.TimeProvider);
        var memory = options.MergeMemory ?? new MergeMemory(options.MemoryBytes * 2);
        var pace = new Pace(options);
        _shard = new CompactedShard(replica, reader, log, blobs, cleanup, claim, names, memory, []);
        _options = options;
        _retention = new Retention();
        _merger = new Merger(memory, pace, options, helpers);
        _keys = new KeyCompaction(pace, helpers);
        _shelves = new Shelves();
        _trimmer = new LogTrimmer(replica, log, claim, _tally, options);
        var rewriter = new ObjectRewriter(_merger, _shelves, pace);
        _eraser = new Eraser(_tally, _retention, _merger, _keys, rewriter, _trimmer);
        _roomMaker = new RoomMaker(_tally, _retention, _merger, _shelves, rewriter, _trimmer, _eraser);
        _merging = new MergeSteps(_tally, _retention, _merger, _linker, _shelves, () => OnBacklog?.Invoke());
        OnLogRead();
    }

    /// <summary>Counts of all passes that have ended or run long, and of jobs for other brokers.</summary>
    public CompactionCounts Counts { get; private set; }

    /// <summary>Whether the last run postponed merging or compaction until retained space is released.</summary>
    public bool MergingWaitsForSpace { get; private set; }

    /// <inheritdoc cref="Eraser.WaitsForSpace"/>
    public bool ErasureWaitsForSpace => _eraser.WaitsForSpace;

    /// <summary>The bytes that have yet to move into segments. Walks the whole index.</summary>
    public long FreshBytes => CompactionPlan.freshBytes(_options.Limits, _shard.Replica.Current.State);

    /// <summary>
    /// Called when so many records have gathered that the next pass should begin soon. Must not block or throw.
    /// </summary>
    public Action? OnBacklog { get; set; }

    /// <summary>Runs between the steps of all long work, so that urgent compaction gets its turn.</summary>
    internal Func<Task>? GiveWay { get; set; }

    /// <summary>Counts the records of a committed entry. Called for every entry, in order.</summary>
    public void OnCommitted(long entryNumber, IReadOnlyList<ShardEvent> events)
    {
        if (_tally.Count(entryNumber, events))
        {
            OnBacklog?.Invoke();
        }
    }

    /// <summary>Notes that a snapshot has replaced entries, which this broker has not read.</summary>
    public void OnSkipped() => _tally.Skip(_shard.Replica.Current.EntryNumber);

    /// <summary>Resets the backlog, because a pass begins or another broker compacts the shard.</summary>
    public void ForgetBacklog() => _tally.ForgetBacklog();

    /// <summary>
    /// Runs a pass that only frees memory. If the usual steps do not halve the index, it merges chunks and moves them
    /// into index pages earlier than usual. Fails as <see cref="DoAsync"/> does.
    /// </summary>
    /// <returns>Counts of this pass.</returns>
    public Task<CompactionCounts> ShortenIndexAsync(CancellationToken cancellationToken) =>
        InScopeAsync(_merging.ShortenAsync, cancellationToken);

    /// <summary>
    /// Writes the segments of a job for the broker that runs the shard's pass. Neither reads the log nor writes to it.
    /// Fails as a pass does. May be called at any time, from any thread.
    /// </summary>
    /// <returns>The result for that broker; empty if there is no memory for the job, or it was not done.</returns>
    public async Task<ReadOnlyMemory<byte>> HelpAsync(ReadOnlyMemory<byte> request, CancellationToken cancellationToken)
    {
        var (job, result) = (MergeMessages.DecodeJob(request), ReadOnlyMemory<byte>.Empty);
        await InScopeAsync(async scope => result = await _merger.HelpAsync(scope, job), cancellationToken);
        return result;
    }

    /// <summary>Like <see cref="HelpAsync"/>, for a job of compaction by key.</summary>
    public async Task<ReadOnlyMemory<byte>> HelpCleanAsync(
        ReadOnlyMemory<byte> request, CancellationToken cancellationToken)
    {
        var (job, result) = (CleaningMessages.DecodeJob(request), ReadOnlyMemory<byte>.Empty);
        await InScopeAsync(async scope => result = await CleaningJobs.HelpAsync(scope, job), cancellationToken);
        return result;
    }

    /// <summary>Begins an erasure at once, even if another broker has the claim. Fails as a pass does.</summary>
    /// <param name="onCounted">Receives the work, piece by piece.</param>
    /// <param name="cancellationToken">Abandons the erasure.</param>
    /// <returns>
    /// The time for <see cref="FinishErasureAsync"/>. Null if something could not be read, or another broker has
    /// changed the same partitions.
    /// </returns>
    public async Task<long?> BeginErasureAsync(Action<CompactionCounts> onCounted, CancellationToken cancellationToken)
    {
        long? endMs = null;
        await InScopeAsync(BeginAsync, cancellationToken, onCounted);
        return endMs;

        async Task BeginAsync(CompactionScope scope)
        {
            scope.IsRequested = true;
            await scope.Claim.SeizeAsync();
            _tally.SuspectDeletion();
            endMs = await _roomMaker.EraseWithinRoomAsync(scope) ? scope.Replica.NowMs : null;
        }
    }

    /// <summary>
    /// Deletes the objects and entries that an erasure has made superfluous, without grace or history.
    /// </summary>
    /// <param name="endMs">The result of <see cref="BeginErasureAsync"/>.</param>
    /// <param name="onCounted">Receives the work, piece by piece.</param>
    /// <param name="cancellationToken">Stops between two steps.</param>
    /// <returns>Whether all are gone. If not, the caller asks again later.</returns>
    public async Task<bool> FinishErasureAsync(
        long endMs, Action<CompactionCounts> onCounted, CancellationToken cancellationToken)
    {
        var areEntriesGone = false;
        await InScopeAsync(EraseEntriesAsync, cancellationToken);
        if (!areEntriesGone || _options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds() <= endMs)
        {
            return false;
        }

        await InScopeAsync(DeleteAsync, cancellationToken, onCounted);
        _options.Copies.Clear();
        MergingWaitsForSpace = false;

        // The history begins anew with a checkpoint.
        await _shard.Replica.TrimAsync(cancellationToken);
        var state = _shard.Replica.Current.State;
        return state.Garbage.Values.All(sinceMs => sinceMs > endMs)
            && !Array.Exists(state.Ledger.Parts, part => LedgerModule.hasGarbageBefore(endMs + 1, part));

        async Task EraseEntriesAsync(CompactionScope scope)
        {
            var erasing = _trimmer.EraseNowAsync(cancellationToken);
            await scope.GiveWayUntilAsync(erasing);
            areEntriesGone = await erasing;
        }

        Task DeleteAsync(CompactionScope scope) =>
            _shelves.CollectNowAsync(scope, StraySearch.All, keepsHistory: false);
    }

    /// <summary>Begins a pass, whose duties the caller runs. The caller disposes the result.</summary>
    /// <param name="giveWay">Lets the other duties of a maintenance run go ahead; null outside a run.</param>
    /// <param name="onCounted">Receives the work, piece by piece.</param>
    /// <param name="cancellationToken">Abandons the pass.</param>
    internal CompactionScope BeginPass(
        Func<Task>? giveWay, Action<CompactionCounts>? onCounted, CancellationToken cancellationToken)
    {
        return new CompactionScope(_shard, _options, GiveWayAsync, onCounted, cancellationToken)
        {
            OnPublished = Count,
        };

        async Task GiveWayAsync()
        {
            await (GiveWay?.Invoke() ?? Task.CompletedTask);
            await (giveWay?.Invoke() ?? Task.CompletedTask);
        }

        void Count(CompactionCounts more)
        {
            lock (_counting)
            {
                Counts += more;
            }
        }
    }

    /// <summary>Does a duty of a pass, unless an earlier one has failed.</summary>
    /// <exception cref="StoreUnavailableException">The store does not answer now. The next pass continues.</exception>
    /// <exception cref="TimeoutException">The store did not answer in time. The next pass continues.</exception>
    /// <exception cref="StoreRefusedException">
    /// The store refuses for good, or refuses something that the whole shard needs.
    /// </exception>
    internal async Task DoAsync(CompactionScope scope, Func<Compactor, CompactionScope, Task> duty)
    {
        try
        {
            if (!scope.HasBegun)
            {
                scope.HasBegun = true;
                await PrepareAsync(scope);
            }

            await (scope.HasEnded ? Task.CompletedTask : duty(this, scope));
        }
        catch (Exception failure)
        {
            scope.HasEnded = true;

            // If an object is missing, another broker has compacted its chunks. The next pass has the newer state.
            if (failure is not MissingException)
            {
                throw;
            }
        }
    }

    /// <inheritdoc cref="Duty.Retention"/>
    internal Task ExpireAsync(CompactionScope scope) =>
        scope.Guard.TryWithoutLimitAsync(() => _retention.ExpireIfDueAsync(scope));

    /// <inheritdoc cref="Duty.Merging"/>
    internal Task MergeAsync(CompactionScope scope) =>
        scope.Guard.TryWithoutLimitAsync(() => _merging.MergeIfDueAsync(scope));

    /// <inheritdoc cref="Duty.RetentionInChunks"/>
    internal Task ExpireInChunksAsync(CompactionScope scope) =>
        scope.Guard.TryWithoutLimitAsync(() => _retention.ExpireInsideAsync(scope, isExact: false));

    /// <inheritdoc cref="Duty.Compaction"/>
    internal async Task CompactAsync(CompactionScope scope)
    {
        await scope.Guard.TryWithoutLimitAsync(() => _eraser.EraseBeforeCleaningAsync(scope));
        await scope.Guard.TryWithoutLimitAsync(() => _keys.CleanDueAsync(scope, scope.Cleanups()));
        if (scope.Counts.PartitionsCleaned > 0)
        {
            // Only compacted pages move into branches.
            await scope.Guard.TryWithoutLimitAsync(() => _shelves.ShelveAsync(scope, _options.Limits));
        }

        MergingWaitsForSpace = scope.Space is { IsRetained: true, Postponed: > 0 };
        await scope.Guard.TryWithoutLimitAsync(() => _eraser.EraseIfDueAsync(scope));

        // A collection that has interrupted this duty was held back by it, and could not date its erasure.
        await (scope.CollectsAsOfMs < long.MaxValue ? CollectAsync(scope) : Task.CompletedTask);
    }

    /// <inheritdoc cref="Duty.EarlyErasure"/>
    internal Task EraseEarlyAsync(CompactionScope scope) =>
        scope.Guard.TryWithoutLimitAsync(() => _eraser.EraseEarlyAsync(scope));

    /// <inheritdoc cref="Duty.GarbageCollection"/>
    internal async Task CollectAsync(CompactionScope scope)
    {
        // The segments of running jobs are not committed yet, and must not pass for strays.
        var keepsJobsMs = (_keys.NamesFromMs + _options.KeptMs) ?? long.MaxValue;
        scope.CollectsAsOfMs = Math.Min(_eraser.CollectsAsOfMs(scope), keepsJobsMs);
        var deleter = new ObjectDeleter(scope, _options.DeletingTime) { NewBytes = _tally.LastBacklogBytes };
        await scope.Guard.TryWithoutLimitAsync(() => _shelves.CollectAsync(scope, _merger, deleter));
        if (deleter.HasLeftSome)
        {
            OnBacklog?.Invoke();
        }

        await _trimmer.TrimAsync(scope.Token);
    }

    /// <summary>The entries and data objects that merging will read. May be called at any time.</summary>
    internal HashSet<ChunkSource> FindUnmerged()
    {
        var (replica, withinMs) = (_shard.Replica, (long)_options.NoGainWithin.TotalMilliseconds);
        var state = withinMs > 0
            ? ExpiryPlan.withoutExpiring(new Cleanups(_shard.CleanupOf), replica.NowMs, withinMs, replica.Current.State)
            : replica.Current.State;
        return MergeRouting.unmergedSources(_options.Limits, state);
    }

    /// <inheritdoc cref="Duties.overdue"/>
    internal OverdueDuties FindOverdue(DutyCalendar calendar) =>
        Duties.overdue(calendar, new Cleanups(_shard.CleanupOf), _shard.Replica.NowMs, _shard.Replica.Current.State);

    /// <summary>Runs a pass that only frees space on the disk. Fails as a usual pass does.</summary>
    internal Task<CompactionCounts> MakeRoomAsync(DiskRoom disk, CancellationToken cancellationToken) =>
        InScopeAsync(scope => _roomMaker.MakeAsync(scope, disk, isErasing: false), cancellationToken);

    /// <summary>Whether records have expired that no recovery window keeps. Walks all partitions.</summary>
    internal bool CanFreeByRetention()
    {
        using var scope = BeginPass(giveWay: null, onCounted: null, CancellationToken.None);
        return _options.History() == TimeSpan.Zero
            && ExpiryPlan.expired(scope.Cleanups(), scope.NowMs, scope.State).Length > 0;
    }

    /// <summary>Writes the entry after which a standby may delete its own strays. May be called at any time.</summary>
    /// <param name="namedMs">The time in a stray's name. Null stands for all strays, without grace or history.</param>
    /// <param name="cancellationToken">Abandons the work.</param>
    internal Task ForbidStraysAsync(long? namedMs, CancellationToken cancellationToken)
    {
        var options = namedMs is null ? _options with { Grace = default, History = static () => default } : _options;
        return InScopeAsync(
            scope => new GarbageCollector(scope, options, new(scope)).ForbidAsync(namedMs ?? 0), cancellationToken);
    }

    /// <summary>Notes that the replica has read its log for the first time. No pass may run meanwhile.</summary>
    internal void OnLogRead()
    {
        var (now, lastEntry) = (_options.TimeProvider.GetUtcNow(), _shard.Replica.Current.EntryNumber);

        // Linked log files look unmerged until a run has recognized them.
        _tally.Begin(lastEntry, _linker is null ? FreshBytes : 0);
        _shard.Claim.Begin();
        _trimmer.TrimsSince = now;
        _eraser.Begin(_shard.Replica.Current, _options.CreatedAtMs ?? 0, now);
    }

    private async Task<CompactionCounts> InScopeAsync(
        Func<CompactionScope, Task> work,
        CancellationToken cancellationToken,
        Action<CompactionCounts>? onCounted = null)
    {
        using var scope = BeginPass(giveWay: null, onCounted, cancellationToken);
        try
        {
            if (_linker is not null)
            {
                await _linker.RecognizeAsync(scope);
            }

            await work(scope);
        }
        catch (MissingException)
        {
            // Another broker has compacted the same chunks, and their objects are deleted. The next pass begins with
            // the newer state.
        }

        return scope.Counts;
    }

    private async Task PrepareAsync(CompactionScope scope)
    {
        // A shard that was added has an empty state until its first use, so the pass would find no work.
        await (scope.Replica.IsRead ? Task.CompletedTask : scope.Replica.CatchUpAsync(_options.StoreTimeout));
        await (_linker?.RecognizeAsync(scope) ?? Task.CompletedTask);
        scope.RestLeft = _options.MostRest;
        await scope.Guard.TryWithoutLimitAsync(() => scope.Space.FindRetentionAsync(scope.Token));
    }
}
