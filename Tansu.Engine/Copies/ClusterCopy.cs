using System.Security.Cryptography;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Archive;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Copies;

/// <summary>
/// Makes a new cluster from a moment of another one, beside its brokers: a restore with objects of its own, or a fork
/// that reads those of its parent. Each step may throw <see cref="RestoreException"/> and the exceptions of a store.
/// </summary>
public sealed class ClusterCopy : IAsyncDisposable
{
    /// <summary>A restore renews its hold, so that one of a killed restore ends by itself.</summary>
    private static readonly TimeSpan RestoreHold = TimeSpan.FromHours(1);

    private readonly CopyRequest _request;
    private readonly SourceStore _source;
    private readonly ClusterMoment _moment;
    private readonly ClusterObject _identity;
    private readonly long _newestObjectMs;

    /// <summary>Keeps index pages, since a page of a slow partition lists objects of many portions.</summary>
    private readonly RecordCache _cache = new(32 * 1024 * 1024);

    private ClusterCopy(CopyRequest request, SourceStore source, ClusterMoment moment)
    {
        (_request, _source, _moment) = (request, source, moment);
        _newestObjectMs = moment.Shards.Index().Max(static shard => NewestObjectMs(shard.Index, shard.Item));
        _identity = ClusterIdentity.Propose(
            clusterId: null, source.Identity.ShardCount, FormatLevel.Highest, request.TimeProvider);
        _identity.CopyOf = ClusterIdentity.NameOf(source.Identity);
        if (request.IsFork)
        {
            _identity.ParentUrl = StoreUrl.ToKeep(request.FromUrl);
            _identity.ParentDataUrl = request.FromDataUrl is { } dataUrl ? StoreUrl.ToKeep(dataUrl) : "";
            _identity.HoldId = request.ForkLife is null ? Guid.Empty : RandomGuid.Next();
            _identity.NewestParentObjectMs = _newestObjectMs;
        }
    }

    /// <summary>The cluster that <see cref="RunAsync"/> makes.</summary>
    public CopyPlan Plan { get; private set; } = null!;

    /// <summary>The id under which the parent lists a fork; empty for a restore.</summary>
    public Guid ForkId => _identity.HoldId;

    private long NowMs => _request.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Reads the moment and looks at the target. Changes nothing.</summary>
    public static async Task<ClusterCopy> PlanAsync(CopyRequest request, CancellationToken cancellationToken)
    {
        var source = await request.Patience.RunAsync(
            () => SourceStore.OpenAsync(request.FromUrl, request.FromDataUrl, request.Open, cancellationToken),
            cancellationToken);
        try
        {
            source.RetryWith(request.Patience);
            await request.Patience.DoAsync(
                () => source.RequireOwnHoldAsync(request.TimeProvider.GetUtcNow(), cancellationToken),
                cancellationToken);
            var moment = await ClusterMoment.ReadAsync(source, request, cancellationToken);
            if (request is { IsFork: true, ForkLife: not null } && moment.LatestCatalog.Level == FormatLevel.Lowest)
            {
                throw new RestoreException(
                    "the source has format level 1, whose brokers would delete a fork's objects. Start a broker of "
                    + "this version on it first.");
            }

            var copy = new ClusterCopy(request, source, moment);

            // Reads through a cache ignore the token, and would retry for the whole patience.
            copy.Plan = await PastCluster.AtAsync(moment.TimeMs, () => copy.MakePlanAsync(cancellationToken))
                .WaitAsync(cancellationToken);
            return copy;
        }
        catch
        {
            await source.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Makes the copy. A restore that has failed goes on where it was if it is planned and run again.
    /// </summary>
    /// <returns>The id of the new cluster.</returns>
    public async Task<string> RunAsync(CancellationToken cancellationToken)
    {
        var hold = await HoldAsync(cancellationToken);
        using var done = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var renewing = hold is { IsOfFork: false } ? RenewAsync(hold, done.Token) : Task.CompletedTask;
        var isMade = false;
        try
        {
            await _moment.RequireObjectsAsync(cancellationToken);
            var clusterId = await PastCluster.AtAsync(_moment.TimeMs, () => WriteAsync(hold, cancellationToken));
            isMade = true;
            return clusterId;
        }
        finally
        {
            await done.CancelAsync();
            await renewing.Settled();
            if (hold is not null && !(hold.IsOfFork && isMade))
            {
                // A hold that cannot be ended expires.
                await _source.Holds.EndAsync(hold.HoldId, CancellationToken.None).Settled();
            }
        }
    }

    /// <inheritdoc cref="LastBackup.RecordAsync"/>
    public Task RecordBackupAsync(CancellationToken token) =>
        LastBackup.RecordAsync(_source.First.Blobs, Plan.MomentMs, _request.OnNotice, token);

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _source.DisposeAsync();

    /// <summary>The latest time in the names of a state's objects. A broker's clock may have been ahead.</summary>
    private static long NewestObjectMs(int index, Published<ShardState> shard) => shard.State.Partitions
        .SelectMany(static item => item.Value.Pages)
        .Concat(shard.State.DeadPages)
        .Select(static page => page.NewestObjectMs)
        .Concat(shard.State.Objects.Keys.Select(name => ObjectListing.TimeOf(ClusterShard.LogName(index), name)))
        .Append(shard.TimeMs)
        .Max();

    private async Task<CopyPlan> MakePlanAsync(CancellationToken cancellationToken)
    {
        Array.ForEach(_moment.Shards, CopyTarget.RequireRoom);
        await using var target = await CopyTarget.FindAsync(_request, _identity, _moment, cancellationToken);
        var bytes = _moment.Shards.Sum(static shard => PastRecords.BytesInEntries(shard.State));
        for (var index = 0; index < _moment.Shards.Length && !_request.IsFork; index++)
        {
            var (_, reader) = await OpenShardAsync(index, cancellationToken);
            var state = _moment.Shards[index].State;
            bytes += await new ObjectCopier(reader, state, _source.Blobs, target?.Store.Blobs, _request)
                .MeasureAsync(cancellationToken);
        }

        return new CopyPlan
        {
            From = _source.First.Description,
            To = StoreUrl.ToKeep(_request.ToUrl),
            MomentMs = _moment.TimeMs,
            ReplacedMomentMs = target?.MomentMs,
            Topics = _moment.Catalog.TopicsById.Count,
            Groups = await CountGroupsAsync(cancellationToken),
            Users = Restoration.securityOfCopy(_moment.LatestCatalog.Security, _moment.Catalog.Security).Users.Count,
            IsSecuredSince = Restoration.isSecuredSince(_moment.LatestCatalog.Security, _moment.Catalog.Security),
            Schemas = _moment.Schemas?.Schemas.Count ?? 0,
            RecordBytes = _moment.Shards.SelectMany(static shard => shard.State.Partitions.Values)
                .Sum(PartitionModule.sizeBytes),
            BytesToCopy = bytes,
            ExpiredTopics = _request.IsBackup ? [] : await FindExpiredAsync(cancellationToken),
        };
    }

    private async Task<string[]> FindExpiredAsync(CancellationToken cancellationToken)
    {
        var readers = new RecordsReader[_moment.Shards.Length];
        for (var index = 0; index < readers.Length; index++)
        {
            readers[index] = (await OpenShardAsync(index, cancellationToken)).Reader;
        }

        return await ExpiredTopics.FindAsync(_moment, readers, NowMs, cancellationToken);
    }

    /// <summary>Counts the groups, including archived ones. A copy restarts the retention of their offsets.</summary>
    private async Task<int> CountGroupsAsync(CancellationToken cancellationToken)
    {
        var count = 0;
        for (var index = 0; index < _moment.Shards.Length; index++)
        {
            var state = _moment.Shards[index].State;
            count += state.Groups.Values.Count(static one => !GroupModule.isForgotten(one));
            if (ArchiveRules.runsOf(ArchiveKind.Groups, state) is not [_, ..] runs)
            {
                continue;
            }

            var (_, reader) = await OpenShardAsync(index, cancellationToken);
            var archive = new RunReader(reader.Index, new(0), new(0));
            await foreach (var (_, stored) in archive.ScanAsync(runs, cancellationToken))
            {
                var row = (ArchiveRow.OfGroup)RowCodec.Decode(ArchiveKind.Groups, stored.Key, stored.Value);
                count += state.Groups.ContainsKey(row.groupId) || GroupModule.isForgotten(row.group) ? 0 : 1;
            }
        }

        return count;
    }

    private async Task<string> WriteAsync(Hold? hold, CancellationToken cancellationToken)
    {
        await using var target = await CopyTarget.CreateAsync(_request, _identity, _moment, cancellationToken);
        var (blobs, surplus) = (target.Store.Blobs, new List<string>());
        var states = new ShardState[_moment.Shards.Length];

        // Entries leave the source first, since no hold keeps them.
        await _moment.Past.ForEachShardAsync(states.Length, DetachAsync, cancellationToken);
        for (var index = 0; index < states.Length && !_request.IsFork; index++)
        {
            surplus.AddRange(await CopyObjectsAsync(index, states[index], target, cancellationToken));
        }

        if (hold is not null
            && !await _request.Patience.RunAsync(() => IsLiveAsync(hold, cancellationToken), cancellationToken))
        {
            throw new RestoreException(
                "records were erased from the source during the copy, or the copy's hold expired. Copy a later "
                + "recovery point.");
        }

        var change = new AuditedChange(
            AuditArea.Security,
            _request.IsFork ? "fork from" : "restore from",
            Plan.From,
            $"as of {HistoryRules.momentText(_moment.TimeMs)}");
        var record = Audit.records(NowMs, _request.Actor, [change])[0];
        var shards = Restoration.shardsOfCopy(_moment.TimeMs, NowMs, states);
        var (latest, past, random) = (_moment.LatestCatalog, _moment.Catalog, Random.Shared.Next());
        var catalog =
            Restoration.catalogOfCopy(_moment.Past.Settings, _request.IsFork, record, random, latest, past, shards);
        await target.CommitAsync(
            Restoration.withSecretOfCopy(RandomNumberGenerator.GetBytes(Security.SecretBytes), latest, catalog),
            shards,
            _moment.Schemas is { } schemas ? (schemas, (await _moment.Past.SchemasAsync(cancellationToken)).Log) : null,
            cancellationToken);
        await target.DeleteUnheldAsync(surplus, cancellationToken);
        return target.Identity.ClusterId;

        async Task DetachAsync(int index)
        {
            var (log, reader) = await OpenShardAsync(index, cancellationToken);
            var records = new PastRecords(log, reader, blobs, _request.TimeProvider) { OnMoved = _request.OnCopied };
            states[index] = await records.DetachAsync(_moment.Shards[index], _moment.Ends, cancellationToken);
        }
    }

    /// <summary>Gives the target the objects of a shard, and returns those that it no longer needs.</summary>
    private async Task<List<string>> CopyObjectsAsync(
        int index, ShardState state, CopyTarget target, CancellationToken cancellationToken)
    {
        var (log, reader) = await OpenShardAsync(index, cancellationToken);
        var copier = new ObjectCopier(reader, state, _source.Blobs, target.Store.Blobs, _request);
        if (_request.Checker is not { } checker)
        {
            await copier.CopyAsync(await target.FindProvenUntilAsync(index, cancellationToken), cancellationToken);
            return copier.Surplus;
        }

        // The check reads all objects, so the copier reads those of the target only after a finding.
        await copier.CopyAsync(provenUntilMs: long.MaxValue, cancellationToken);
        var ofTarget = new RecordsReader(index, log, target.Store.Blobs, new RecordCache(0), 0);
        if (await checker.CheckRecordsAsync(state, ofTarget, cancellationToken) is not null)
        {
            await copier.CopyAsync(provenUntilMs: 0, cancellationToken);
            if (await checker.CheckRecordsAsync(state, ofTarget, cancellationToken) is { } finding)
            {
                throw new RestoreException(
                    $"{Plan.To} failed verification after the copy: {finding.Problem.TrimEnd('.')}. The new recovery "
                    + "point was not saved. Run `tansu verify-store` on it, or use another location.");
            }
        }

        checker.ReadsRecords = false;
        return copier.Surplus;
    }

    private async Task<(IEventLog Log, RecordsReader Reader)> OpenShardAsync(
        int index, CancellationToken cancellationToken)
    {
        var log = (await _moment.Past.ShardAsync(index, cancellationToken)).Log;
        return (log, new RecordsReader(index, log, _source.Blobs, _cache, 0));
    }

    /// <summary>Asks the source's brokers to keep the objects; null for a copy without a hold.</summary>
    private async Task<Hold?> HoldAsync(CancellationToken cancellationToken)
    {
        if ((_request.IsFork ? _request.ForkLife : RestoreHold) is not { } life
            || _moment.LatestCatalog.Level == FormatLevel.Lowest)
        {
            return null;
        }

        var hold = new Hold(
            _request.IsFork ? ForkId : RandomGuid.Next(),
            _request.IsFork,
            Plan.To,
            _request.Actor,
            _moment.TimeMs,
            _moment.LastEntryTimesMs,
            _newestObjectMs,
            NowMs + (long)life.TotalMilliseconds);
        try
        {
            await _request.Patience.DoAsync(() => _source.Holds.PutAsync(hold, cancellationToken), cancellationToken);
            return hold;
        }
        catch (Exception failure) when (failure is StoreRefusedException or StoreUnavailableException)
        {
            var problem = $"cannot write under holds/ in the source ({failure.Message.TrimEnd('.')})";
            if (_request.IsFork)
            {
                throw new RestoreException(
                    $"{problem}. A fork needs a hold there so that its parent retains the records.", failure);
            }

            _request.OnNotice?.Invoke(
                $"{problem}, so the restore must finish before its recovery point leaves the recovery window");
            return null;
        }
    }

    private Task<bool> IsLiveAsync(Hold hold, CancellationToken cancellationToken) =>
        _source.Holds.IsLiveAsync(hold.HoldId, _request.TimeProvider.GetUtcNow(), cancellationToken);

    private async Task RenewAsync(Hold hold, CancellationToken done)
    {
        while (!done.IsCancellationRequested)
        {
            await Task.Delay(RestoreHold / 12, _request.TimeProvider, done);
            await RenewOnceAsync().Settled();
        }

        async Task RenewOnceAsync()
        {
            // Never bring back a hold that an erasure has ended.
            if (await IsLiveAsync(hold, done))
            {
                await _source.Holds.PutAsync(
                    HistoryRules.renewed(NowMs + (long)RestoreHold.TotalMilliseconds, hold), done);
            }
        }
    }
}
