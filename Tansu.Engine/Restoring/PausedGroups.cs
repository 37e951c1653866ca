using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>Empties the groups that read a restored topic's name, as <see cref="GroupPause"/> describes.</summary>
internal sealed class PausedGroups(Topic restored, CatalogLog catalog, ShardSet shards, CommonOptions options)
{
    /// <summary>A member may join through a broker that has not seen the pause yet, so one removal can fail.</summary>
    private const int MaxRemovals = 3;

    private static readonly TimeSpan RenewalInterval = TimeSpan.FromSeconds(3);

    private readonly SortedDictionary<string, (ShardCommand Renewal, int Removals)> _paused =
        new(StringComparer.Ordinal);

    /// <summary>Returns when the groups are empty, and their former members have had time to notice.</summary>
    /// <exception cref="RestoreException">A group does not stay empty.</exception>
    public async Task PauseAsync(Action<string> onStep, CancellationToken cancellationToken)
    {
        var left = TimeSpan.Zero;
        var isOverlapping = false;
        while (true)
        {
            var notice = await RemoveReadersAsync();
            if (!isOverlapping && OverlapsAnotherRestore())
            {
                isOverlapping = true;
                notice = TimeSpan.FromMilliseconds(Math.Max(notice.TotalMilliseconds, GroupPause.usualNoticeMs()));
            }

            left = notice > left ? notice : left;
            if (left == TimeSpan.Zero)
            {
                return;
            }

            // Count only the time between writes, since heartbeats do not reveal a removal during a storage outage.
            onStep($"waiting {left.TotalSeconds:0} s for consumers to release their partitions");
            var step = left < RenewalInterval ? left : RenewalInterval;
            await Task.Delay(step, options.TimeProvider, cancellationToken);
            left -= step;
        }
    }

    private bool OverlapsAnotherRestore() => shards.Any(shard => shard.Current.State.Groups.Any(
        item => GroupPause.isPausedByAnother(restored, shard.NowMs, catalog.State, item.Value)));

    /// <summary>Renews the pauses and removes new readers. Returns the time in which those will notice.</summary>
    private async Task<TimeSpan> RemoveReadersAsync()
    {
        await catalog.CatchUpWithShardsAsync(options.StoreTimeout);
        var readers = shards.SelectMany(static shard => shard.Current.State.Groups)
            .Where(item => GroupPause.hasReaders(restored, item.Value))
            .OrderBy(static item => item.Key, StringComparer.Ordinal)
            .ToArray();
        var noticeMs = 0;
        foreach (var (id, group) in readers)
        {
            var removals = _paused.GetValueOrDefault(id).Removals;
            if (removals == MaxRemovals)
            {
                throw new RestoreException(
                    $"the topic was not restored, because consumers keep rejoining the group {id} and would read "
                    + $"{restored.Name} at wrong offsets. Their broker's clock may be ahead. "
                    + "Stop these consumers, and try again.");
            }

            _paused[id] = (GroupPause.renewal(restored, id, group), removals + 1);
            noticeMs = Math.Max(noticeMs, GroupPause.noticeMs(group));
        }

        await Task.WhenAll(_paused.Select(item => SubmitAsync(item.Key, item.Value.Renewal)));
        await Task.WhenAll(readers.Select(item => SubmitAsync(item.Key, GroupPause.removal(item.Key, item.Value))));
        return TimeSpan.FromMilliseconds(noticeMs);
    }

    private async Task SubmitAsync(string groupId, ShardCommand command) =>
        await shards.Of(groupId).Replica.SubmitAsync(command, Payload.None, options.StoreTimeout);
}
