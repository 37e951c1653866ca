using Tansu.Domain;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Asks <see cref="PairMachine"/> whether a follower may write, and explains a rejection.</summary>
internal sealed class FollowGate(FollowScope scope)
{
    /// <summary>The recorded URL that is known not to lead to another copy of the source.</summary>
    private string? _verifiedUrl;

    private TrackedStore Source => scope.Source;

    private TrackedStore Target => scope.Target;

    /// <summary>The source's URL as the target has recorded it; empty if the target has another partner.</summary>
    private string RecordedUrl =>
        Target.Catalog.Note is { } note && note.OtherId == Source.Identity.StoreId ? note.OtherUrl : "";

    /// <summary>Judges the stores as they were last read. Returns false if the cluster has left the source.</summary>
    /// <exception cref="RestoreException">The target must not be overwritten.</exception>
    public async Task<bool> AdmitsAsync(bool isFinishing, CancellationToken token)
    {
        var ancestry = await PairAncestry.OfAsync(Source, Target, token);
        var step = isFinishing
            ? PairMachine.followClosed(Source.Facts, Target.Facts, ancestry)
            : PairMachine.follow(Source.Facts, Target.Facts, ancestry, await LocateSourceAsync(token));
        if (step == FollowStep.FenceTarget)
        {
            await Target.FenceAsync(Source, scope.Options.NowMs, token);
        }

        return step switch
        {
            FollowStep.Leave => false,
            FollowStep.Copy when Target.Catalog.Latest.State.DataStore.TryGet(out var data)
                && Target.Store.Data is null => throw new RestoreException(
                    $"{Target.Url} has a data store ({data.DataStorePlace}). Name the two with --storage-engine and "
                    + "--data-store, and the open store with --standby-store."),
            FollowStep.Copy => true,
            _ => throw new RestoreException(Explain(step)),
        };
    }

    private async Task<Whereabouts> LocateSourceAsync(CancellationToken token)
    {
        if (scope.SourcePlace is not { } place || RecordedUrl == _verifiedUrl)
        {
            return Whereabouts.Here;
        }

        var found = await StoreLocator.FindAsync(place, Source, RecordedUrl, token);
        _verifiedUrl = found == Whereabouts.Here ? RecordedUrl : _verifiedUrl;
        return found;
    }

    private string Explain(FollowStep step) => step switch
    {
        FollowStep.FenceTarget =>
            $"{Target.Url} is from before a promotion, and may have records that only it has. See "
            + $"`tansu standby lost {Target.Url} {Source.Url}`. Then empty it, and it becomes the standby.",
        FollowStep.RejectStranger => $"{Target.Url} holds another cluster. Name an empty place.",
        FollowStep.RejectDiverged => ExplainDivergence(),
        FollowStep.RejectCopy =>
            $"{Source.Url} is a copy of another store, and {Target.Description}, so nothing is written there. Give "
            + "the copy an empty --standby-store, or none. If it replaces the original, delete or rename the original.",
        FollowStep.RejectUnverified =>
            $"{Target.Description}, which cannot be read. {Source.Url} may be a copy of that store, so nothing is "
            + "written to the standby. Give a copy an empty --standby-store, or none.",
        _ => $"{Target.Description}, and so is no standby. Name an empty place.",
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
            + $"{lastWrite}{offsets}. New writes reach only {Source.Url}. "
            + $"`tansu standby lost {Target.Url} {Source.Url}` lists the records that only the first has; swap the "
            + $"arguments for the second. To continue with {Target.Url}, {takeOver}. "
            + $"To keep {Source.Url}, specify an empty --standby-store.";
    }
}
