using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Removes the bytes of deleted records from objects and entries that live records still need. Nothing about erasure is
/// stored, so a broker that takes over a shard begins with one.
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

    /// <summary>Whether a lack of disk space endangers the deadline. For any thread.</summary>
    public bool WaitsForSpace { get; private set; }

    /// <summary>The start of the last complete erasure.</summary>
    public DateTimeOffset ErasedAt { get; set; }

    /// <summary>Erases if the period has passed, and reports an erasure that stays incomplete.</summary>
    public async Task EraseIfDueAsync(CompactionScope scope)
    {
        var now = scope.Now;
        if (scope.Options.ErasePeriod is not { } period
            || now - ErasedAt < period
            || (now - _triedAt < period / 8 && !HasGainedSpace(scope))
            || scope.Claim.IsLost)
        {
            return;
        }

        _triedAt = now;
        var postponed = scope.Space.Postponed;
        var since = _shortage?.Since ?? now;
        _shortage = null;
        if (await EraseAsync(scope, isRequested: false) || scope.Claim.IsLost)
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
            isComplete &= await scope.Claim.TakeAsync() && await EraseDeletedAsync(scope);
        }

        if (isComplete)
        {
            (ErasedAt, _erasedDeletions) = (begun, deletions);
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
