using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Keeps index pages and counts of objects out of the state (decision 0022), frees dead pages, and says when the
/// collection of garbage lists the store or reads the ledger.
/// </summary>
internal sealed class Shelves
{
    /// <summary>The start of the last usual pass that has looked for strays.</summary>
    private DateTimeOffset _listedAt = DateTimeOffset.MinValue;

    /// <summary>The time before which this broker has looked for strays, in milliseconds since 1970.</summary>
    private long _listedMs;

    /// <summary>Passes do not read the ledger for its garbage before this time, because holds keep some.</summary>
    private DateTimeOffset _ledgerRestsUntil;

    /// <summary>Moves surplus chunks into index pages, pages into branches, and counts into the ledger.</summary>
    public async Task ShelveAsync(CompactionScope scope, CompactionLimits limits)
    {
        await new IndexPager(scope).PageAsync(limits);
        await Retention.RegroupAsync(scope, scope.Cleanups());
        await Keeper(scope).FileAsync(ShelvingPlan.toFile(scope.Options.Shelving, scope.State));
    }

    /// <summary>Frees dead pages, and moves the lost references into the ledger whenever they are many.</summary>
    /// <returns>Whether all dead pages were freed.</returns>
    public async Task<bool> FreeAsync(CompactionScope scope, TimeSpan atMost)
    {
        var (clock, limits) = (scope.Options.TimeProvider, scope.Options.Shelving);
        var begun = clock.GetTimestamp();
        var areFreed = await new IndexPager(scope).FreeAsync(GoesOnAsync);
        await FileReleasedAsync(scope, limits.FiledAtObjects);
        return areFreed;

        async Task<bool> GoesOnAsync()
        {
            await FileReleasedAsync(scope, limits.PartRows);
            await scope.GiveWayAsync();
            return clock.GetElapsedTime(begun) < atMost;
        }
    }

    /// <summary>Moves lost references into the ledger, if at least this many objects have lost some.</summary>
    public Task FileReleasedAsync(CompactionScope scope, int least) =>
        ShelvingPlan.released(scope.State) is var names && names.Length >= least
            ? Keeper(scope).FileAsync(names)
            : Task.CompletedTask;

    /// <summary>Deletes due garbage. Then rewrites the needed parts of sparse objects, so that these go.</summary>
    public async Task CollectAsync(CompactionScope scope, Merger merger, ObjectDeleter deleter)
    {
        // Objects that no entry ever named are few, and listing a large store is expensive. So look only now and then.
        var (options, now) = (scope.Options, scope.Now);
        var listsStrays = now - _listedAt >= options.Grace / 4 || now - _listedAt >= options.ErasePeriod / 4;
        var search = listsStrays ? StraySearch.Recent : StraySearch.None;
        var collector = await CollectAsync(scope, options, search, deleter);
        var sparse = collector.NeededBytes.Count == 0
            ? []
            : CompactionPlan.sparseJobs(options.JobBytes, collector.NeededBytes, scope.LastingState());
        await merger.RunAsync(scope, sparse);
        _listedAt = collector.HasListed ? now : _listedAt;
    }

    /// <summary>Deletes garbage without grace.</summary>
    public Task CollectNowAsync(CompactionScope scope, StraySearch search, bool keepsHistory)
    {
        var history = keepsHistory ? scope.Options.History : static () => TimeSpan.Zero;
        var options = scope.Options with { Grace = TimeSpan.Zero, History = history };
        return CollectAsync(scope, options, search, new ObjectDeleter(scope, limit: null));
    }

    private async Task<GarbageCollector> CollectAsync(
        CompactionScope scope, CompactorOptions options, StraySearch search, ObjectDeleter deleter)
    {
        var now = scope.Now;
        var keeper = new LedgerKeeper(scope) { ListedMs = _listedMs, Deleter = deleter };
        var collector = new GarbageCollector(scope, options, keeper)
        {
            LedgerRests = search != StraySearch.All && now < _ledgerRestsUntil,
        };
        await collector.CollectAsync(search);
        if (keeper.HasKept)
        {
            _ledgerRestsUntil = now + ((options.ErasePeriod / 8) ?? TimeSpan.FromHours(1));
        }

        _listedMs = keeper.ListedMs;
        return collector;
    }

    private LedgerKeeper Keeper(CompactionScope scope) => new(scope) { ListedMs = _listedMs };
}
