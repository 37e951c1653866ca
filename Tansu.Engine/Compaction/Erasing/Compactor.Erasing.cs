using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <content>
/// Erasure: removes the bytes of deleted records from objects and entries that live records still need. Nothing about
/// it is stored, so a broker that takes over a shard begins with an erasure.
/// </content>
public sealed partial class Compactor
{
    /// <summary>Two snapshots trim the log. More are needed if another one was being saved.</summary>
    private const int MostSnapshots = 4;

    /// <summary>For compacted partitions: the end of the compacted part, and when its next tombstone may go.</summary>
    private readonly Dictionary<TopicPartition, (long CleanedToOffset, long AtMs)> _horizons = [];

    /// <summary>Grows with each event that may have deleted records.</summary>
    private long _deletions;

    /// <summary>The value of <see cref="_deletions"/> that the last complete erasure has covered.</summary>
    private long _erasedDeletions;

    /// <summary>The start of the last complete erasure.</summary>
    private DateTimeOffset _erasedAt;

    /// <summary>The start of the last erasure, complete or not.</summary>
    private DateTimeOffset _triedAt = DateTimeOffset.MinValue;

    /// <summary>Entries below this number still have to leave the store; 0 for none.</summary>
    private long _eraseBelow;

    /// <summary>
    /// Begins an erasure at once, even if another broker has claimed the shard. Fails as <see cref="PassAsync"/> does.
    /// </summary>
    /// <param name="onCounted">Receives the work, piece by piece.</param>
    /// <param name="cancellationToken">Abandons the erasure.</param>
    /// <returns>
    /// The time for <see cref="FinishErasureAsync"/>. Null if something could not be read, or another broker has
    /// changed the same partitions.
    /// </returns>
    public async Task<long?> BeginErasureAsync(Action<CompactionCounts> onCounted, CancellationToken cancellationToken)
    {
        long? endMs = null;
        await InScopeAsync(async scope =>
        {
            scope.OnCounted = onCounted;
            await ClaimAsync(scope, TimeSpan.Zero);
            Interlocked.Increment(ref _deletions);
            endMs = await EraseWithinRoomAsync(scope, cancellationToken) ? _replica.NowMs : null;
        });
        return endMs;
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
        if (_replica.KeptFrom < _eraseBelow)
        {
            await _replica.ForgetHistoryAsync(cancellationToken);
        }

        if (!await EraseEntriesAsync(isUrgent: true, cancellationToken) || NowMs <= endMs)
        {
            return false;
        }

        await InScopeAsync(scope =>
        {
            scope.OnCounted = onCounted;
            var atOnce = _options with { Grace = TimeSpan.Zero, History = static () => TimeSpan.Zero };
            return CollectAsync(scope, atOnce, StraySearch.All, cancellationToken);
        });

        // The history begins anew with a checkpoint.
        await _replica.TrimAsync(cancellationToken);
        var state = _replica.Current.State;
        return state.Garbage.Values.All(sinceMs => sinceMs > endMs)
            && !Array.Exists(state.Ledger.Parts, part => LedgerModule.hasGarbageBefore(endMs + 1, part));
    }

    private async Task EraseIfDueAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        var now = _options.TimeProvider.GetUtcNow();
        if (_options.ErasePeriod is not { } period
            || now - _erasedAt < period
            || now - _triedAt < period / 8
            || IsClaimedByAnother(scope.State))
        {
            return;
        }

        _triedAt = now;
        if (!await EraseAsync(scope, cancellationToken) && !IsClaimedByAnother(scope.State))
        {
            _options.OnNotice?.Invoke(
                $"log {_log.Name}: some deleted records are not erased yet; if this repeats, run tansu check");
        }
    }

    /// <summary>
    /// Makes garbage of all objects with deleted records, and trims all entries with payloads. Writes nothing unless
    /// something is due or was deleted. Returns whether it has reached all records that were deleted at its start.
    /// </summary>
    private async Task<bool> EraseAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        var begun = _options.TimeProvider.GetUtcNow();
        await ExpireAsync(scope, Cleanups(), cancellationToken);
        var isComplete = await ExpireInsideAsync(scope, isExact: true, cancellationToken);
        isComplete &= await MoveFreshAsync(scope, cancellationToken);
        isComplete &= await CleanAllAsync(scope, cancellationToken);

        var deletions = Interlocked.Read(ref _deletions);
        if (deletions != _erasedDeletions)
        {
            isComplete &= await ClaimAsync(scope) && await EraseDeletedAsync(scope, cancellationToken);
        }

        if (isComplete)
        {
            (_erasedAt, _erasedDeletions) = (begun, deletions);
        }

        return isComplete;
    }

    private async Task<bool> EraseDeletedAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        await AwaitCommitsAsync(scope);
        var starts = scope.State.Partitions
            .Where(static item => ErasurePlan.hasRecordsBefore(item.Value.LogStartOffset, item.Value))
            .Select(static item => (item.Key, item.Value.LogStartOffset))
            .ToArray();
        var below = await _log.SealAsync(_replica.Current.EntryNumber + 1, cancellationToken);
        await AwaitCommitsAsync(scope);
        await MoveFreshAsync(scope, cancellationToken);
        var areRewritten = await RewriteObjectsAsync(scope, cancellationToken);
        for (var saved = 0; saved < MostSnapshots && _replica.TrimBelow < below; saved++)
        {
            await SaveSnapshotAsync(scope);
        }

        _eraseBelow = Math.Min(below, _replica.TrimBelow);
        var state = scope.State;
        return _eraseBelow == below
            && areRewritten
            && !starts.Any(one => ErasurePlan.hasRecordsBefore(one.LogStartOffset, Shard.partition(one.Key, state)));
    }

    /// <summary>
    /// Waits until the state has all entries that are in the log, by a command without events. The replica stores an
    /// entry and counts its deletions before it publishes the state.
    /// </summary>
    private static Task<ShardReply> AwaitCommitsAsync(CompactionScope scope) =>
        scope.SubmitAsync(ShardCommand.NewDeleteRecords([]));

    private async Task<bool> EraseEntriesAsync(bool isUrgent, CancellationToken cancellationToken)
    {
        // Entries that the history keeps go with later trims.
        if (_eraseBelow > 0
            && _eraseBelow <= _replica.KeptFrom
            && await _log.EraseAsync(_eraseBelow, isUrgent, cancellationToken))
        {
            _eraseBelow = 0;
        }

        return _eraseBelow == 0;
    }

    /// <summary>Moves the needed chunks out of objects with deleted bytes; false if some are still needed.</summary>
    private async Task<bool> RewriteObjectsAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        var isComplete = true;
        if (scope.State.Ledger.Parts.Length > 0)
        {
            // The search skips unchanged parts of the ledger, so deleted records first lose their references.
            await RewritePagesAsync(scope, [], [], cancellationToken);
            isComplete = await FreeAsync(scope, TimeSpan.MaxValue, cancellationToken);
        }

        var search = new DeletedBytes(scope, _options, part => TryAsync(scope, part));
        await foreach (var objects in search.FindAsync(cancellationToken))
        {
            await EmptyAsync(scope, objects, search.TimesOf(objects), cancellationToken);
            var state = scope.State;
            var lookup = new LedgerLookup(_reader, state);
            var isRead = await TryAsync(scope, async () =>
            {
                foreach (var name in objects.Order(StringComparer.Ordinal))
                {
                    // A count that waits in the state keeps its object in the store.
                    isComplete &= !state.Objects.ContainsKey(name) && !await lookup.IsNeededAsync(name, cancellationToken);
                }
            });
            isComplete &= isRead;
            await (BetweenPartitions?.Invoke() ?? Task.CompletedTask);
        }

        return isComplete && search.IsComplete;
    }

    /// <summary>Makes garbage of the given objects, whose names have these times.</summary>
    private async Task EmptyAsync(
        CompactionScope scope, HashSet<string> objects, long[] timesMs, CancellationToken cancellationToken)
    {
        await DoAsync(CompactionPlan.rewriteJobs(JobBytes, objects, scope.State), scope, cancellationToken);
        await RewritePagesAsync(scope, objects, timesMs, cancellationToken);
        await FreeAsync(scope, TimeSpan.MaxValue, cancellationToken);
        await Keeper(scope).FileAsync(ShelvingPlan.released(scope.State), cancellationToken);
    }

    /// <summary>
    /// Moves the chunks that index pages list out of the given objects, whose names have these times. Also drops the
    /// records before the log start offsets from the pages.
    /// </summary>
    private async Task RewritePagesAsync(
        CompactionScope scope, HashSet<string> objects, long[] timesMs, CancellationToken cancellationToken)
    {
        var rewriter = new PageRewriter(scope, _options.MemoryBytes / 4);
        var keys = scope.State.Partitions
            .Where(item => item.Value.Pages.Exists(page => IsWanted(item.Value, page)))
            .Select(static item => item.Key)
            .ToArray();
        for (var next = 0; next < keys.Length && await ClaimAsync(scope); next++)
        {
            var begun = _options.TimeProvider.GetTimestamp();
            var key = keys[next];
            await TryAsync(scope, () => RewriteAsync(key, Shard.partition(key, scope.State)));
            await RestAsync(scope, begun, keys.Length - next, cancellationToken);
        }

        bool IsWanted(Partition partition, IndexPage page) =>
            page.BaseOffset < partition.LogStartOffset || (objects.Count > 0 && ShelvingPlan.mayReferTo(timesMs, page));

        async Task RewriteAsync(TopicPartition key, Partition partition)
        {
            Task<Chunk[]?> Copy(Chunk chunk) => CopyAsync(key, chunk);
            await foreach (var page in _reader.WalkAsync(partition.Pages, one => IsWanted(partition, one), cancellationToken))
            {
                await TryIntactAsync(scope, key, () => rewriter.RewriteAsync(key, page, Copy, 0, cancellationToken));
                if (!await ClaimAsync(scope))
                {
                    return;
                }
            }
        }

        async Task<Chunk[]?> CopyAsync(TopicPartition key, Chunk chunk)
        {
            var logStartOffset = Shard.partition(key, scope.State).LogStartOffset;
            if (chunk.LastOffset < logStartOffset)
            {
                return [];
            }

            if (chunk.BaseOffset >= logStartOffset && !objects.Contains(chunk.Source.ObjectName!))
            {
                return null;
            }

            var loaded = (await scope.Loader.LoadAsync([chunk], memory: null, cancellationToken))[0];
            ChunkLoader.Check(loaded);
            scope.Writer.Begin(chunk.Length);
            scope.Writer.AddAll(loaded.Bytes, logStartOffset);
            return scope.Writer.End();
        }
    }

    /// <summary>
    /// Compacts by key wherever a record is new or a tombstone may go, whatever <c>min.cleanable.dirty.ratio</c> says.
    /// </summary>
    private async Task<bool> CleanAllAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        _horizons.ForgetRemoved(scope.State);
        var cleanup = Cleanups();
        var cleaner = new PartitionCleaner(scope, _options, IsAllowed);
        var all = scope.State.Partitions
            .Select(static item => item.Key)
            .Where(key => cleanup.Invoke(key.TopicId).TryGet(out var rules) && rules.Compacts)
            .ToArray();
        var isComplete = true;
        for (var next = 0; next < all.Length; next++)
        {
            await (BetweenPartitions?.Invoke() ?? Task.CompletedTask);
            var begun = _options.TimeProvider.GetTimestamp();
            var (key, rules) = (all[next], cleanup.Invoke(all[next].TopicId).Value);
            isComplete &= await TryIntactAsync(scope, key, () => CleanWholeAsync(key, rules));
            await RestAsync(scope, begun, all.Length - next, cancellationToken);
        }

        return isComplete;

        async Task<bool> CleanWholeAsync(TopicPartition key, Cleanup rules)
        {
            // Leave out records that come meanwhile, or a busy partition would never be done.
            var endOffset = long.MaxValue;
            while (CompactionPlan.cleanable(rules, NowMs, key, Shard.partition(key, scope.State)).TryGet(out var part))
            {
                endOffset = Math.Min(endOffset, part.EndOffset);
                var isNew = part.DirtyFromOffset < endOffset;
                var (knownOffset, horizonMs) = _horizons.GetValueOrDefault(key);
                if (!isNew && knownOffset == CleanedTo(key) && horizonMs > NowMs)
                {
                    break;
                }

                if ((isNew && !await ClaimAsync(scope)) || !await cleaner.CleanAsync(part, rules, cancellationToken))
                {
                    return false;
                }

                _horizons[key] = (CleanedTo(key), cleaner.NextHorizonMs);
                if (!isNew)
                {
                    break;
                }
            }

            return true;
        }

        long CleanedTo(TopicPartition key) => Shard.partition(key, scope.State).CleanedToOffset;
    }

    /// <summary>Runs a step for one partition; false if it fails, or its records are unreadable or damaged.</summary>
    private async Task<bool> TryIntactAsync(CompactionScope scope, TopicPartition key, Func<Task<bool>> step)
    {
        var isDone = false;
        try
        {
            await TryAsync(scope, async () => isDone = await step());
        }
        catch (RecordFormatException damaged)
        {
            scope.Writer.Forget();
            scope.TellDamaged(key, damaged);
        }

        return isDone;
    }
}
