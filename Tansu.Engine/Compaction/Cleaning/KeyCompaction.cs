using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>Chooses the partitions that a pass compacts by key, and plans the cleaning of each.</summary>
/// <param name="pace">Rests between jobs.</param>
/// <param name="helpers">Returns the brokers that take jobs.</param>
internal sealed class KeyCompaction(Pace pace, Func<IReadOnlyList<IMergeHelper>>? helpers)
{
    /// <summary>
    /// Partitions that could not be compacted by key, and until when they are skipped. Otherwise each pass would repeat
    /// all the work before the unreadable record.
    /// </summary>
    private readonly Dictionary<TopicPartition, DateTimeOffset> _leftAlone = [];

    /// <summary>For compacted partitions: the end of the compacted part, and the last erasure's progress.</summary>
    private readonly Dictionary<TopicPartition, (long CleanedToOffset, CleaningProgress Progress)> _erased = [];

    private readonly ActiveSegments _active = new();
    private CleaningJobs? _jobs;

    /// <inheritdoc cref="CleaningJobs.NamesFromMs"/>
    public long? NamesFromMs => _jobs?.NamesFromMs;

    /// <summary>The partitions of compacted topics.</summary>
    public static IEnumerable<TopicPartition> Compacted(ShardState state, Cleanups cleanup) => state.Partitions
        .Select(static item => item.Key)
        .Where(key => cleanup.Invoke(key.TopicId).TryGet(out var rules) && rules.Compacts);

    /// <summary>Whether the compacted topics have more records than one job of small partitions.</summary>
    public static bool HasManyRecords(CompactionScope scope) =>
        scope.Options.MemoryBytes / 4 < Compacted(scope.State, scope.Cleanups()).Select(scope.PartitionOf).Sum(
            static one => one.Pages.Sum(static page => page.RecordBytes)
                + one.Chunks.Sum(static chunk => (long)chunk.Length));

    /// <summary>Compacts the partitions that are due by their settings.</summary>
    public async Task CleanDueAsync(CompactionScope scope, Cleanups cleanup)
    {
        var now = scope.Now;
        foreach (var (key, _) in _leftAlone.Where(item => now >= item.Value))
        {
            _leftAlone.Remove(key);
        }

        var keys = InOrder(scope, cleanup).Where(key => !_leftAlone.ContainsKey(key)).ToArray();
        var planner = new DuePlanner(this, scope, cleanup, await _active.FindAsync(scope, keys, cleanup));
        var due = Array.FindAll(keys, planner.IsDue);
        if (due.Length > 0 && await scope.Claim.TakeAsync())
        {
            scope.HasWork = true;
            await CleanAsync(scope, cleanup, planner, due);
        }
    }

    /// <summary>
    /// Compacts wherever a record is new or a tombstone may go, whatever <c>min.cleanable.dirty.ratio</c> says. Returns
    /// whether it has reached all partitions.
    /// </summary>
    /// <param name="scope">The pass.</param>
    /// <param name="includesActive">Whether active segments lose replaced values, and not only deleted keys.</param>
    public async Task<bool> CleanAllAsync(CompactionScope scope, bool includesActive)
    {
        _erased.ForgetRemoved(scope.State);
        var cleanup = scope.Cleanups();
        var all = InOrder(scope, cleanup);

        // Begin anywhere, or a broker that always stops early would never reach the last partitions.
        var first = new Random((int)scope.NowMs).Next(all.Length);
        var active = includesActive
            ? all.ToDictionary(static key => key, static _ => default(ActiveSegment))
            : await _active.FindAsync(scope, all, cleanup);
        var readable = all[first..].Concat(all[..first]).Where(active.ContainsKey).ToArray();
        return await CleanAsync(scope, cleanup, new ErasurePlanner(this, scope, cleanup, active), readable)
            && readable.Length == all.Length;
    }

    /// <summary>Orders partitions as segments do, so that a job reads neighbours with one request.</summary>
    private static TopicPartition[] InOrder(CompactionScope scope, Cleanups cleanup) =>
        [.. Compacted(scope.State, cleanup).OrderBy(static key => (key.TopicId.Value, key.Partition))];

    /// <summary>The offset from which records have yet to be indexed.</summary>
    private static long FirstNewOffset(Cleaning cleaning, long activeOffset, CleaningProgress known) =>
        cleaning.DirtyFromOffset < activeOffset
            ? cleaning.DirtyFromOffset
            : Math.Max(cleaning.DirtyFromOffset, known.IndexedToOffset);

    private static async Task<CleaningPart?> PartOfAsync(
        CompactionScope scope, Cleanup rules, Cleaning cleaning, long activeOffset, CleaningProgress known)
    {
        var rule = new CleaningRule
        {
            NowMs = scope.NowMs,
            LatestMs = scope.LatestMs,
            DeleteRetentionMs = rules.DeleteRetentionMs,
            FirstDirtyOffset = FirstNewOffset(cleaning, activeOffset, known),
            ActiveOffset = activeOffset,
            EndOffset = cleaning.EndOffset,
            AlwaysKeepOffset = cleaning.LastOffset,
        };
        if (rule.FirstDirtyOffset <= cleaning.Planned.LogStartOffset)
        {
            // The job indexes all records, so it finds every tombstone by itself.
            known = new(0, NextHorizonMs: long.MaxValue, EndsWithTombstone: false);
        }

        var partition = await scope.Reader.Index.WithAbortedAsync(cleaning.Planned, 0, rule.EndOffset, scope.Token);
        var aborted = PartitionModule.abortedBetween(0, rule.EndOffset, partition);
        return new CleaningPart(cleaning.Partition, cleaning.Pages, cleaning.Chunks, aborted, rule, known);
    }

    private async Task<bool> CleanAsync(
        CompactionScope scope, Cleanups cleanup, ICleaningPlanner planner, TopicPartition[] keys)
    {
        await using var jobs = new CleaningJobs(scope, cleanup, helpers);
        _jobs = jobs;
        return await new CleaningQueue(scope, cleanup, planner, jobs, pace).RunAsync(keys);
    }

    /// <summary>
    /// Plans by the topics' settings. A partition whose keys do not fit into memory takes several jobs.
    /// </summary>
    private sealed class DuePlanner(
        KeyCompaction owner, CompactionScope scope, Cleanups cleanup, Dictionary<TopicPartition, ActiveSegment?> active)
        : ICleaningPlanner
    {
        private readonly ShardState _first = scope.State;

        public bool IsDue(TopicPartition key)
        {
            if (!active.ContainsKey(key))
            {
                OnUnreadable(key);
            }

            return active.ContainsKey(key) && FindDue(key) is not null;
        }

        public Task<CleaningPart?> PlanAsync(TopicPartition key) => FindDue(key) is { } due
            ? PartOfAsync(scope, cleanup.Invoke(key.TopicId).Value, due, long.MaxValue, known: default)
            : Task.FromResult<CleaningPart?>(null);

        // Leave out records that come meanwhile, or a busy partition would never be done.
        public bool OnCleaned(CleaningPart part, CleaningProgress progress) => progress.IndexedToOffset
            < Math.Min(part.Rule.EndOffset, Shard.partition(part.Partition, _first).HighWatermark);

        public void OnUnreadable(TopicPartition key) => owner._leftAlone[key] = scope.Now + (scope.Options.Grace / 4);

        private Cleaning? FindDue(TopicPartition key) => SegmentRolls
            .cleaning(cleanup.Invoke(key.TopicId).Value, scope.NowMs, key, scope.PartitionOf(key), active[key])
            .TryGet(out var due) ? due : null;
    }

    /// <summary>Plans for an erasure: first the new records, and then the tombstones whose time is up.</summary>
    private sealed class ErasurePlanner(
        KeyCompaction owner, CompactionScope scope, Cleanups cleanup, Dictionary<TopicPartition, ActiveSegment?> active)
        : ICleaningPlanner
    {
        /// <summary>
        /// The ends of the first plans. Later records are left out, or a busy partition would never end.
        /// </summary>
        private readonly Dictionary<TopicPartition, long> _ends = [];

        public Task<CleaningPart?> PlanAsync(TopicPartition key)
        {
            var (rules, partition) = (cleanup.Invoke(key.TopicId).Value, scope.PartitionOf(key));
            if (!CleaningPlan.cleanable(rules, scope.NowMs, key, partition).TryGet(out var cleaning))
            {
                return Task.FromResult<CleaningPart?>(null);
            }

            _ends[key] = Math.Min(_ends.GetValueOrDefault(key, long.MaxValue), cleaning.EndOffset);
            var activeOffset = active[key]?.BaseOffset ?? long.MaxValue;
            var (knownOffset, progress) = owner._erased.GetValueOrDefault(key);
            var known = knownOffset == partition.CleanedToOffset ? progress : default;
            var isNew = FirstNewOffset(cleaning, activeOffset, known) < _ends[key];
            return isNew || (known.NextHorizonMs <= scope.NowMs && cleaning.EndOffset > 0)
                ? PartOfAsync(scope, rules, cleaning, activeOffset, known)
                : Task.FromResult<CleaningPart?>(null);
        }

        public bool OnCleaned(CleaningPart part, CleaningProgress progress)
        {
            owner._erased[part.Partition] = (scope.PartitionOf(part.Partition).CleanedToOffset, progress);
            return part.Rule.FirstDirtyOffset < _ends[part.Partition];
        }

        public void OnUnreadable(TopicPartition key)
        {
            // The erasure is incomplete, and is repeated.
        }
    }
}
