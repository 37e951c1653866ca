using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>
/// Brings a standby from one consistent cut to the next. Any number of followers may run, since each entry says where
/// it ends in the source, and is appended by compare-and-swap. One caller uses this object at a time.
/// </summary>
/// <param name="scope">The stores.</param>
/// <param name="lookAsync">
/// Learns the ends of the source's logs; those of shards only for true. Null if the source is closed.
/// </param>
internal sealed class Follower(FollowScope scope, Func<bool, CancellationToken, Task>? lookAsync)
{
    /// <summary>Two snapshots trim a log. More are needed if one fails.</summary>
    private const int MostSnapshots = 4;

    /// <summary>The next round begins while each log still has this many entries to write.</summary>
    private const int OverlappedEntries = 2;

    /// <summary>Rounds overlap from this share of a full entry. Queueing smaller ones only adds to the lag.</summary>
    private const double MinOverlappedShare = 0.125;

    private const long SeenEveryMs = 30_000;

    /// <summary>The interval at which an idle follower checks for a promotion, if requests are billed.</summary>
    private const long WatchEveryMs = 15_000;

    private static readonly TimeSpan LongCopy = TimeSpan.FromSeconds(30);

    private readonly CatalogFollower _catalog = new(scope);
    private readonly FollowGate _gate = new(scope);
    private SchemaFollower? _schemas;

    /// <summary>The newest cut in the pipelines; null if they have none.</summary>
    private StandbyCut? _plannedCut;

    /// <summary>The shards that were still being written when overlapping rounds had to end.</summary>
    private ILogFollower[] _interrupted = [];
    private bool _isAttached;
    private bool _wantsBases;
    private long _watchedAtMs;
    private long _seenAtMs = scope.Options.NowMs;

    /// <summary>Whether the source is closed, so that the standby gets its last entries.</summary>
    private bool _isFinishing;

    public FollowScope Scope => scope;

    public ShardFollower[] Shards { get; private set; } = [];

    public ILogFollower[] All => _schemas is null ? [_catalog, .. Shards] : [_catalog, _schemas, .. Shards];

    /// <summary>Whether whole states and their objects are being copied.</summary>
    public bool IsCopyingBase { get; private set; }

    /// <summary>Whether the standby has all that is known of the source.</summary>
    public bool IsCurrent => _isAttached && Array.TrueForAll(All, log => log.Position.Entry >= log.Source.End.Entry);

    /// <inheritdoc cref="ILogFollower.IsStuck"/>
    public bool IsStuck => Array.Exists(All, static log => log.IsStuck);

    private TrackedStore Source => scope.Source;

    private TrackedStore Target => scope.Target;

    /// <summary>Gives the standby all that was acknowledged before the call.</summary>
    /// <returns>False if the cluster has left the source, so that nothing was copied.</returns>
    /// <exception cref="RestoreException">The stores do not belong together, or the source is damaged.</exception>
    public Task<bool> CatchUpAsync(CancellationToken token) => KeepUpAsync(overlap: null, token);

    /// <summary>Like <see cref="CatchUpAsync"/>, and continues as long as rounds overlap.</summary>
    public async Task<bool> KeepUpAsync(RoundOverlap? overlap, CancellationToken token)
    {
        for (var tries = 0; ; tries++)
        {
            try
            {
                await RunRoundsAsync(overlap, token);
                return _isAttached;
            }
            catch (Exception gone) when (gone is MissingException
                && IsStuck && tries < All.Length)
            {
                scope.Options.OnNotice?.Invoke(
                    "the standby is resynchronizing, reusing its existing objects, because the source no longer has "
                    + $"the data that it needs next: {gone.Message}");
            }
        }
    }

    private Task RunRoundsAsync(RoundOverlap? overlap, CancellationToken token) => DetachOnFailureAsync(async () =>
    {
        _interrupted = [];
        while (true)
        {
            _isAttached = _isAttached || await AttachAsync(token);
            if (!_isAttached)
            {
                return;
            }

            await WriteBasesAsync(token);
            var (momentMs, begun) = (scope.Options.NowMs, scope.Options.TimeProvider.GetTimestamp());
            await TakeCutAsync(momentMs, token);
            if (Target.LacksLogsOf(_catalog.Preview))
            {
                // The standby's catalog names a log before that has an entry, so a promotion finds every log.
                _catalog.Flush(token);
                await DrainAsync();
                _isAttached = false;
                continue;
            }

            var needsCatalog = _isFinishing || (_plannedCut is null && Target.Catalog.Note!.Cut.IsEmpty);
            await PlanCutAsync(momentMs, needsCatalog ? _catalog : null, overlap, token);
            if (overlap is null || !await AwaitOverlapAsync(overlap, begun))
            {
                await FinishCutAsync();
                return;
            }
        }
    });

    /// <summary>Waits until the next round is due. Returns whether it begins before this one is written.</summary>
    private async Task<bool> AwaitOverlapAsync(RoundOverlap overlap, long begun)
    {
        var (written, clock) = (scope.CutEntry.Written, scope.Options.TimeProvider);
        if (overlap.Period - clock.GetElapsedTime(begun) is { Ticks: > 0 } rest)
        {
            await written.WaitAsync(rest, clock).Settled();
        }

        if (All.Sum(static log => log.Pipeline.UnwrittenBytes) < scope.Options.PayloadBytes * MinOverlappedShare)
        {
            return false;
        }

        await Task.WhenAll(All.Select(static log => log.Pipeline.WaitAsync(OverlappedEntries)));
        if (!written.IsCompleted && overlap.MayContinue())
        {
            return true;
        }

        _interrupted = [.. Shards.Where(static shard => !shard.Pipeline.Last.Written.IsCompleted)];
        return false;
    }

    /// <summary>Like <see cref="CatchUpAsync"/>, for a source whose logs a switchover has closed.</summary>
    public Task<bool> CopyRestAsync(CancellationToken token)
    {
        _isFinishing = true;
        return CatchUpAsync(token);
    }

    /// <summary>Makes the next round read and judge both stores again.</summary>
    public void Detach() => _isAttached = false;

    /// <summary>Makes the next round write a base for every log but the metadata log.</summary>
    public void WantBases()
    {
        _wantsBases = true;
        Detach();
    }

    /// <summary>Detaches if another writer, such as a promotion, has appended to an idle standby.</summary>
    public Task WatchAsync(CancellationToken token) => DetachOnFailureAsync(async () =>
    {
        var nowMs = scope.Options.NowMs;
        if (_isAttached && (Target.Store.Limits.IsReadingFree || Math.Abs(nowMs - _watchedAtMs) >= WatchEveryMs))
        {
            _watchedAtMs = nowMs;
            _isAttached = await Target.HasSameCatalogAsync(token);
        }
    });

    /// <inheritdoc cref="ILogUpkeep.SealAsync"/>
    public Task SealAsync(bool isUrgent, CancellationToken token) =>
        Task.WhenAll(Shards.Cast<ILogFollower>().Select(shard => shard.Upkeep!.SealAsync(isUrgent, token)));

    /// <summary>Sweeps and trims, also beside a round. Returns whether all sealed payloads are gone.</summary>
    public async Task<bool> TidyAsync(bool isUrgent, CancellationToken token)
    {
        await Task.WhenAll(Shards.Select(shard => shard.SweepAsync(isForced: false, token)));
        return !(await Task.WhenAll(All.Select(log => log.Upkeep!.TrimAsync(isUrgent, token)))).Contains(false);
    }

    /// <summary>Writes the entries after which a quiet standby saves the snapshots that trimming needs.</summary>
    public Task ReleaseEntriesAsync(CancellationToken token) => DetachOnFailureAsync(async () =>
    {
        // A busy shard reaches its regular snapshots, and waiting for one here would add to the lag.
        foreach (var log in All.Except(_interrupted))
        {
            for (var saved = 0; saved < MostSnapshots && await log.Upkeep!.WantsEntryAsync(); saved++)
            {
                await PlanCutAsync(scope.Cut.CutMs, log, overlap: null, token);
                await FinishCutAsync();
            }
        }
    });

    private async Task DetachOnFailureAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch
        {
            _isAttached = false;
            await SettleAsync();
            throw;
        }
    }

    /// <inheritdoc cref="FollowGate.RecordAsync"/>
    public Task RecordPairAsync(CancellationToken token) => _gate.RecordAsync(token);

    /// <summary>
    /// Reads the standby, and then the source. If the source is still open then, the standby was not, and any later
    /// change of its role makes this follower's appends fail.
    /// </summary>
    private async Task<bool> AttachAsync(CancellationToken token)
    {
        await Target.RefreshAsync(token);
        await LookAsync(token);
        if (!await _gate.AdmitsAsync(_isFinishing, token))
        {
            return false;
        }

        // A closed store is a cut as it is. The switch has closed all its logs, but perhaps after they were read.
        var isClosed = Target.Catalog.Role == StoreRole.Closed;
        await (isClosed ? Target.CloseOthersAsync(token) : Task.CompletedTask);
        scope.Cut = isClosed ? Target.EndsAsCut(Target.Catalog.End.TimeMs) : Target.NotedCut;
        var count = Math.Min(Source.Shards.Count, Target.Shards.Count);
        Shards = [.. Enumerable.Range(0, count).Select(index => Shards.ElementAtOrDefault(index) ?? new(index, scope))];
        _schemas ??= Source.Schemas is null || Target.Schemas is null ? null : new SchemaFollower(scope);
        Array.ForEach(_wantsBases ? All[1..] : [], static log => log.WantBase());
        _wantsBases = false;
        await Task.WhenAll(All.Select(log => log.AttachAsync(token)));
        foreach (var shard in Shards)
        {
            shard.HasEnds = true;
            shard.WantSweep();
        }

        _watchedAtMs = scope.Options.NowMs;
        return true;
    }

    private Task LookAsync(CancellationToken token) => LookAsync(atShards: true, token);

    private Task LookAsync(bool atShards, CancellationToken token) =>
        _isFinishing || lookAsync is null ? Task.CompletedTask : lookAsync(atShards, token);

    private async Task WriteBasesAsync(CancellationToken token)
    {
        var (lacking, clock) = (Array.FindAll(All, static log => log.Position.Entry < 0), scope.Options.TimeProvider);
        IsCopyingBase = lacking.Length > 0;

        // The source trims its logs during a long copy. So copy the news again, as long as that gets quicker.
        for (var before = TimeSpan.MaxValue; IsCopyingBase; await LookAsync(token))
        {
            var begun = clock.GetTimestamp();
            await Task.WhenAll(lacking.Select(log => log.CopyObjectsAsync(token)));
            var took = clock.GetElapsedTime(begun);
            if (took < LongCopy || took > before * 0.9)
            {
                break;
            }

            before = took;
        }

        // The catalog comes first: its note keeps the cut of a closed store.
        foreach (var log in lacking)
        {
            await log.WriteBaseAsync(token);
        }

        IsCopyingBase = false;
    }

    /// <summary>
    /// Takes the entries up to a time. A cause is in the store before its effect is decided, so a look after that time
    /// finds it. The rules of <see cref="Cut"/> make up for clocks that differ.
    /// </summary>
    private async Task TakeCutAsync(long momentMs, CancellationToken token)
    {
        var untilMs = All.Select(static log => Math.Max(log.Source.End.TimeMs, log.Position.TimeMs))
            .Append(momentMs).Max();
        await LookAsync(token);
        scope.BusyShards = Shards.Count(static shard => shard.Position.Entry < shard.Source.End.Entry);
        await Task.WhenAll(All.Select(log => log.TakeAsync(log.Source.End.Entry, untilMs, token)));

        // A look at a shard delays its next commit, and only the ends of transactions need a second one.
        var grows = Shards.Length > 1 && Array.Exists(Shards, static shard => shard.HasEnds);
        await LookAsync(atShards: grows, token);
        while (grows)
        {
            var states = Array.ConvertAll(Shards, static shard => shard.Preview);
            var ends = Cut.ends(states);
            var grown = await Task.WhenAll(Shards.Zip(states, (shard, state) => GrowAsync(shard, () => happened =>
            {
                var isNeeded = Cut.needs(ends, state, happened);
                state = Cut.follow(state, happened);
                return isNeeded;
            })));
            grows = grown.Contains(true);
        }

        await GrowAsync(_catalog, () =>
        {
            var isNeeded = Cut.catalogNeeds(_catalog.Preview, Shards.Select(static shard => shard.Preview));
            return happened => isNeeded(happened) || happened.IsShardsAdded || happened.IsSchemaLogAdded;
        });
        await (_schemas?.TakeAsync(_schemas.Source.End.Entry, long.MaxValue, token) ?? Task.CompletedTask);
        Array.ForEach(Shards, static shard => shard.HasEnds = false);

        async Task<bool> GrowAsync<TState, TEvent>(LogFollower<TState, TEvent> log, Func<Func<TEvent, bool>> makeRule)
            where TState : class
        {
            var needed = log.Position.Entry >= log.Source.End.Entry ? 0
                : await log.Source.Past.FindNeededAsync(
                    log.Position.Entry, untilMs + Cut.MostSkewMs, makeRule(), token);
            await log.TakeAsync(needed, long.MaxValue, token);
            return needed > 0;
        }
    }

    /// <summary>Looks now and then whether the standby was emptied. A bucket would still take the next entry.</summary>
    private async Task RequireKeptAsync(CancellationToken token)
    {
        var nowMs = scope.Options.NowMs;
        if (Target.Store.Marks is { } marks && Math.Abs(nowMs - _seenAtMs) >= SeenEveryMs)
        {
            _seenAtMs = await marks.ListAsync(StoreMarks.Prefix, token).AnyAsync(token)
                ? nowMs
                : throw new RestoreException(
                    $"{Target.Url} was emptied while it was in use. Empty it again to restart replication.");
        }
    }

    /// <summary>Begins to write all that waits. The last entry names the cut, so a busy log needs one write.</summary>
    private async Task PlanCutAsync(long momentMs, ILogFollower? last, RoundOverlap? overlap, CancellationToken token)
    {
        var logs = All;
        var waiting = Array.FindAll(logs, static log => log.WaitingBytes > 0);
        var isNamed = PlannedEnds().SequenceEqual((_plannedCut ?? scope.Cut).CutEntries);
        last ??= waiting.MinBy(static log => log.WaitingBytes) ?? (isNamed ? null : _catalog);
        if (last is null)
        {
            return;
        }

        await RequireKeptAsync(token);
        foreach (var log in waiting.Where(log => log != last))
        {
            log.Flush(token);
        }

        var ends = PlannedEnds();
        ends[last.Target.Place]++;
        var cut = _plannedCut = new StandbyCut(ends, momentMs);
        last.FlushCut(cut, Array.ConvertAll(logs, static log => log.Pipeline.Last), OnWritten, token);
        scope.CutEntry = last.Pipeline.Last;

        // All logs end at the cut here, because later entries wait for this one.
        void OnWritten()
        {
            scope.Cut = cut;
            _watchedAtMs = scope.Options.NowMs;
            Array.ForEach(logs, static log => log.Upkeep?.OnCut());
            overlap?.OnCut(momentMs);
        }
    }

    private long[] PlannedEnds()
    {
        var ends = Target.EndsAsCut(0).CutEntries;
        Array.ForEach(All, log => ends[log.Target.Place] = log.PlannedEnd);
        return ends;
    }

    /// <summary>Waits for the planned cut. The standby may have had it already, from another follower.</summary>
    private async Task FinishCutAsync()
    {
        await DrainAsync();
        Array.ForEach(All, static log => log.Upkeep?.OnCut());
    }

    private async Task DrainAsync()
    {
        await Task.WhenAll(All.Select(static log => log.Pipeline.Last.Written));
        await SettleAsync();
    }

    private async Task SettleAsync()
    {
        await Task.WhenAll(All.Select(static log => log.SettleAsync()));
        scope.CutEntry = EntryProgress.Done;
        _plannedCut = null;
    }
}
