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

    /// <summary>For compacted partitions: the end of the compacted part, and when its next tombstone may go.</summary>
    private readonly Dictionary<TopicPartition, (long CleanedToOffset, long AtMs)> _horizons = [];

    /// <summary>Compacts the partitions that are due by their settings.</summary>
    public async Task CleanDueAsync(CompactionScope scope, Cleanups cleanup)
    {
        var now = scope.Now;
        var nowMs = now.ToUnixTimeMilliseconds();
        foreach (var (key, _) in _leftAlone.Where(item => now >= item.Value))
        {
            _leftAlone.Remove(key);
        }

        var cleaner = new PartitionCleaner(scope, cleanup);
        var all = CompactionPlan.cleanings(cleanup, nowMs, scope.State);
        foreach (var (index, key) in all.Index())
        {
            await scope.GiveWayAsync();
            if (_leftAlone.ContainsKey(key))
            {
                continue;
            }

            await pace.RunAsync(scope, all.Length - index, async () =>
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
                // If the keys do not fit into memory, the partition takes several passes.
                while (CompactionPlan.cleaning(rules, nowMs, key, scope.PartitionOf(key)).TryGet(out var due)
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
    public async Task<bool> CleanAllAsync(CompactionScope scope)
    {
        _horizons.ForgetRemoved(scope.State);
        var cleanup = scope.Cleanups();
        var cleaner = new PartitionCleaner(scope, cleanup);
        var all = scope.State.Partitions
            .Select(static item => item.Key)
            .Where(key => cleanup.Invoke(key.TopicId).TryGet(out var rules) && rules.Compacts)
            .ToArray();
        var isComplete = true;
        foreach (var (index, key) in all.Index())
        {
            await scope.GiveWayAsync();
            await pace.RunAsync(scope, all.Length - index, async () => isComplete &=
                await scope.Guard.TryIntactAsync(key, () => CleanAsync(key, cleanup.Invoke(key.TopicId).Value)));
        }

        return isComplete;

        async Task<bool> CleanAsync(TopicPartition key, Cleanup rules)
        {
            // Leave out records that come meanwhile, or a busy partition would never be done.
            var (endOffset, isNew) = (long.MaxValue, true);
            while (isNew
                && CompactionPlan.cleanable(rules, scope.NowMs, key, scope.PartitionOf(key)).TryGet(out var part))
            {
                endOffset = Math.Min(endOffset, part.EndOffset);
                isNew = part.DirtyFromOffset < endOffset;
                var (knownOffset, horizonMs) = _horizons.GetValueOrDefault(key);
                if (!isNew && knownOffset == scope.PartitionOf(key).CleanedToOffset && horizonMs > scope.NowMs)
                {
                    break;
                }

                if ((isNew && !await scope.Claim.TakeAsync()) || !await cleaner.CleanAsync(part))
                {
                    return false;
                }

                _horizons[key] = (scope.PartitionOf(key).CleanedToOffset, cleaner.NextHorizonMs);
            }

            return true;
        }
    }
}
