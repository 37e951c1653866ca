using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Restoring;
using Tansu.Engine.Transactions;
using Tansu.Log;

namespace Tansu.Engine.Rollbacks;

/// <summary>
/// Finds what a rollback of the store has lost, before the reloaded broker serves clients. Reports it in the broker's
/// log, and to consumers by a new leader epoch.
/// </summary>
internal sealed class RollbackRecovery(
    ViewBeforeRollback before, CatalogLog catalog, ShardSet shards, PastCluster past, CommonOptions options)
{
    /// <summary>Whether <see cref="ReportAsync"/> has found that commits are lost.</summary>
    public bool HasLoss { get; private set; }

    /// <summary>Compares the store with the earlier view, and reports the difference.</summary>
    /// <exception cref="TimeoutException">The store did not respond in time.</exception>
    public async Task ReportAsync(TimeSpan timeout, CancellationToken token)
    {
        await catalog.CatchUpWithShardsAsync(timeout);
        await HasLostAsync(await past.CatalogAsync(token), before.Catalog, token);
        if (catalog.State.HasSchemaLog)
        {
            await HasLostAsync(await past.SchemasAsync(token), before.Schemas, token);
        }

        var kept = new ShardState[shards.Count];
        for (var index = 0; index < kept.Length; index++)
        {
            kept[index] = await ReadKeptAsync(index, token);
        }

        var losses = Rollback.lostOffsets(before.Cluster, catalog.State, kept);

        // A leader epoch shows a loss even if the entries are trimmed. A missing topic may just have been deleted.
        HasLoss |= Array.Exists(losses, lost => catalog.State.TopicsById.ContainsKey(lost.LostFrom.TopicId));
        if (!HasLoss)
        {
            options.OnNotice?.Invoke("This broker has reloaded the cluster, and found no lost commits.");
            return;
        }

        options.OnNotice?.Invoke(
            "The store has lost its last commits. Records, committed offsets, topics, ACLs and schemas from that time "
            + "may be gone. See \"Store rollbacks\" in docs/operations/corruption.md.");
        foreach (var lost in losses)
        {
            options.OnNotice?.Invoke(
                $"Offsets {lost.FirstLost} to {lost.LastLost} of {lost.LostTopic}-{lost.LostFrom.Partition} were lost "
                + "by the store; new records reuse these offsets.");
        }

        await catalog.SubmitAsync(Rollback.noteOf(before.Cluster, catalog.State, losses), timeout);
    }

    /// <summary>Raises the epoch of producers whose transaction may lack records, so that it cannot commit.</summary>
    /// <exception cref="TimeoutException">The store did not respond in time.</exception>
    public async Task AbortIncompleteAsync(TransactionCoordinator coordinator, TimeSpan timeout)
    {
        var seenUntilMs = before.Shards.Max(static end => end.TimeMs);
        var known = shards.SelectMany(static shard => shard.Current.State.Transactions).ToList();

        // The store may have lost the return of an archived transactional id.
        foreach (var shard in shards.All.Where(_ => !before.Cluster.SeenOpen.IsEmpty))
        {
            await shard.Archive.ScanAsync(
                shard.Replica.Current.State, ArchiveKind.Transactions, seenUntilMs, AddIfSeen, CancellationToken.None);
        }

        await Task.WhenAll(known
            .Where(item => Rollback.mayBeIncomplete(before.Cluster, seenUntilMs, item.Value))
            .Select(item => AbortAsync(item.Key, item.Value)));

        void AddIfSeen(ArchiveRow row)
        {
            if (row is ArchiveRow.OfTransaction one && before.Cluster.SeenOpen.ContainsKey(one.transaction.ProducerId))
            {
                known.Add(new(one.transactionalId, one.transaction));
            }
        }

        async Task AbortAsync(string id, Transaction open)
        {
            // Lost commits have raised the producer's epoch, so a single step could arrive at exactly that epoch.
            while ((await coordinator.InitializeAsync(id, open.TimeoutMs, open.ProducerId, open.ProducerEpoch, timeout))
                .IsProducerReady
                && coordinator.Find(id) is { } raised
                && Rollback.mayBeIncomplete(before.Cluster, seenUntilMs, raised))
            {
                open = raised;
            }

            options.OnNotice?.Invoke($"Aborted the transaction of {id}, because the store may have lost part of it.");
        }
    }

    /// <summary>Reads a shard's state at the last entry that both histories share.</summary>
    private async Task<ShardState> ReadKeptAsync(int index, CancellationToken token)
    {
        var seen = before.Shards.ElementAtOrDefault(index);
        var log = await past.ShardAsync(index, token);
        var current = shards[index].Current;
        try
        {
            // Entries of the new history are later than all lost ones, unless clocks differ by more than the outage.
            return await HasLostAsync(log, seen, token)
                ? (await log.ReadAsync(seen.TimeMs, current, 0, token)).State
                : current.State;
        }
        catch (EntryMissingException)
        {
            // The state is outside the recovery window. The leader epoch of a failover still has the end offsets.
            return current.State;
        }
    }

    /// <summary>Whether a log lacks the last entry that the broker had seen. A trimmed entry counts as kept.</summary>
    private async Task<bool> HasLostAsync<TState, TEvent>(
        PastLog<TState, TEvent> log, SeenEnd seen, CancellationToken token)
        where TState : class
    {
        try
        {
            if (seen.Number == 0
                || (await log.Log.ReadHeadsAsync(seen.Number - 1, 1, token) is [var head]
                    && log.Codec.DecodeEntry(head) is var entry
                    && entry.TimeMs == seen.TimeMs
                    && !entry.CommitId.Contradicts(seen.Id)))
            {
                return false;
            }
        }
        catch (EntryMissingException)
        {
            return false;
        }

        HasLoss = true;
        return true;
    }
}
