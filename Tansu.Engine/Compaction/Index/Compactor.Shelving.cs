using Microsoft.FSharp.Core;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Compaction;

/// <content>The steps that keep index pages and counts of objects out of the state (decision 0022).</content>
public sealed partial class Compactor
{
    /// <summary>A pass frees dead pages for this long, so that merging goes on while a huge topic is deleted.</summary>
    private static readonly TimeSpan FreeingTime = TimeSpan.FromSeconds(10);

    /// <summary>The time before which this broker has looked for strays, in milliseconds since 1970.</summary>
    private long _listedMs;

    /// <summary>Passes do not read the ledger for its garbage before this time, because holds keep some.</summary>
    private DateTimeOffset _ledgerRestsUntil;

    private IndexPager Pager(CompactionScope scope) =>
        new(scope, _options.ParallelReads, part => TryReadAsync(scope, part));

    private LedgerKeeper Keeper(CompactionScope scope) =>
        new(scope, _options.Shelving, part => TryReadAsync(scope, part)) { ListedMs = _listedMs };

    /// <summary>
    /// Runs a step as <see cref="TryAsync"/> does. Many partitions share an object of pages, so only a store that does
    /// not answer ends the work, and no number of lost pages.
    /// </summary>
    private async Task<bool> TryReadAsync(CompactionScope scope, Func<Task> part)
    {
        var running = part();
        await running.Settled();
        var isAway = running.Exception?.InnerException is StoreUnavailableException;
        return await TryAsync(scope, () => running, isAway ? MostUnreadable : int.MaxValue);
    }

    /// <summary>Deletes garbage. Returns the collector, which knows the lengths of listed objects.</summary>
    private async Task<GarbageCollector> CollectAsync(
        CompactionScope scope, CompactorOptions options, StraySearch search, CancellationToken cancellationToken)
    {
        var (keeper, now) = (Keeper(scope), options.TimeProvider.GetUtcNow());
        var collector = new GarbageCollector(scope, options, keeper, part => TryReadAsync(scope, part))
        {
            LedgerRests = search != StraySearch.All && now < _ledgerRestsUntil,
        };
        await collector.CollectAsync(search, cancellationToken);
        if (keeper.HasKept)
        {
            _ledgerRestsUntil = now + ((options.ErasePeriod / 8) ?? TimeSpan.FromHours(1));
        }

        _listedMs = keeper.ListedMs;
        return collector;
    }

    /// <summary>Moves surplus chunks into index pages, pages into branches, and counts into the ledger.</summary>
    private async Task PageAsync(CompactionScope scope, CompactionLimits limits, CancellationToken cancellationToken)
    {
        await Pager(scope).PageAsync(limits, cancellationToken);
        await RegroupAsync(scope, Cleanups(), cancellationToken);
        await Keeper(scope).FileAsync(ShelvingPlan.toFile(_options.Shelving, scope.State), cancellationToken);
    }

    /// <summary>Groups index pages anew where that is due, and applies retention inside the opened branches.</summary>
    private async Task RegroupAsync(
        CompactionScope scope,
        FSharpFunc<TopicId, FSharpValueOption<Cleanup>> cleanup,
        CancellationToken cancellationToken)
    {
        var grouper = new PageGrouper(scope, _options, part => TryReadAsync(scope, part));
        await DeleteAsync(scope, cleanup, await grouper.GroupAsync(cleanup, NowMs, cancellationToken));
    }

    /// <summary>Frees dead pages, and moves the lost references into the ledger whenever they are many.</summary>
    /// <returns>Whether all dead pages were freed.</returns>
    private async Task<bool> FreeAsync(CompactionScope scope, TimeSpan atMost, CancellationToken cancellationToken)
    {
        var begun = _options.TimeProvider.GetTimestamp();
        var areFreed = await Pager(scope).FreeAsync(GoesOnAsync, cancellationToken);
        await FileReleasedAsync(_options.Shelving.FiledAtObjects);
        return areFreed;

        async Task<bool> GoesOnAsync()
        {
            await FileReleasedAsync(_options.Shelving.PartRows);
            await (BetweenPartitions?.Invoke() ?? Task.CompletedTask);
            return _options.TimeProvider.GetElapsedTime(begun) < atMost;
        }

        Task FileReleasedAsync(int least) => ShelvingPlan.released(scope.State) is var names && names.Length >= least
            ? Keeper(scope).FileAsync(names, cancellationToken)
            : Task.CompletedTask;
    }

    /// <summary>Whether a state needs an object. True also if the ledger cannot say.</summary>
    private async Task<bool> IsNeededAsync(ShardState state, string name)
    {
        try
        {
            return await new LedgerLookup(_reader, state).IsNeededAsync(name, CancellationToken.None);
        }
        catch (Exception failure) when (RecordsReader.IsFailure(failure))
        {
            return true;
        }
    }
}
