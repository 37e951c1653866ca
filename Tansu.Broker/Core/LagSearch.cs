using System.Collections.Concurrent;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Lag;
using Tansu.Engine.Work;

namespace Tansu.Broker.Core;

/// <summary>Searches the store for the first unread records of positions whose time lag is in doubt.</summary>
/// <param name="lookups">Limits the reads.</param>
/// <param name="watchLock">Guards the positions. Callers hold it, except for <see cref="SearchNowAsync"/>.</param>
/// <param name="sightOf">Returns a position's partition at a time.</param>
/// <param name="clock">The clock.</param>
internal sealed class LagSearch(
    LookupBudget lookups, Lock watchLock, Func<WatchedPosition, long, PartitionSight> sightOf, TimeProvider clock)
{
    /// <summary>Half of them serve the groups of the highest rank, and half those that have waited longest.</summary>
    private const int SearchesPerTick = 20;

    private static readonly TimeSpan SearchTimeout = TimeSpan.FromSeconds(30);

    private readonly ConcurrentDictionary<(int Shard, long Entry), long> _entryTimes = [];
    private Task _searching = Task.CompletedTask;
    private bool _hasDue;

    /// <summary>Queues a search in the background, if it is worth its reads.</summary>
    public void QueueIfDue(WatchedPosition one, PartitionSight sight)
    {
        if (one.IsKept && one.Due is null && TimeLag.isSearchDue(one.CanStall, sight, one.Position))
        {
            one.Due = (ArrivalTimes.placeOf(TimeLag.searchFrom(one.Position), sight.Partition), sight.NowMs);
            _hasDue = true;
        }
    }

    /// <summary>Starts the next queued searches, unless earlier ones are still running.</summary>
    public void StartQueued(IEnumerable<WatchedPosition> positions)
    {
        if (_hasDue && _searching.IsCompleted)
        {
            _searching = SearchInBackgroundAsync(TakeDue(positions));
        }
    }

    /// <summary>Empties the cache of the times of log entries.</summary>
    public void ForgetEntryTimes() => _entryTimes.Clear();

    /// <summary>Searches for each position up to the end of its partition, or until a deadline.</summary>
    public async Task SearchNowAsync(WatchedPosition[] positions, CancellationToken deadline)
    {
        try
        {
            await lookups.ForEachAsync(positions, SearchToEndAsync, deadline);
        }
        catch (OperationCanceledException)
        {
            // The remaining lags are estimates.
        }

        async Task SearchToEndAsync(WatchedPosition one)
        {
            var end = one.Shard.Partition(one.Key).HighWatermark;
            do
            {
                await SearchAsync([one], deadline);
            }
            while (one.Position.First is FirstUnread.NoneBefore none && none.endOffset < end);
        }
    }

    /// <summary>Takes the next searches that are still needed. Positions in the same chunk share one.</summary>
    private List<WatchedPosition[]> TakeDue(IEnumerable<WatchedPosition> positions)
    {
        var nowMs = clock.NowMs();
        var byAge = positions.Where(static one => one.Due is not null)
            .OrderBy(static one => one.Due!.Value.AtMs)
            .GroupBy(static one => (one.Key, one.Due!.Value.Place))
            .ToList();
        var byRank = byAge.OrderByDescending(static search => search.Max(static one => one.Rank));
        var taken = new List<WatchedPosition[]>();
        foreach (var search in byRank.Take(SearchesPerTick / 2).Union(byAge).Take(SearchesPerTick))
        {
            foreach (var one in search)
            {
                one.Due = null;
            }

            taken.Add([.. search.Where(one => TimeLag.isSearchDue(one.CanStall, sightOf(one, nowMs), one.Position))]);
        }

        _hasDue = byAge.Count > taken.Count;
        return taken.FindAll(static waiting => waiting.Length > 0);
    }

    private async Task SearchInBackgroundAsync(List<WatchedPosition[]> searches)
    {
        // The caller holds the lock.
        await Task.Yield();
        using var deadline = new CancellationTokenSource(SearchTimeout, clock);
        try
        {
            await lookups.ForEachAsync(searches, one => SearchAsync(one, deadline.Token), deadline.Token);
        }
        catch (Exception failure) when (failure is OperationCanceledException or ObjectDisposedException)
        {
            // The store is slow or closed. The next measurement asks for these searches again.
        }
    }

    /// <summary>Searches for positions of one partition.</summary>
    private async Task SearchAsync(WatchedPosition[] waiting, CancellationToken token)
    {
        PartitionSight sight;
        long[] offsets;
        lock (watchLock)
        {
            sight = sightOf(waiting[0], clock.NowMs());
            offsets = Array.ConvertAll(waiting, static one => TimeLag.searchFrom(one.Position));
        }

        Dictionary<long, SearchResult>? results = null;
        try
        {
            results = await new UnreadSearch(lookups, waiting[0].Shard, sight, _entryTimes).RunAsync(offsets, token);
        }
        catch (Exception failure) when (failure is StoreException or RecordFormatException)
        {
            // The positions keep their estimates, and are searched again later.
        }

        lock (watchLock)
        {
            foreach (var (one, from) in waiting.Zip(offsets))
            {
                if (TimeLag.searchFrom(one.Position) == from)
                {
                    one.Position = results?[from] switch
                    {
                        null => TimeLag.failed(clock.NowMs(), one.Position),
                        { Record: { } record } => TimeLag.found(sight, record, one.Position),
                        { EndOffset: var end } => TimeLag.foundNone(end, one.Position),
                    };
                }
            }
        }
    }
}
