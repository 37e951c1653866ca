using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Guards;
using Tansu.Log;

namespace Tansu.Engine;

using CatalogReplica = Replica<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>;

/// <summary>
/// The catalog as this broker sees it. Brings the shards in line with it: with its retention epoch and its deleted
/// topics. The catalog's event is the decision, so any broker can do the rest after a crash. Safe to use from any
/// thread. Each asynchronous call throws <see cref="TimeoutException"/> if the store does not answer in time.
/// </summary>
internal sealed class CatalogLog(CatalogReplica replica, LogGuard? guard, ShardSet shards, long storeTimeline)
{
    /// <summary>The state has every change from before this time. A frozen clock only makes it earlier.</summary>
    private long _completeAtMs = replica.NowMs;

    public CatalogReplica Replica => replica;

    /// <summary>Keeps downtime out of retention's wait for tables.</summary>
    public required BacklogClock Backlogs { get; init; }

    /// <summary>Marks the log; null for a store without marks.</summary>
    public LogGuard? Guard => guard;

    /// <summary>The newest committed state whose shards this broker has opened.</summary>
    public CatalogState State => shards.Catalog!;

    /// <summary>The newest entry that this broker knows.</summary>
    public long EntryNumber => replica.Current.EntryNumber;

    /// <summary>
    /// Submits a command. After a change that keeps more, all shards refuse earlier plans to destroy when this returns.
    /// </summary>
    public async Task<CatalogReply> SubmitAsync(CatalogCommand command, TimeSpan timeout)
    {
        var reply = await replica.SubmitAsync(command, Payload.None, timeout);
        await shards.KeepUpAsync(timeout);
        await (Protection.awaitsShards(command) ? SpreadEpochAsync(shards.All, timeout) : Task.CompletedTask);
        return reply;
    }

    /// <summary>Submits a command about tables, unless the known state says that it changes nothing.</summary>
    public Task SubmitIfNewAsync(LakeCommand command, TimeSpan timeout) => LakeRules.decide(State, command).Length > 0
        ? SubmitAsync(CatalogCommand.NewAlterLake(command), timeout)
        : Task.CompletedTask;

    /// <summary>Reads other brokers' entries.</summary>
    public Task CatchUpAsync(TimeSpan timeout) => RefreshAsync(TimeSpan.Zero, timeout);

    /// <summary>Reads other brokers' entries, unless a read since the caller's arrival has done so.</summary>
    public async Task CatchUpForRequestAsync(TimeSpan timeout)
    {
        if (RequestTicket.Current?.ReadArrival is null)
        {
            await CatchUpAsync(timeout);
            return;
        }

        await replica.CatchUpForRequestAsync(timeout);
        await shards.KeepUpAsync(timeout);
    }

    /// <summary>Reads other brokers' entries in the catalog, and then in every shard.</summary>
    public async Task CatchUpWithShardsAsync(TimeSpan timeout)
    {
        await CatchUpAsync(timeout);
        await Task.WhenAll(shards.Select(shard => shard.CatchUpAsync(timeout)));
    }

    /// <summary>Learns an end of the log that is at most this old.</summary>
    public async Task RefreshAsync(TimeSpan maxAge, TimeSpan timeout)
    {
        var nowMs = shards.Select(static shard => shard.Current.TimeMs).Append(replica.NowMs).Max();
        var askedAt = replica.ProvenEnd.Now;
        await replica.RefreshAsync(maxAge, timeout);
        await shards.KeepUpAsync(timeout);
        if (maxAge == TimeSpan.Zero || replica.ProvenEnd.Since(askedAt) > 0)
        {
            Volatile.Write(ref _completeAtMs, nowMs);
        }
    }

    /// <summary>
    /// Checks a topic after a shard has appended its records, which must not be acknowledged if the result is true.
    /// A shard rejects a deleted topic only for an hour, and a suspended broker's catalog can be older than that.
    /// </summary>
    public async ValueTask<bool> WasDeletedBeforeAppendAsync(ClusterShard shard, TopicId topicId, TimeSpan timeout)
    {
        // The entry with which the shard forgot the topic has the time of a broker that was awake.
        if (shard.Replica.Current.TimeMs - Volatile.Read(ref _completeAtMs) > Shard.RemovedTopicMarkMs / 2)
        {
            await CatchUpAsync(timeout);
        }

        var catalog = State;
        if (catalog.TopicsById.ContainsKey(topicId) || catalog.TopicsBeingRemoved.ContainsKey(topicId))
        {
            return false;
        }

        // The append has brought the partition back, and no other step would remove it.
        await shard.Replica.SubmitAsync(ShardCommand.NewRemoveTopics([topicId]), Payload.None, timeout);
        return true;
    }

    /// <summary>Whether a restore keeps a group empty. Reads the log only if the group's offsets suggest so.</summary>
    public async ValueTask<bool> IsPausedAsync(Group group, long nowMs, TimeSpan timeout)
    {
        if (GroupPause.awaitedTopics(nowMs, State, group).Length == 0)
        {
            return false;
        }

        await CatchUpAsync(timeout);
        return GroupPause.isPaused(nowMs, State, group);
    }

    /// <summary>Drops topics that have just been deleted from their shards.</summary>
    public Task RemoveAsync(Topic[] topics, TimeSpan timeout) => TopicRemoval.FinishAsync(
        replica, TopicRemoval.ShardsOf(shards.Settings, topics).Select(index => shards[index]), topics, timeout);

    /// <summary>Drops the topics that are still being removed from all shards: their spreads are not known.</summary>
    public Task FinishRemovalsAsync(TimeSpan timeout) =>
        TopicRemoval.FinishAsync(replica, shards, State.TopicsBeingRemoved.Values, timeout);

    /// <summary>Notes the database's timeline if it is new. After a failover, that begins a leader epoch.</summary>
    public async Task NoteTimelineAsync(TimeSpan timeout)
    {
        if (Rollback.isNewTimeline(State, storeTimeline))
        {
            await CatchUpWithShardsAsync(timeout);
            var ends = Rollback.endsByTopic(State, shards.Select(static shard => shard.Current.State));
            await SubmitAsync(CatalogCommand.NewNoteStoreTimeline(storeTimeline, ends), timeout);
        }
    }

    /// <summary>Raises the retention epoch of those shards that are behind, which keeps older plans out.</summary>
    public async Task SpreadEpochAsync(IEnumerable<ClusterShard> among, TimeSpan timeout)
    {
        RequestTicket.Exempt();
        var epoch = State.RetentionEpoch;
        var command = ShardCommand.NewRaiseShardEpoch(epoch);
        try
        {
            await Task.WhenAll(among
                .Where(shard => shard.Replica.Current.State.RetentionEpoch < epoch)
                .Select(async shard => await shard.Replica.SubmitAsync(command, Payload.None, timeout)));
        }
        catch (StoreUnavailableException full)
        {
            // Callers take a refusal to mean that nothing has changed, and the catalog has.
            throw new TimeoutException(
                $"The configuration change has not reached all shards yet: {full.Message}", full);
        }
    }
}
