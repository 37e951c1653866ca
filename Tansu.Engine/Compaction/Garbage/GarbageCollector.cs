using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>The objects among which a collection looks for strays, which no entry ever named.</summary>
internal enum StraySearch
{
    /// <summary>The store is not listed.</summary>
    None,

    /// <summary>The objects since the last listing, and a few older ones: a paused broker uploads late.</summary>
    Recent,

    /// <summary>All objects.</summary>
    All,
}

/// <summary>
/// Deletes old objects that nothing refers to. Their records were written anew or deleted, or their commit was refused
/// or never happened. First an event forbids new references to objects of that age. Only then is it certain which
/// objects nobody needs (decision 0004). An object stays if the ledger's part for it cannot be read.
/// </summary>
/// <param name="scope">The pass.</param>
/// <param name="options">The grace period, the limits and the clock.</param>
/// <param name="keeper">Changes the ledger.</param>
internal sealed class GarbageCollector(CompactionScope scope, CompactorOptions options, LedgerKeeper keeper)
{
    /// <summary>A run's search for strays narrows to recent objects if a page of its listing takes this long.</summary>
    private static readonly TimeSpan PagePatience = TimeSpan.FromSeconds(2.5);

    /// <summary>Lengths of the listed objects that the state counts.</summary>
    public Dictionary<string, long> NeededBytes { get; } = new(StringComparer.Ordinal);

    /// <summary>Whether the collection has looked for strays, and could read all that it needed for that.</summary>
    public bool HasListed { get; private set; }

    /// <summary>Whether to leave the ledger's garbage alone, because holds have kept some of it lately.</summary>
    public bool LedgerRests { get; init; }

    private string LogName => scope.Reader.LogName;

    /// <summary>A listing looks at about this many older objects.</summary>
    private int SampledObjects => 4 * options.Shelving.PartRows;

    /// <summary>
    /// Deletes garbage that is older than the grace period and the history, and moves counts into the ledger.
    /// </summary>
    public async Task CollectAsync(StraySearch search)
    {
        var keptMs = options.KeptMs;
        var beforeMs = Math.Min(scope.NowMs, scope.CollectsAsOfMs) - keptMs;
        var garbage = scope.State.Garbage
            .Where(item => item.Value < beforeMs && IsOld(item.Key, beforeMs))
            .Select(static item => item.Key)
            .ToList();

        // Held garbage is a reason for one entry only. After that entry, no new hold takes it for its own.
        keeper.Holds = garbage.Count > 0 ? await options.ListHoldsAsync(true, scope.Token) : [];
        var known = scope.State;
        garbage.RemoveAll(name => IsHeld(known, name)
            && known.Garbage.GetValueOrDefault(name) < known.ObjectsCollectedBeforeMs);
        var strays = new List<string>();
        HasListed = search != StraySearch.None && await ListStraysAsync(search, beforeMs, strays);
        if (garbage.Count + strays.Count > 0
            || (!LedgerRests
                && Array.Exists(known.Ledger.Parts, part => LedgerModule.hasGarbageBefore(beforeMs, part))))
        {
            await (options.ProveLogAsync?.Invoke(scope.Token) ?? Task.CompletedTask);
            if (!await TryForbidAsync(beforeMs, keptMs))
            {
                HasListed = false;
                return;
            }

            // A copy writes its hold, and then looks for this entry. So one of the two sees the other.
            keeper.Holds = await options.ListHoldsAsync(false, scope.Token);
            await DeleteAsync(garbage, strays, beforeMs);
            keeper.DeletesBeforeMs = LedgerRests ? 0 : beforeMs;
        }

        // Lost references gather between two listings, since each part that they touch is written anew.
        keeper.ListedMs = HasListed && search == StraySearch.Recent ? beforeMs : keeper.ListedMs;
        var state = scope.State;
        var released = search == StraySearch.None ? [] : ShelvingPlan.released(state);
        await keeper.FileAsync(
            [.. released, .. ShelvingPlan.toFile(options.Shelving, state), .. ShelvingPlan.garbageToFile(state)]);
    }

    /// <summary>Forbids new references to old objects, if that covers one with this time in its name.</summary>
    public Task ForbidAsync(long namedMs)
    {
        var keptMs = options.KeptMs;
        var beforeMs = options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds() - keptMs;
        return namedMs < beforeMs ? TryForbidAsync(beforeMs, keptMs) : Task.CompletedTask;
    }

    /// <summary>
    /// Writes the entry that forbids new references, unless the history has become longer or the clock doubtful.
    /// </summary>
    private async Task<bool> TryForbidAsync(long beforeMs, long keptMs) =>
        await scope.DestroyAsync(() => options.KeptMs <= keptMs && Duties.allows(options.Guard(), Destroys.Garbage)
            ? ShardCommand.NewCollectObjects(beforeMs)
            : null) is not null;

    /// <summary>Deletes the objects that one state, after the collection, shows to be garbage or strays.</summary>
    private async Task DeleteAsync(List<string> garbage, List<string> strays, long beforeMs)
    {
        var state = scope.State;
        Invariant.Require(
            state.ObjectsCollectedBeforeMs >= beforeMs,
            "objects are deleted only after the log has forbidden new references");
        var lookup = new LedgerLookup(scope.Reader, state);
        var (doomed, forgotten) = (new List<string>(), new List<string>());

        // A restored topic may have needed an object since the plan, so that the object is younger garbage now.
        var due = garbage
            .Where(name => state.Garbage.GetValueOrDefault(name, beforeMs) < beforeMs && !IsHeld(state, name))
            .ToHashSet(StringComparer.Ordinal);
        var names = due.Union(strays).Order(StringComparer.Ordinal);
        foreach (var ofPart in names.GroupBy(name => LedgerModule.indexOf(ObjectListing.TimeOf(LogName, name), state.Ledger)))
        {
            await scope.Guard.TryReadAsync(async () =>
            {
                foreach (var name in ofPart)
                {
                    var isGarbage = due.Contains(name);
                    if (isGarbage
                        ? !await lookup.IsNeededAsync(name, scope.Token)
                        : await lookup.IsStrayAsync(name, scope.Token))
                    {
                        doomed.Add(name);
                    }

                    if (isGarbage)
                    {
                        forgotten.Add(name);
                    }
                }
            });
        }

        var left = doomed.Skip(await keeper.Deleter.DeleteAsync(doomed)).ToHashSet(StringComparer.Ordinal);
        forgotten.RemoveAll(left.Contains);

        // Only another listing finds the remaining strays.
        HasListed &= left.IsSubsetOf(due);
        if (forgotten.Count > 0)
        {
            await scope.SubmitAsync(ShardCommand.NewForgetGarbage([.. forgotten]));
        }
    }

    /// <summary>Adds the old objects that seem to be strays; false if something could not be read.</summary>
    private async Task<bool> ListStraysAsync(StraySearch search, long beforeMs, List<string> strays)
    {
        var state = scope.State;
        var lookup = new LedgerLookup(scope.Reader, state);
        var isComplete = true;
        var patience = search == StraySearch.All ? Timeout.InfiniteTimeSpan : PagePatience;
        using var late = new CancellationTokenSource(Timeout.InfiniteTimeSpan, options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, scope.Token);
        try
        {
            foreach (var (fromMs, untilMs) in Ranges(search, state.Ledger, beforeMs))
            {
                await ListAsync(fromMs, untilMs, either.Token);
            }
        }
        catch (OperationCanceledException) when (late.IsCancellationRequested && !scope.Token.IsCancellationRequested)
        {
            // A versioned bucket lists slowly past its delete markers. Earlier collections have searched older times.
            var searchedMs = state.ObjectsCollectedBeforeMs - (long)options.Grace.TotalMilliseconds;
            await ListAsync(Math.Clamp(searchedMs, 0, Math.Max(0, beforeMs)), beforeMs, scope.Token);
        }

        return isComplete;

        async Task ListAsync(long fromMs, long untilMs, CancellationToken token) =>
            isComplete &= await scope.Guard.TryReadAsync(async () =>
            {
                late.CancelAfter(patience);
                await foreach (var (name, length, _) in
                    ObjectListing.ListAsync(scope.Blobs, LogName, fromMs, untilMs, token))
                {
                    late.CancelAfter(Timeout.InfiniteTimeSpan);
                    if (IsOld(name, beforeMs) && await lookup.IsStrayAsync(name, scope.Token))
                    {
                        strays.Add(name);
                    }
                    else if (state.Objects.ContainsKey(name))
                    {
                        NeededBytes[name] = length;
                    }

                    late.CancelAfter(patience);
                }
            });
    }

    /// <summary>The ranges of time to list. The older ones are a random sample, which needs no memory.</summary>
    private IEnumerable<(long FromMs, long UntilMs)> Ranges(StraySearch search, Ledger ledger, long beforeMs)
    {
        var parts = ledger.Parts;
        if (search == StraySearch.All || parts.Sum(static part => (long)part.NeededCount) <= SampledObjects)
        {
            yield return (0, beforeMs);
            yield break;
        }

        var listedMs = Math.Min(Math.Max(ledger.ListedBeforeMs, keeper.ListedMs), beforeMs);
        var first = options.Random.Next(LedgerModule.indexOf(listedMs, ledger) + 1);
        var (last, rows) = (first, parts[first].NeededCount);
        while (last + 1 < parts.Length && (rows += parts[last + 1].NeededCount) <= SampledObjects)
        {
            last++;
        }

        yield return (first == 0 ? 0 : parts[first].FromMs, Math.Min(LedgerModule.untilMs(last, ledger), listedMs));
        yield return (listedMs, beforeMs);
    }

    private bool IsHeld(ShardState state, string name) =>
        keeper.IsHeld(ObjectListing.TimeOf(LogName, name), state.Garbage.GetValueOrDefault(name));

    private bool IsOld(string name, long beforeMs) =>
        DataObjectName.TryGetTime(LogName, name, out var namedAtMs) && namedAtMs < beforeMs;
}
