using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Asks <see cref="PairMachine"/> whether a follower may write, and explains a rejection.</summary>
internal sealed class FollowGate(FollowScope scope)
{
    /// <summary>The recorded URL that is known not to lead to another copy of the source.</summary>
    private string? _verifiedUrl;

    /// <summary>The source's URL as this pair has recorded it; empty if the stores have not been partners.</summary>
    private string _recordedUrl = "";

    private bool _hasRecorded;

    private TrackedStore Source => scope.Source;

    private TrackedStore Target => scope.Target;

    /// <summary>Judges the stores as they were last read. Returns false if the cluster has left the source.</summary>
    /// <exception cref="RestoreException">The target must not be overwritten.</exception>
    public async Task<bool> AdmitsAsync(bool isFinishing, CancellationToken token)
    {
        var ancestry = await PairAncestry.OfAsync(Source, Target, token);
        var step = isFinishing
            ? PairMachine.followClosed(Source.Facts, Target.Facts, ancestry)
            : await DecideAsync(ancestry, token);
        scope.Options.OnCompared?.Invoke(step == FollowStep.RejectDiverged);
        if (step == FollowStep.FenceTarget)
        {
            await Target.FenceAsync(Source, scope.Options.NowMs, token);
        }

        // A copy of a standby without the record would pass for the standby, so repeat the round after a brief fault.
        if (step == FollowStep.Copy && !isFinishing && !_hasRecorded
            && await RecordAsync(token) is StoreUnavailableException { IsFull: false, IsDenial: false } failure)
        {
            throw failure;
        }

        return step switch
        {
            FollowStep.Leave => false,
            FollowStep.Copy when Target.Catalog.Latest.State.DataStore.TryGet(out var data)
                && Target.Store.Data is null => throw new RestoreException(
                    $"{Target.Url} has a data store ({data.DataStorePlace}). Specify the two with --storage-engine and "
                    + "--data-store, and the primary store with --standby-store."),
            FollowStep.Copy => true,
            _ => throw new RestoreException(Explain(step)),
        };
    }

    /// <summary>Records the pair in both stores, unless they have it. Returns the failure, if any.</summary>
    public async Task<Exception?> RecordAsync(CancellationToken token)
    {
        // A source that is out of space must still be copied, so a failure only postpones the record.
        var recording = scope.SourcePlace is null
            ? Task.CompletedTask
            : PairLocations.WriteAsync(Source, Target, token);
        await recording.Settled();
        _hasRecorded = recording.IsCompletedSuccessfully;
        return recording.Exception?.InnerException;
    }

    /// <summary>Explains a standby of another cluster, which may be the one that the operator wants.</summary>
    public static string ExplainStranger(string url) =>
        $"{url} holds another cluster, and is left untouched. If that is the right cluster and this one was created on "
        + "an empty disk by mistake, restart with an empty --storage-engine. Otherwise use another --standby-store.";

    private async Task<FollowStep> DecideAsync(Ancestry ancestry, CancellationToken token)
    {
        var place = await LocateSourceAsync(token);
        var source = await PairLocations.JudgeAsync(Target.Store, Target.Facts, Source.Facts, token);
        var target = await PairLocations.JudgeAsync(Source.Store, Source.Facts, Target.Facts, token);
        return PairMachine.follow(source, target, ancestry, place);
    }

    private async Task<Whereabouts> LocateSourceAsync(CancellationToken token)
    {
        if (scope.SourcePlace is not { } place)
        {
            return Whereabouts.Here;
        }

        // A descendant of a clone has a new id, but the standby still belongs to the open store that it follows.
        if (Target.Catalog.Note is { Role: StoreRole.Following } last
            && last.OtherId != Source.Identity.StoreId
            && await StoreLocator.TryReadAsync(place.Beside(last.OtherUrl), last.OtherId, token)
                is { CatalogRole: StoreRole.Open })
        {
            _recordedUrl = "";
            return Whereabouts.Copied;
        }

        _recordedUrl = await FindRecordedUrlAsync(token);
        var found = _recordedUrl == _verifiedUrl
            ? Whereabouts.Here
            : await StoreLocator.FindAsync(place, Source, _recordedUrl, token);
        _verifiedUrl = found == Whereabouts.Here ? _recordedUrl : _verifiedUrl;

        // Copies of both stores are a pair of their own.
        var isTargetCopy = found == Whereabouts.Copied && Target.Catalog.Note is { } note
            && await StoreLocator.FindAsync(place.Beside(Target.Url), Target, note.OwnUrl, token) == Whereabouts.Copied;
        return isTargetCopy ? Whereabouts.Here : found;
    }

    private async Task<string> FindRecordedUrlAsync(CancellationToken token)
    {
        if (Target.Catalog.Note is { } note && note.OtherId == Source.Identity.StoreId)
        {
            return note.OtherUrl;
        }

        // The target is open, or was emptied.
        return await PairLocations.ReadAsync(Source.Store, token) is { } known
            && (known.PartnerUrl == Target.Url || known.PartnerId == Target.Identity.StoreId)
            ? known.OwnUrl
            : "";
    }

    private string Explain(FollowStep step) => step switch
    {
        FollowStep.FenceTarget =>
            $"{Target.Url} predates a failover, and may have records that were never replicated. See `tansu standby "
            + $"lost {Target.Url} {Source.Url}`. Then empty it, and it becomes the standby.",
        FollowStep.RejectStranger => ExplainStranger(Target.Url),
        FollowStep.RejectDiverged => ExplainDivergence(),
        FollowStep.RejectCopy or FollowStep.RejectUnverified when _recordedUrl is not "" && _recordedUrl != Source.Url
            => StoreLocator.Explain(Source.Url, _recordedUrl, Target.Url, isProven: step == FollowStep.RejectCopy),
        FollowStep.RejectCopy =>
            $"{Source.Url} is a copy of {Target.Url} or of its partner, so nothing is written there. Give the copy a "
            + "new, empty store as --standby-store, or none.",
        _ => $"{Target.Description}, so it cannot be used as a standby. Specify an empty location.",
    };

    private string ExplainDivergence()
    {
        var isStandby = Target.Catalog.Role != StoreRole.Open && Source.Epoch == Target.Epoch;
        var cause = isStandby
            ? $"{Source.Url} is older than its standby {Target.Url}: it was restored from a copy, or has lost entries"
            : $"{Source.Url} and {Target.Url} have both been opened for writing";
        var fork = PairAncestry.FindForkMs(Source, Target) is { } ms ? $" after {HistoryRules.momentText(ms)}" : "";
        var lastWrite = HistoryRules.momentText(Target.All.Max(static log => log.End.TimeMs));
        var offsets = PairAncestry.FindMissingOffsets(Source, Target) is { } found ? $", such as {found}" : "";
        var takeOver = Target.Catalog.Role == StoreRole.Open
            ? "restart the brokers with it as their only store"
            : $"run `tansu promote {Target.Url}`";
        return $"{cause}. The stores diverged{fork}, so neither is overwritten. {Target.Url} has its own changes up to "
            + $"{lastWrite}{offsets}. New writes reach only {Source.Url}, and tables are paused. "
            + $"`tansu standby lost {Target.Url} {Source.Url}` lists the records that only the first has; swap the "
            + $"arguments for the second. To continue with {Target.Url}, {takeOver}. "
            + $"To keep {Source.Url}, specify a new, empty store as --standby-store.";
    }
}
