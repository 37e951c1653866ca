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

    /// <summary>The limit of garbage collection and the last entry's time, as this broker first read them.</summary>
    private (long CollectedBeforeMs, long TimeMs) _found;

    /// <summary>Whether an erasure has written entries since the log last got an erasure's date.</summary>
    private bool _isUndated;

    /// <summary>Whether a lack of disk space endangers the deadline. For any thread.</summary>
    public bool WaitsForSpace { get; private set; }

    /// <summary>Begins with the state that the replica has read first.</summary>
    public void Begin(Published<ShardState> found, DateTimeOffset now)
    {
        _erasedAt = found.EntryNumber == 0 ? now : null;
        _found = (found.State.ObjectsCollectedBeforeMs, found.TimeMs);
    }

    /// <summary>Erases once in each period, and reports an erasure that stays incomplete.</summary>
    public async Task EraseIfDueAsync(CompactionScope scope)
    {
        var now = scope.Now;
        if (scope.Options.ErasePeriod is not { } period
            || !IsDue(scope.Options, period, now)
            || (now - _triedAt < period / 8 && !HasGainedSpace(scope)))
        {
            return;
        }

        if (scope.Claim.IsLost || scope.SkipsKeys)
        {
            // A collection within this period would tell the next broker that its erasure has run.
            scope.CollectsAsOfMs = scope.Options.CreatedAtMs is { } originMs
                ? Duties.periodStartMs(originMs, period, now.ToUnixTimeMilliseconds()) - 1
                : long.MaxValue;
            if (!scope.Claim.IsLost)
            {
                await EraseAsync(scope, isRequested: false);
            }

            return;
        }

        _triedAt = now;
        var postponed = scope.Space.Postponed;
        var since = _shortage?.Since ?? now;
        _shortage = null;
        if (await EraseAsync(scope, isRequested: false))
        {
            await DateAsync(scope);
            return;
        }

        if (scope.Claim.IsLost)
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

    /// <summary>
    /// Makes garbage of all objects with deleted records, and trims all entries with payloads. Writes nothing unless
    /// something is due or was deleted. Returns whether it has reached all records that were deleted at its start.
    /// </summary>
    /// <param name="scope">The pass.</param>
    /// <param name="isRequested">Whether an operator has asked for the erasure (<c>tansu erase</c>).</param>
    public async Task<bool> EraseAsync(CompactionScope scope, bool isRequested)
    {
        var begun = scope.Now;
        await retention.ExpireAsync(scope, scope.Cleanups());
        var isComplete = await retention.ExpireInsideAsync(scope, isExact: true);
        isComplete &= await merger.MoveFreshAsync(scope, () => scope.State);
        isComplete &= await keys.CleanAllAsync(scope, isRequested || scope.Options.ErasesActiveSegments);

        var deletions = tally.Deletions;
        if (deletions != _erasedDeletions)
        {
            _isUndated = true;
            isComplete &= await scope.Claim.TakeAsync() && await EraseDeletedAsync(scope);
        }

        if (isComplete)
        {
            _erasedAt = scope.SkipsKeys ? _erasedAt : begun;
            _erasedDeletions = deletions;
            _shortage = null;
            WaitsForSpace = false;
        }

        return isComplete;
    }

    /// <summary>
    /// Waits until the state has all entries that are in the log, by a command without events. The replica stores an
    /// entry and counts its deletions before it publishes the state.
    /// </summary>
    private static Task<ShardReply> AwaitCommitsAsync(CompactionScope scope) =>
        scope.SubmitAsync(ShardCommand.NewDeleteRecords([]));

    private bool IsDue(CompactorOptions options, TimeSpan period, DateTimeOffset now)
    {
        if (options.CreatedAtMs is not { } originMs)
        {
            return _erasedAt is null || now - _erasedAt >= period;
        }

        var erasedMs = _erasedAt?.ToUnixTimeMilliseconds()
            ?? Duties.lastErasureMs(originMs, options.KeptMs, _found.CollectedBeforeMs, _found.TimeMs);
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
