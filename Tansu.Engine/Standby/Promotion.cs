using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The plan or the result of a promotion.</summary>
/// <param name="Store">The store that is opened, without secrets.</param>
/// <param name="OldStore">The store that has had the cluster, without secrets.</param>
/// <param name="MomentMs">The store has all that was acknowledged before this time, in milliseconds since 1970.</param>
/// <param name="Topics">The number of topics.</param>
/// <param name="RecordBytes">The stored size of all records.</param>
/// <param name="OldRole">The role of the old store; null if it cannot be read.</param>
/// <param name="Step">The action that the stores' roles call for.</param>
public sealed record PromotionReport(
    string Store, string OldStore, long MomentMs, int Topics, long RecordBytes, StoreRole? OldRole, PromotionStep Step)
{
    /// <summary>Whether a planned switchover is finished, which loses nothing.</summary>
    public bool FinishesSwitch => Step == PromotionStep.FinishSwitch;

    /// <summary>The location at which the brokers have written the standby; empty if unknown.</summary>
    public string RecordedUrl { get; init; } = "";

    /// <summary>The store as the plan has read it, which saves reading its shards again.</summary>
    internal TrackedStore Seen { get; init; } = null!;
}

/// <summary>
/// Opens a standby at its last cut. Each step may throw <see cref="RestoreException"/> and the exceptions of a store,
/// and can be repeated after any failure.
/// </summary>
/// <param name="place">The standby.</param>
/// <param name="actor">The author, for the audit trail.</param>
public sealed class Promotion(StorePlace place, Actor actor)
{
    /// <summary>The action of a promotion in the audit trail.</summary>
    internal const string AuditAction = "promote standby";

    /// <summary>The old store is probably lost, so it gets little time for its first response.</summary>
    private static readonly TimeSpan OldPatience = TimeSpan.FromSeconds(1);

    /// <summary>Brokers of the old store go on writing to shards until they read its catalog.</summary>
    private static readonly TimeSpan FencePatience = TimeSpan.FromSeconds(10);

    /// <summary>Reads the standby, and looks at the old store. Changes nothing.</summary>
    public async Task<PromotionReport> PlanAsync(CancellationToken cancellationToken)
    {
        var own = await place.LookAsync(readsAll: true, cancellationToken);
        RequirePromotable(own);
        var (note, cut) = (own.Catalog.Note!, own.NotedCut);
        PairLocations? ofOld = null;
        var responded = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var silent = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var reading = TryOldAsync(ReadOldAsync, FencePatience, silent.Token);
        await Task.WhenAny(reading, responded.Task).WaitAsync(OldPatience, place.Clock, cancellationToken).Settled();
        if (!reading.IsCompleted && !responded.Task.IsCompleted)
        {
            await silent.CancelAsync();
        }

        await reading.Settled();
        cancellationToken.ThrowIfCancellationRequested();
        var old = reading.IsCompletedSuccessfully ? await reading : null;
        var facts = old?.Facts.OfCluster == own.Facts.OfCluster ? old.Facts : null;
        var sight = facts is null ? StoreSight.Away : StoreSight.NewSeen(facts);

        // Version 0.3.0 does not record a standby's own URL.
        var recordedUrl = note.OwnUrl is "" && ofOld?.PartnerId == own.Identity.StoreId
            ? ofOld.PartnerUrl
            : note.OwnUrl;
        var whereabouts = await StoreLocator.FindAsync(place, recordedUrl, cancellationToken);
        if (whereabouts == Whereabouts.Here && facts?.CatalogRole == StoreRole.Open && ofOld is not null)
        {
            whereabouts = await ConfirmAsync(own, old!, recordedUrl, ofOld, cancellationToken);
        }

        var step = PairMachine.promote(own.Facts, !cut.IsEmpty, whereabouts, sight);
        if (step == PromotionStep.RejectUnverified)
        {
            throw new RestoreException(
                $"a switchover to {note.OwnUrl} is in progress. That URL cannot be read, so {own.Url} may be a copy. "
                + "Promote the store under that URL, or start a broker with both stores and --store-moved-from.");
        }

        return new PromotionReport(
            own.Url,
            note.OtherUrl,
            cut.IsEmpty ? own.Catalog.End.TimeMs : cut.CutMs,
            own.Catalog.Latest.State.TopicsById.Count,
            own.Shards.SelectMany(static shard => shard.Latest.State.Partitions.Values).Sum(PartitionModule.sizeBytes),
            facts?.CatalogRole,
            step)
        {
            RecordedUrl = recordedUrl,
            Seen = own,
        };

        async Task<TrackedStore> ReadOldAsync(CancellationToken token)
        {
            await using var store = await place.Beside(note.OtherUrl).OpenToReadAsync(token);
            await store.FindClusterAsync(token);
            responded.SetResult();
            var locating = PairLocations.ReadAsync(store, token);
            var read = await TrackedStore.ReadAsync(store, note.OtherUrl, token);
            ofOld = await locating;
            return read;
        }
    }

    /// <summary>Carries a plan out. The result has the moment that the standby has reached meanwhile.</summary>
    public async Task<PromotionReport> RunAsync(PromotionReport plan, CancellationToken cancellationToken)
    {
        var old = place.Beside(plan.OldStore);
        if (plan.FinishesSwitch)
        {
            await StorePair.FinishSwitchAsync(old, place, cancellationToken);
            return plan;
        }

        await using var store = await place.OpenAsync(cancellationToken);
        var own = await TrackedStore.ReadAsync(store, place.Url, cancellationToken);
        await own.LearnShardsAsync(plan.Seen, cancellationToken);
        await own.RequireWholeAsync(cancellationToken);
        RequirePromotable(own);
        if (own.Epoch != plan.Seen.Epoch)
        {
            throw new RestoreException($"another command has already promoted {own.Url}. See `tansu cluster`.");
        }

        await PairMark.WriteAsync(own, cancellationToken);
        var known = own.Shards.ConvertAll(static shard => shard.Latest);
        var isCopy = plan.Step == PromotionStep.OpenCopy;
        var cut = await StopFollowingAsync(own, isCopy, cancellationToken);
        if (isCopy && await PairLocations.ReadAsync(store, cancellationToken) is { } copied)
        {
            // Otherwise the copy's brokers would report the original's partner as their neglected standby.
            await (copied.Detached() with { FormerUrls = [] }).SaveAsync(store, cancellationToken);
        }

        if (!isCopy && !StoreLocator.IsAt(place, plan.RecordedUrl)
            && await PairLocations.ReadAsync(store, cancellationToken) is null)
        {
            // The store may be a copy. Without a record of its place, its brokers would fence the original's source.
            await new PairLocations(plan.RecordedUrl, plan.OldStore, own.Catalog.Note!.OtherId)
                .SaveAsync(store, cancellationToken);
        }

        var fenced = plan.Step == PromotionStep.FenceAndOpen
            ? await TryOldAsync(FenceAsync, FencePatience, cancellationToken)
            : null;
        await OpenAsync(own, cut, isCopy, known, cancellationToken);
        return plan with { MomentMs = cut.CutMs, OldRole = fenced?.Catalog.Role ?? plan.OldRole };

        async Task<TrackedStore> FenceAsync(CancellationToken token)
        {
            await using var opened = await old.OpenAsync(token);
            var read = await TrackedStore.ReadAsync(opened, old.Url, token);
            await read.FenceAsync(own, place.NowMs, token);
            return read;
        }
    }

    /// <summary>Rejects a store that is open, or has no recovery point yet.</summary>
    internal static void RequirePromotable(TrackedStore own)
    {
        var step = PairMachine.promote(own.Facts, !own.NotedCut.IsEmpty, Whereabouts.Here, StoreSight.Away);
        if (step == PromotionStep.RejectOpen)
        {
            throw new RestoreException($"{own.Url} is already the primary: start a broker on it.");
        }

        if (step == PromotionStep.RejectIncomplete)
        {
            throw new RestoreException(
                $"the initial copy into {own.Url} has not finished, so it has no complete recovery point.");
        }
    }

    /// <summary>Checks a standby against the record of its open source, before that source is fenced.</summary>
    private async Task<Whereabouts> ConfirmAsync(
        TrackedStore own, TrackedStore source, string recordedUrl, PairLocations ofSource, CancellationToken token)
    {
        // A detached or replaced standby is as independent as a copy.
        if (ofSource.FormerUrls.Contains(recordedUrl))
        {
            return Whereabouts.Copied;
        }

        if (ofSource.PartnerId != own.Identity.StoreId || ofSource.PartnerUrl != recordedUrl)
        {
            return Whereabouts.Unverified;
        }

        if (!own.Store.Limits.NeedsVerification || !StoreLocator.IsAt(place, recordedUrl) || ofSource.Describes(own))
        {
            return Whereabouts.Here;
        }

        // The bucket has the recorded name at another endpoint. If the source has too, they still form a pair.
        await using var store = await place.OpenToReadAsync(token);
        var ofOwn = await PairLocations.ReadAsync(store, token);
        return ofOwn?.Describes(source) == false ? Whereabouts.Here : Whereabouts.Unverified;
    }

    /// <summary>Ends each log with a note, so that no follower names a later cut. Returns the last cut.</summary>
    private static async Task<StandbyCut> StopFollowingAsync(
        TrackedStore own, bool isCopy, CancellationToken cancellationToken)
    {
        var last = own.Catalog.Note!;
        var replacedId = isCopy ? own.Identity.StoreId : last.OtherId;
        var note = new StandbyNote(StoreRole.Promoting, replacedId, last.OtherUrl) { OwnUrl = last.OwnUrl };
        await NoteCatalogAsync(own.NotedCut);
        await own.NoteOthersAsync(log => note with { Cut = log.Note?.Cut ?? StandbyCut.Nothing }, cancellationToken);

        // A store that was closed or fenced names no cut: its ends are one. The catalog keeps the cut for a second run.
        var cut = own.NotedCut.IsEmpty ? own.EndsAsCut(own.Catalog.End.TimeMs) : own.NotedCut;
        await NoteCatalogAsync(cut);
        return cut;

        async Task NoteCatalogAsync(StandbyCut known)
        {
            if (!await own.Catalog.TryNoteAsync(note with { Cut = known }, timeMs: 0, cancellationToken))
            {
                throw new OvertakenException(StoredLog.CatalogName);
            }
        }
    }

    /// <summary>Gives each log its state of the cut, as a restore would make it. The catalog comes last.</summary>
    private async Task OpenAsync(
        TrackedStore own, StandbyCut cut, bool isCopy, List<Published<ShardState>> known, CancellationToken token)
    {
        var nowMs = own.All.Select(static log => log.End.TimeMs).Append(place.NowMs).Max();
        var note = own.Catalog.Note! with { Role = StoreRole.Open, Cut = StandbyCut.Nothing };
        var reading = (
            Catalog: ReadAsync(own.Catalog),
            Shards: Task.WhenAll(own.Shards.Select((log, index) => ReadAsync(log, known.ElementAtOrDefault(index)))));
        var (catalog, read) = (await reading.Catalog, await reading.Shards);
        var ends = Cut.ends(read);
        var shards = Array.ConvertAll(read, state => Restoration.withoutUnknown(catalog, nowMs, state));
        var promoted = StandbyRules.promotedShards(nowMs, await Task.WhenAll(shards.Select(EndTransactionsAsync)));
        await Task.WhenAll(own.Shards.Zip(promoted, (log, state) => log.ReplaceAsync(state, note, nowMs, token)));
        if (own.Schemas is { } schemas)
        {
            await schemas.ReplaceAsync(await ReadAsync(schemas), note, nowMs, token);
        }

        var change = new AuditedChange(
            AuditArea.Security, AuditAction, note.OtherUrl, $"as of {HistoryRules.momentText(cut.CutMs)}");
        var record = Audit.records(nowMs, actor, [change])[0];
        var random = RandomGuid.Next().GetHashCode();
        await own.Catalog.ReplaceAsync(
            StandbyRules.promotedCatalog(own.Settings, record, random, !isCopy, catalog, shards), note, nowMs, token);

        Task<TState> ReadAsync<TState, TEvent>(TrackedLog<TState, TEvent> log, Published<TState>? from = null)
            where TState : class => PastCluster.AtAsync(
                cut.CutMs, async () => (await log.Past.ReadUpToAsync(cut.EntryAt(log.Place), from, token)).State);

        Task<ShardState> EndTransactionsAsync(ShardState state, int index)
        {
            var (log, blobs) = (own.Shards[index], own.Store.FirstBlobs);
            var name = new SegmentNames(log.Log.Name, RandomGuid.Next(), () => log.Latest, place.Clock).Next().Name;
            var reader = new RecordsReader(index, log.Log, blobs, new RecordCache(0), 0);
            return new PastRecords(log.Log, reader, blobs, place.Clock)
                .EndTransactionsAsync(state, ends, name, nowMs, token);
        }
    }

    /// <summary>Works on the old store; null if it fails, is locked by a broker, or is late.</summary>
    private async Task<TrackedStore?> TryOldAsync(
        Func<CancellationToken, Task<TrackedStore>> work, TimeSpan patience, CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(patience, place.Clock);
        using var link = cancellationToken.Register(late.Cancel);
        var working = work(late.Token);
        await working.WaitAsync(late.Token).Settled();
        cancellationToken.ThrowIfCancellationRequested();
        return working.IsCompletedSuccessfully ? await working : null;
    }
}
