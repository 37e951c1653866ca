using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Moves log start offsets over the records that have expired by their age or their size.</summary>
internal sealed class Retention
{
    private readonly FirstChunkExpiry _expiry = new();

    /// <summary>Groups index pages anew where that is due, and applies retention inside the opened branches.</summary>
    public static async Task RegroupAsync(CompactionScope scope, Cleanups cleanup) =>
        await DeleteAsync(scope, cleanup, await new PageGrouper(scope).GroupAsync(cleanup, scope.NowMs));

    /// <summary>Claims the shard and applies retention, if there is anything to delete or regroup.</summary>
    public async Task ExpireIfDueAsync(CompactionScope scope)
    {
        var (cleanup, state) = (scope.Cleanups(), scope.State);
        var isDue = ExpiryPlan.expired(cleanup, scope.NowMs, state).Length > 0
            || ShelvingPlan.toRegroup(scope.Options.Shelving, cleanup, state).Length > 0;
        if (isDue && await scope.Claim.TakeAsync())
        {
            scope.HasWork = true;
            await ExpireAsync(scope, cleanup);
        }
    }

    /// <summary>Deletes whole chunks and index pages that have expired.</summary>
    public async Task ExpireAsync(CompactionScope scope, Cleanups cleanup)
    {
        var (state, nowMs) = (scope.State, scope.NowMs);
        var expired = ExpiryPlan.expired(cleanup, nowMs, state);
        await DeleteAsync(scope, cleanup, expired);
        _expiry.NoteDeleted(expired, state, cleanup, nowMs);
        await RegroupAsync(scope, cleanup);
    }

    /// <summary>Deletes expired records that share their chunk or index page with newer ones.</summary>
    /// <returns>False if some could not be read, or another broker has claimed the shard.</returns>
    public async Task<bool> ExpireInsideAsync(CompactionScope scope, bool isExact)
    {
        if (scope.Claim.IsLost)
        {
            return false;
        }

        var (failedReads, cleanup) = (scope.Guard.FailedReads, scope.Cleanups());
        var expired = await _expiry.FindAsync(scope, cleanup, isExact);

        // Records that a table lacks stay for now.
        expired.RemoveAll(one => !TableHas(cleanup, one));
        if (expired.Count > 0 && !await scope.Claim.TakeAsync())
        {
            return false;
        }

        await DeleteAsync(scope, cleanup, expired);
        return scope.Guard.FailedReads == failedReads;
    }

    /// <summary>Whether the records need not wait for a table.</summary>
    private static bool TableHas(Cleanups cleanup, RecordsToDelete records) => records.BeforeOffset
        <= CleanupModule.limit(cleanup.Invoke(records.Partition.TopicId), records.Partition, records.BeforeOffset);

    /// <summary>Deletes records that the planned settings let expire, unless their topic keeps more by now.</summary>
    private static async Task DeleteAsync(CompactionScope scope, Cleanups planned, IEnumerable<RecordsToDelete> all)
    {
        foreach (var expired in all.Chunk(CompactionScope.PartitionsAtOnce))
        {
            Invariant.Require(
                !Invariant.IsChecked || Array.TrueForAll(expired, one => TableHas(planned, one)),
                "retention deletes no record that waits for its table");
            var reply = await scope.DestroyAsync(() =>
            {
                var topics = expired.Select(static one => one.Partition.TopicId).ToHashSet();
                topics.RemoveWhere(id => !planned.StillAllow(id));
                var allowed = Array.FindAll(expired, one => topics.Contains(one.Partition.TopicId));
                return allowed.Length > 0 ? ShardCommand.NewDeleteRecords(allowed) : null;
            });
            if (reply is ShardReply.RecordsDeleted deleted)
            {
                scope.Count(new CompactionCounts { PartitionsCut = deleted.replies.Length });
            }
        }
    }
}
