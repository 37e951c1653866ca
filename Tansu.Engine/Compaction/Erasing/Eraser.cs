using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Removes the bytes of deleted records from objects and entries that live records still need. Nothing about erasure is
/// stored, so a starting broker dates the last one by the garbage collection that followed it (decision 0089).
/// </summary>
internal sealed class Eraser(
    CommitTally tally,
    Retention retention,
    Merger merger,
    KeyCompaction keys,
    ObjectRewriter rewriter,
    LogTrimmer trimmer)
{
    /// <summary>The value of <see cref="CommitTally.Deletions"/> that the last complete erasure has covered.</summary>
    private long _erasedDeletions;

    /// <summary>The start of the last erasure, complete or not.</summary>
    private DateTimeOffset _triedAt = DateTimeOffset.MinValue;

    /// <summary>While erasure lacks disk space: the start of that, and the portion that is worth a retry.</summary>
    private (DateTimeOffset Since, long WantedBytes)? _shortage;

    /// <summary>The start of the last complete erasure; null if that was another broker's.</summary>
    private DateTimeOffset? _erasedAt;

    /// <summary>The start of the last early erasure.</summary>
    private DateTimeOffset _earlyAt = DateTimeOffset.MinValue;

    /// <summary>Whether an erasure is rewriting objects, and may be letting other duties run.</summary>
    private bool _isRewriting;

    /// <summary>
    /// The limit of garbage collection, the last run and the last entry, as this broker first read them.
    /// </summary>
    private (long CollectedBeforeMs, long RunMs, long EntryMs) _found;

    /// <summary>Whether an erasure has written entries since the log last got an erasure's date.</summary>
    private bool _isUndated;

    /// <summary>Whether a lack of disk space endangers the deadline. For any thread.</summary>
    public bool WaitsForSpace { get; private set; }

    /// <summary>Begins with the state that the replica has read first.</summary>
    public void Begin(Published<ShardState> found, long originMs, DateTimeOffset now)
    {
        _erasedAt = found.EntryNumber == 0 ? now : null;
        _found = (found.State.ObjectsCollectedBeforeMs, Duties.lastRunMs(originMs, found.State), found.TimeMs);
    }

    /// <summary>
    /// The latest time by which garbage may be collected, in milliseconds since 1970. A collection within the period of
    /// a pending erasure would tell the next broker that the erasure has run.
    /// </summary>
    public long CollectsAsOfMs(CompactionScope scope) =>
        scope.Options is { CreatedAtMs: { } originMs, ErasePeriod: { } period } && IsPending(scope)
            ? Duties.periodStartMs(originMs, period, scope.NowMs) - 1
            : long.MaxValue;

    /// <summary>Does the part of a pending erasure that needs no compaction by key, once in each period.</summary>
    public async Task EraseEarlyAsync(CompactionScope scope)
    {
        if (MayBegin(scope) && _earlyAt.ToUnixTimeMilliseconds() <= CollectsAsOfMs(scope))
        {
            _earlyAt = scope.Now;
            await EraseBytesAsync(scope, await ExpireAndMergeAsync(scope));
        }
    }

    /// <summary>
    /// Does that part before a long compaction by key. Afterwards it would move chunks of running jobs, which would
    /// then read their partitions again.
    /// </summary>
    public Task EraseBeforeCleaningAsync(CompactionScope scope) =>
        scope.Options.Guard().IsWaking && MayBegin(scope) && KeyCompaction.HasManyRecords(scope)
            ? EraseEarlyAsync(scope)
            : Task.CompletedTask;

    /// <summary>Erases once in each period, and reports an erasure that stays incomplete.</summary>
    public async Task EraseIfDueAsync(CompactionScope scope)
    {
        if (scope.Options.ErasePeriod is { } period && MayBegin(scope))
        {
            var now = scope.Now;
            try
            {
                await EraseAndReportAsync(scope, period, now);
            }
            finally
            {
                _triedAt = now;
            }
        }
    }

    /// <summary>
    /// Makes garbage of all objects with deleted records, and trims all entries with payloads. Writes nothing unless
    /// something is due or was deleted. Returns whether it has reached all records that were deleted at its start.
    /// </summary>
    public async Task<bool> EraseAsync(CompactionScope scope)
    {
        var begun = scope.Now;
        var isComplete = await ExpireAndMergeAsync(scope);
        isComplete &= scope.MayExpire || scope.IsRequested;
        isComplete &= await keys.CleanAllAsync(scope, scope.IsRequested || scope.Options.ErasesActiveSegments);
        if (!await EraseBytesAsync(scope, isComplete))
        {
            return false;
        }

        _erasedAt = begun;
        return true;
    }

    /// <summary>
    /// Waits until the state has all entries that are in the log, by a command without events. The replica stores an
    /// entry and counts its deletions before it publishes the state.
    /// </summary>
    private static Task<ShardReply> AwaitCommitsAsync(CompactionScope scope) =>
        scope.SubmitAsync(ShardCommand.NewDeleteRecords([]));

    private async Task EraseAndReportAsync(CompactionScope scope, TimeSpan period, DateTimeOffset now)
    {
        var postponed = scope.Space.Postponed;
        var since = _shortage?.Since ?? now;
        _shortage = null;
        if (await EraseAsync(scope))
        {
            await DateAsync(scope);
            return;
        }

        if (scope.Claim.IsLost || !scope.MayExpire)
        {
            return;
        }

        if (scope.Space.Postponed > postponed)
        {
            // Unless the originals are retained, an emergency run frees their space within seconds.
            _shortage = (since, scope.Space.MeasurePortion() + (scope.Options.JobBytes / 4));
            WaitsForSpace = scope.Space.IsRetained || now - since >= period / 4;
        }
        else
        {
            WaitsForSpace = false;
            scope.Options.OnNotice?.Invoke(
                $"log {scope.Log.Name}: some deleted records are not erased yet; if this repeats, run tansu check");
        }
    }

    private bool MayBegin(CompactionScope scope) => IsPending(scope) && !_isRewriting && !scope.Claim.IsLost;

    /// <summary>Whether this period's erasure is running or still has to, and does not wait for a retry.</summary>
    private bool IsPending(CompactionScope scope) => scope.Options.ErasePeriod is { } period
        && IsDue(scope.Options, period, scope.Now)
        && (scope.Now - _triedAt >= period / 8 || HasGainedSpace(scope));

    private async Task<bool> ExpireAndMergeAsync(CompactionScope scope)
    {
        await retention.ExpireAsync(scope, scope.Cleanups());
        var isComplete = await retention.ExpireInsideAsync(scope, isExact: true);
        return await merger.MoveFreshAsync(scope, () => scope.State) && isComplete;
    }

    /// <summary>
    /// Erases the records that are deleted by now. Returns whether this and the earlier steps are complete.
    /// </summary>
    private async Task<bool> EraseBytesAsync(CompactionScope scope, bool isComplete)
    {
        var deletions = tally.Deletions;
        if (deletions != _erasedDeletions)
        {
            _isUndated = true;
            _isRewriting = true;
            try
            {
                isComplete &= await scope.Claim.TakeAsync() && await EraseDeletedAsync(scope);
            }
            finally
            {
                _isRewriting = false;
            }
        }

        if (isComplete)
        {
            _erasedDeletions = deletions;
            _shortage = null;
            WaitsForSpace = false;
        }

        return isComplete;
    }

    private bool IsDue(CompactorOptions options, TimeSpan period, DateTimeOffset now)
    {
        if (options.CreatedAtMs is not { } originMs)
        {
            return _erasedAt is null || now - _erasedAt >= period;
        }

        var erasedMs = _erasedAt?.ToUnixTimeMilliseconds()
            ?? Duties.lastErasureMs(originMs, options.KeptMs, _found.CollectedBeforeMs, _found.RunMs, _found.EntryMs);
        return erasedMs < Duties.periodStartMs(originMs, period, now.ToUnixTimeMilliseconds());
    }

    /// <summary>Commits a collection even without garbage, if that saves the next broker reading records.</summary>
    private async Task DateAsync(CompactionScope scope)
    {
        if (_isUndated
            && scope.Options.CreatedAtMs is not null
            && KeyCompaction.Compacted(scope.State, scope.Cleanups()).Any())
        {
            await new GarbageCollector(scope, scope.Options, new(scope)).ForbidAsync(namedMs: 0);
        }

        _isUndated = false;
    }

    private bool HasGainedSpace(CompactionScope scope) =>
        _shortage is { } shortage && scope.Space.MeasurePortion() >= shortage.WantedBytes;

    private async Task<bool> EraseDeletedAsync(CompactionScope scope)
    {
        await AwaitCommitsAsync(scope);
        var starts = scope.State.Partitions
            .Where(static item => ErasurePlan.hasRecordsBefore(item.Value.LogStartOffset, item.Value))
            .Select(static item => (item.Key, item.Value.LogStartOffset))
            .ToArray();
        var below = await scope.Log.SealAsync(scope.Replica.Current.EntryNumber + 1, scope.Token);
        await AwaitCommitsAsync(scope);
        await merger.MoveFreshAsync(scope, () => scope.State);
        var areRewritten = await rewriter.RewriteAllAsync(scope);
        return await trimmer.CondemnAsync(below)
            && areRewritten
            && !starts.Any(one => ErasurePlan.hasRecordsBefore(one.LogStartOffset, scope.PartitionOf(one.Key)));
    }
}
