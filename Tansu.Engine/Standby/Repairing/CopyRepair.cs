using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Checking;
using Tansu.Engine.Copies;
using Tansu.Engine.Guards;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>
/// Repairs the findings of a check from the other store of a pair and from backups. Data is discarded only after every
/// known copy has been searched for it.
/// </summary>
/// <remarks>Retries whole steps, since a step would take a <see cref="RetryingStore"/>'s denial for damage.</remarks>
/// <param name="stores">Opens the corrupt store with its data store.</param>
public sealed class CopyRepair(OfflineOpener stores) : IAsyncDisposable
{
    private const long RefillBytes = 64 * 1024 * 1024;

    private readonly StorePlace _place = stores.Place;
    private readonly StorePatience _patience = stores.Patience;
    private readonly OtherCopies _copies = new();
    private readonly Dictionary<string, (ShardCopy Own, List<ShardCopy> Copies)> _shards = [];
    private IStore? _store;
    private TrackedStore? _own;
    private (StorePlace Place, TrackedStore Store)? _source;

    /// <summary>Whether data may be discarded although a copy may still have it.</summary>
    public bool AcceptsLoss { get; init; }

    /// <summary>Receives the current step. Called often.</summary>
    public Action<string>? OnProgress { get; init; }

    private string From => string.Join(" or ", _copies.All.Select(static copy => copy.Store.Url));

    /// <summary>Returns the findings with the repairs that the copies allow. Changes nothing. Call it once.</summary>
    /// <param name="findings">The result of a check.</param>
    /// <param name="named">The copies that the operator has named. The recorded one is added.</param>
    /// <param name="token">Abandons the search.</param>
    public async Task<List<Finding>> PlanAsync(
        IReadOnlyList<Finding> findings, IEnumerable<StorePlace> named, CancellationToken token)
    {
        await _patience.DoAsync(() => ReadOwnAsync(token), token);
        var places = named.Concat(await FindRecordedAsync(token)).DistinctBy(static one => one.Name);
        foreach (var other in places.Where(other => other.Name != _place.Name))
        {
            await _copies.AddAsync(other, token);
        }

        await _patience.DoAsync(() => MatchCopiesAsync(token), token);
        var planned = new List<Finding>();
        foreach (var ofObject in findings.GroupBy(static finding => (finding.Log, finding.ObjectName)))
        {
            OnProgress?.Invoke($"searching the other copies, {planned.Count} of {findings.Count} findings");
            var restorable = await _patience.RunAsync(() => RestoreObjectAsync([.. ofObject], null, token), token);
            foreach (var finding in ofObject)
            {
                planned.Add(restorable.Contains(finding)
                    ? Restoring(finding, RepairMethod.RestoreObject, $"object {finding.ObjectName}")
                    : await _patience.RunAsync(() => PlanAsync(finding, token), token));
            }
        }

        return planned;
    }

    /// <summary>Carries out planned repairs, as <see cref="StoreRepairer"/> does.</summary>
    public async Task RepairAsync(IReadOnlyList<Finding> plan, Action<Finding, bool> onDone, CancellationToken token)
    {
        var steps = plan.ToLookup(static finding => finding.Method);
        if (steps.Contains(RepairMethod.RestoreObject))
        {
            await using var store = await _patience.RunAsync(() => stores.OpenAsync(StoreOptions.Default), token);
            foreach (var ofObject in steps[RepairMethod.RestoreObject].GroupBy(static finding => finding.ObjectName))
            {
                var done = await _patience.RunAsync(() => RestoreObjectAsync([.. ofObject], store.Blobs, token), token);
                ofObject.ToList().ForEach(finding => onDone(finding, done.Contains(finding)));
            }
        }

        if (steps.Contains(RepairMethod.Refill) && _source is var (sourcePlace, source))
        {
            await _patience.DoAsync(() => new LogReset(_place, _own!, [_own!.Catalog]).RunAsync(source, token), token);
            await _patience.DoAsync(() => RefillAsync(sourcePlace, token), token);
            steps[RepairMethod.Refill].ToList().ForEach(finding => onDone(finding, true));
        }

        if (steps.Contains(RepairMethod.Rewrite))
        {
            await new StoreRepairer(stores.OpenAsync, _patience)
                .RepairAsync(steps[RepairMethod.Rewrite], onDone, token);
        }
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _copies.DisposeAsync();

    private static Finding Withholding(Finding finding, string reason) =>
        finding with { Repair = null, Lost = null, Recovery = null, Obstacle = reason };

    private Finding Restoring(Finding finding, RepairMethod method, string part) =>
        finding with { Method = method, Lost = null, Repair = $"Restore {part} from {From}; no record is lost." };

    /// <summary>Does the work of a broker's follower once, and copies the records in entries again.</summary>
    private async Task RefillAsync(StorePlace from, CancellationToken token)
    {
        var options = new FollowOptions(RefillBytes) { TimeProvider = _place.Clock };
        await using var standby = await _place.OpenAsync(token);
        await StandbySession.CreateAsync(standby, _source!.Value.Store.Identity, options, token);
        await ClusterGuard.CompareAsync(standby, onDamage: null, isReadOnly: false, token);
        var target = await TrackedStore.ReadAsync(standby, _place.Url, token);
        await using var open = await from.OpenBothToReadAsync(token);
        var source = await TrackedStore.ReadAsync(open, from.Url, token);
        var follower = new Follower(new(source, target, options), (_, late) => source.RefreshAsync(late));
        if (!await Salvage.SucceedsAsync(FollowAsync))
        {
            throw new RestoreException($"{from.Name} is corrupt or changed during the copy. Check it, and try again.");
        }

        async Task FollowAsync()
        {
            await follower.CatchUpAsync(token);
            follower.WantBases();
            await follower.CatchUpAsync(token);
        }
    }

    private async Task ReadOwnAsync(CancellationToken token)
    {
        _store = _copies.Keep(await stores.OpenAsync(StoreOptions.Reading));
        try
        {
            _own = await TrackedStore.ReadAsync(_store, _place.Url, token);
            await _own.RefreshAsync(token);
        }
        catch (StoreRefusedException)
        {
            // The check has reported the logs that do not open.
        }
    }

    private async Task<StorePlace[]> FindRecordedAsync(CancellationToken token)
    {
        var url = _own?.Catalog.Note is { Role: not StoreRole.Open } note
            ? note.OtherUrl
            : (await PairLocations.SalvageAsync(_store!, token))?.PartnerUrl;
        return string.IsNullOrEmpty(url) ? [] : [_place.Beside(url)];
    }

    private async Task MatchCopiesAsync(CancellationToken token)
    {
        if (_own is null || _copies.All.Count == 0)
        {
            return;
        }

        // A standby must be read before its source, or it would seem to be ahead of it.
        _source = await _copies.FindSourceAsync(_own, token);
        await (_own.Catalog.Role == StoreRole.Open ? ReadOwnAsync(token) : Task.CompletedTask);
        await _copies.CompareAsync(_own, token);
        foreach (var log in _own.Shards.Where(static log => log.End.Entry > 0))
        {
            var own = new ShardCopy(_own.Catalog.Latest.State, log.Latest.State, log.Log, _store!.Blobs);
            _shards[log.Log.Name] = (own, _copies.ShardsLike(log));
        }
    }

    /// <summary>Returns the findings of one object that the copies repair. Without a target, writes nothing.</summary>
    private async Task<List<Finding>> RestoreObjectAsync(
        List<Finding> findings, IBlobStore? target, CancellationToken token)
    {
        if (findings[0].ObjectName is not { } name || !_shards.TryGetValue(findings[0].Log!, out var shard))
        {
            return [];
        }

        var repair = new ObjectRepair(shard.Own, shard.Copies, target, new(long.MaxValue));
        var lost = await repair.RepairAsync(name, findings.ConvertAll(ObjectPiece.Of), token);
        return findings.FindAll(finding => !lost.Contains(ObjectPiece.Of(finding)));
    }

    private async Task<Finding> PlanAsync(Finding finding, CancellationToken token)
    {
        if (_own is { Facts.CatalogRole: not StoreRole.Open } && !(AcceptsLoss && _source is null && finding.IsRefusal))
        {
            // An entry of a repair would make the log an open one.
            return finding.Repair is null && !finding.IsRefusal ? finding
                : _source is not null && finding.ObjectName is null
                    ? Restoring(finding, RepairMethod.Refill, $"log {finding.Log}")
                : Withholding(
                    finding,
                    $"{_copies.Problem ?? "no matching copy has the data"}, and {_own.Description}. Repair the primary "
                    + "store. If that is lost, promote this store and repeat the repair.");
        }

        if (finding.Repair is null || (finding.Lost is null && finding.LogEnd is null && finding.Run is null))
        {
            return finding with { Obstacle = FindLaterEntries(finding) };
        }

        var obstacle = FindLaterEntries(finding) ?? _copies.Problem;
        if (finding.Unreadable is { } offsets && _shards.TryGetValue(finding.Log!, out var shard))
        {
            var recovery = finding.Chunk is { } chunk
                ? RecordRecovery.Of(shard.Own, shard.Copies, finding.Key, chunk)
                : RecordRecovery.Of(shard.Own, shard.Copies, finding.Key, finding.Page!);
            if (await recovery.PlanAsync(token))
            {
                finding = Recovering(finding with { Recovery = recovery }, offsets, recovery.Lost);
            }
            else if (recovery.UsesCopy)
            {
                obstacle ??= $"{From} has other records at these offsets, such as those from before a compaction";
            }
        }
        else if (finding.Unreadable is not null && _copies.All.Count > 0)
        {
            obstacle ??= "the copies can be searched only when all logs of this store open";
        }

        return obstacle is null || AcceptsLoss || finding.IsRestored
            ? finding
            : Withholding(finding, $"{obstacle}. To discard the data anyway, add --accept-loss.");
    }

    private Finding Recovering(Finding finding, OffsetSpan offsets, List<OffsetSpan> lost) => lost.Count == 0
        ? Restoring(finding, RepairMethod.Rewrite, $"offsets {offsets.First} to {offsets.Last}")
        : finding with
        {
            Lost = new(lost[0].First, lost[^1].Last),
            Repair =
                $"Discard offsets {string.Join(", ", lost.Select(static one => $"{one.First} to {one.Last}"))}, and "
                + $"restore the others from {From}.",
        };

    /// <summary>Describes a copy that has what a broken log has lost; null if there is none.</summary>
    private string? FindLaterEntries(Finding finding)
    {
        var endMs = _own?.All.FirstOrDefault(log => log.Log.Name == finding.Log)?.End.TimeMs ?? 0;
        var found =
            from copy in _copies.All
            from log in copy.Store.All
            where finding.IsRefusal && log.Log.Name == finding.Log
            where log.Note is { Role: StoreRole.Following } note
                ? note.Followed.Entry > (finding.LogEnd ?? 0)
                : log.End.TimeMs > endMs
            select $"{copy.Store.Url} has a later state of this log. Promote that standby, or restore that backup";
        return found.FirstOrDefault();
    }
}
