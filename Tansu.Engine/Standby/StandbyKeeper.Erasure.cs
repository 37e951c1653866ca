using Tansu.Adapters.Threads;
using Tansu.Engine.Housekeeping;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>Extends an erasure to the standby.</summary>
public sealed partial class StandbyKeeper : IErasedStandby
{
    Task IErasedStandby.EraseAsync(Func<Task> eraseSourceAsync, Func<Task> pauseAsync) => TakeOverAsync(async () =>
    {
        while (!await TryEraseAsync(eraseSourceAsync, pauseAsync))
        {
            await pauseAsync();
        }
    });

    /// <summary>Returns false if an audit has ended the session, which alone knows the sealed entries.</summary>
    private async Task<bool> TryEraseAsync(Func<Task> eraseSourceAsync, Func<Task> pauseAsync)
    {
        // The source then moves the live records of the sealed entries into segments.
        var token = _turn.Stopping;
        var sealing = WhenCurrentAsync(session => session.Follower.SealAsync(isUrgent: true, token));
        await sealing.Settled();
        await eraseSourceAsync();
        await Task.WhenAll(_cluster.Shards.All.Select(shard => shard.Compactor.ForbidStraysAsync(null, token)));
        var begun = await sealing;
        if (begun != _session)
        {
            return false;
        }

        var holds = new HoldStore(begun.Target.Store.FirstBlobs);
        await Task.WhenAll((await holds.ListAsync(null, token)).Select(one => holds.EndAsync(one.Hold.HoldId, token)));
        var current = await WhenCurrentAsync(static _ => Task.CompletedTask);
        await Task.WhenAll(current.Follower.Shards.Select(shard => shard.SweepAsync(isForced: true, token)));
        while (await WhenCurrentAsync(session => session.Follower.ReleaseEntriesAsync(token)) == begun)
        {
            if (await begun.Follower.TidyAsync(isUrgent: true, token))
            {
                return true;
            }

            await pauseAsync();
        }

        return false;
    }
}
