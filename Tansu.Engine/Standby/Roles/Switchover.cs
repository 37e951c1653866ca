using Tansu.Domain;

namespace Tansu.Engine.Standby;

/// <summary>Executes the steps of <see cref="PairMachine.switchover"/>.</summary>
internal sealed class Switchover(Follower follower)
{
    private TrackedStore Source => follower.Scope.Source;

    private TrackedStore Target => follower.Scope.Target;

    /// <summary>Finishes a switchover that has closed the source's metadata log. Can be repeated.</summary>
    /// <returns>Whether this call has opened the target. Otherwise the caller must look at both stores.</returns>
    public async Task<bool> FinishAsync(CancellationToken token)
    {
        try
        {
            return await RunStepsAsync(token);
        }
        finally
        {
            follower.Detach();
        }
    }

    private async Task<bool> RunStepsAsync(CancellationToken token)
    {
        var isClosed = false;
        var isCurrent = false;
        while (true)
        {
            var unopened = Array.FindAll(follower.All[1..], static log => log.Target.Role != StoreRole.Open);
            switch (PairMachine.switchover(Source.Facts, Target.Facts, new(isClosed, isCurrent, unopened.Length == 0)))
            {
                case SwitchStep.CloseLogs:
                    await Source.CloseOthersAsync(token);
                    isClosed = true;
                    break;
                case SwitchStep.CopyRest:
                    isCurrent = await follower.CopyRestAsync(token);
                    break;
                case SwitchStep.OpenLogs:
                    await Task.WhenAll(unopened.Select(log => OpenAsync(log, token)));
                    break;
                case SwitchStep.OpenCatalog:
                    await OpenCatalogAsync(follower.All[0], token);
                    return true;
                default:
                    return false;
            }
        }
    }

    private static async Task OpenAsync(ILogFollower log, CancellationToken token)
    {
        if (!await log.Target.TryNoteAsync(log.NoteOf(StoreRole.Open), log.Position.TimeMs, token))
        {
            throw new OvertakenException(log.Target.Log.Name);
        }
    }

    private Task OpenCatalogAsync(ILogFollower catalog, CancellationToken token)
    {
        List<CatalogEvent> leases = [.. StandbyRules.leasesAfterSwitch(Source.Catalog.Latest.State)];
        var after = Target.Catalog.After(leases, catalog.Position.TimeMs);
        return Target.Catalog.AppendAsync(after with { Note = catalog.NoteOf(StoreRole.Open) }, leases, default, token);
    }
}
