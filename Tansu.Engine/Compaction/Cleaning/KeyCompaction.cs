using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>Chooses the partitions that a pass compacts by key, and has each of them cleaned.</summary>
/// <param name="pace">Rests after each partition.</param>
internal sealed class KeyCompaction(Pace pace)
{
    /// <summary>
    /// Partitions that could not be compacted by key, and until when they are skipped. Otherwise each pass would repeat
    /// all the work before the unreadable record.
    /// </summary>
    private readonly Dictionary<TopicPartition, DateTimeOffset> _leftAlone = [];

    /// <summary>For compacted partitions: the end of the compacted part, and the last erasure's progress.</summary>
    private readonly Dictionary<TopicPartition, (long CleanedToOffset, CleaningProgress Progress)> _erased = [];

    private readonly ActiveSegments _active = new();

    /// <summary>Finds the partitions that are due by their settings. Writes nothing.</summary>
    public async Task<List<TopicPartition>> FindDueAsync(CompactionScope scope, Cleanups cleanup)
    {
        var now = scope.Now;
        foreach (var (key, _) in _leftAlone.Where(item => now >= item.Value))
        {
            _leftAlone.Remove(key);
        }

        _active.ForgetRemoved(scope.State);
        var due = new List<TopicPartition>();
        foreach (var key in Compacted(scope, cleanup).Where(key => !_leftAlone.ContainsKey(key)))
        {
            if (!await scope.Guard.TryIntactAsync(key, () => CheckAsync(key, cleanup.Invoke(key.TopicId).Value)))
            {
                _leftAlone[key] = now + (scope.Options.Grace / 4);
            }
        }

        return due;

        async Task<bool> CheckAsync(TopicPartition key, Cleanup rules)
        {
            var active = await _active.FindAsync(scope, key, rules);
            if (SegmentRolls.cleaning(rules, scope.NowMs, key, scope.PartitionOf(key), active).IsSome)
            {
                due.Add(key);
            }

            return true;
        }
    }

    /// <summary>Compacts the partitions that are due by their settings.</summary>
    public async Task CleanDueAsync(CompactionScope scope, Cleanups cleanup)
    {
        var all = await FindDueAsync(scope, cleanup);
        var now = scope.Now;
        var nowMs = now.ToUnixTimeMilliseconds();
        var cleaner = new PartitionCleaner(scope, cleanup);
        foreach (var (index, key) in all.Index())
        {
            await scope.GiveWayAsync();
            await pace.RunAsync(scope, all.Count - index, async () =>
            {
                if (!await scope.Guard.TryAsync(() => CleanAsync(key, cleanup.Invoke(key.TopicId).Value)))
                {
                    _leftAlone[key] = now + (scope.Options.Grace / 4);
                }
            });
        }

        async Task CleanAsync(TopicPartition key, Cleanup rules)
        {
            try
            {
                var active = await _active.FindAsync(scope, key, rules);

                // If the keys do not fit into memory, the partition takes several passes.
                while (SegmentRolls.cleaning(rules, nowMs, key, scope.PartitionOf(key), active).TryGet(out var due)
                    && await scope.Claim.TakeAsync()
                    && await cleaner.CleanAsync(due))
                {
                }
            }
            catch (RecordFormatException damaged)
            {
                scope.TellDamaged(key, damaged);
            }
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
        var cleaner = new PartitionCleaner(scope, cleanup);
        var all = Compacted(scope, cleanup);
        var isComplete = true;

        // Begin anywhere, or a broker that always stops early would never reach the last partitions.
        var first = new Random((int)scope.NowMs).Next(all.Length);
        foreach (var (index, key) in all[first..].Concat(all[..first]).Index())
        {
            await scope.GiveWayAsync();
            await pace.RunAsync(scope, all.Length - index, async () => isComplete &=
                await scope.Guard.TryIntactAsync(key, () => CleanAsync(key, cleanup.Invoke(key.TopicId).Value)));
        }

        return isComplete;

        async Task<bool> CleanAsync(TopicPartition key, Cleanup rules)
        {
            var active = includesActive ? null : await _active.FindAsync(scope, key, rules);
            var activeOffset = active?.BaseOffset ?? long.MaxValue;

            // Leave out records that come meanwhile, or a busy partition would never be done.
            var (endOffset, isNew) = (long.MaxValue, true);
            while (isNew
                && CompactionPlan.cleanable(rules, scope.NowMs, key, scope.PartitionOf(key)).TryGet(out var part))
            {
                endOffset = Math.Min(endOffset, part.EndOffset);
                var (knownOffset, progress) = _erased.GetValueOrDefault(key);
                var known = knownOffset == scope.PartitionOf(key).CleanedToOffset ? progress : default;
                isNew = PartitionCleaner.FirstNewOffset(part, activeOffset, known) < endOffset;
                if (!isNew && known.NextHorizonMs > scope.NowMs)
                {
                    break;
                }

                // A claim is a write, and a search for tombstones in the active segment often leads to no other.
                var needsClaim = isNew && part.DirtyFromOffset < activeOffset;
                if ((needsClaim && !await scope.Claim.TakeAsync())
                    || !await cleaner.CleanAsync(part, activeOffset, known))
                {
                    return false;
                }

                _erased[key] = (scope.PartitionOf(key).CleanedToOffset, cleaner.Progress);
            }

            return true;
        }
    }

    /// <summary>The partitions of compacted topics.</summary>
    public static IEnumerable<TopicPartition> Compacted(ShardState state, Cleanups cleanup) => state.Partitions
        .Select(static item => item.Key)
        .Where(key => cleanup.Invoke(key.TopicId).TryGet(out var rules) && rules.Compacts);

    private static TopicPartition[] Compacted(CompactionScope scope, Cleanups cleanup) =>
        scope.SkipsKeys ? [] : [.. Compacted(scope.State, cleanup)];
}
