using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Guards;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The store on which a broker runs, and the one that it keeps as the standby.</summary>
/// <param name="Own">The open store.</param>
/// <param name="Other">The standby.</param>
public sealed record StorePair(StorePlace Own, StorePlace Other)
{
    /// <summary>The memory with which a start or a command finishes a switch.</summary>
    private const long FinishingBytes = 16 * 1024 * 1024;

    private const string Unreadable = ". The standby may hold the cluster, so no new one is created";

    /// <summary>Once one store can be used, a start waits this long for the other one.</summary>
    private static readonly TimeSpan OtherPatience = TimeSpan.FromSeconds(1);

    /// <summary>The broker that has begun a switch gets this long to finish it.</summary>
    private static readonly TimeSpan SwitchPatience = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan LookPause = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// The facts for which the own store was chosen; null if it was empty, or a switch has opened it.
    /// </summary>
    internal StoreFacts? Facts { get; init; }

    /// <summary>The partner that the own store had recorded, if the choice needed it.</summary>
    private Guid? PartnerId { get; init; }

    /// <summary>Finds the open one of a broker's two stores. Finishes a switch that a crash has interrupted.</summary>
    /// <param name="first">The store of <c>--storage-engine</c>.</param>
    /// <param name="second">The store of <c>--standby-store</c>.</param>
    /// <param name="cancellationToken">Gives up the start.</param>
    /// <exception cref="StoreUnavailableException">Neither store is open now. The caller tries again.</exception>
    /// <exception cref="StoreRefusedException">Neither store is open, until an operator acts.</exception>
    public static async Task<StorePair> ChooseAsync(
        StorePlace first, StorePlace second, CancellationToken cancellationToken)
    {
        var (begun, wasRefused) = (first.Clock.GetTimestamp(), false);
        while (true)
        {
            var (step, facts, words, partnerId) = await LookAtBothAsync(first, second, cancellationToken);
            var pair = step is StoreStep.UseFirst or StoreStep.FinishToFirst ? new(first, second)
                : new StorePair(second, first);
            var problem =
                $"neither store is the primary: {words}. If the primary store is lost, run `tansu promote` on the "
                + "other.";
            switch (step)
            {
                case StoreStep.UseFirst or StoreStep.UseSecond:
                    return pair with { Facts = facts, PartnerId = step == StoreStep.UseFirst ? partnerId : null };
                case StoreStep.Refuse or StoreStep.RefuseDiverged when !wasRefused:
                    // Another broker may have created the cluster and its standby between the two looks.
                    wasRefused = true;
                    break;
                case StoreStep.Refuse:
                    throw new StoreRefusedException(problem);
                case StoreStep.RefuseDiverged:
                    throw new StoreRefusedException(
                        $"{first.Name} and {second.Name} have diverged: both are primaries, and each may have records "
                        + $"that the other lacks. Neither was changed. `tansu standby lost {first.Name} {second.Name}` "
                        + "lists those of the first; swap the arguments for the second. Start with the store to keep "
                        + "as --storage-engine, and a new, empty store as --standby-store.");
                case var _ when first.Clock.GetElapsedTime(begun) < SwitchPatience:
                    await Task.Delay(LookPause, first.Clock, cancellationToken);
                    break;
                case StoreStep.Wait:
                    throw new StoreUnavailableException(problem);
                default:
                    await FinishSwitchAsync(pair.Other, pair.Own, cancellationToken);
                    break;
            }
        }
    }

    /// <summary>Runs a start on the own store. That may be lost meanwhile, so a slow start watches the other.</summary>
    /// <exception cref="ClusterMovedException">The other store has the cluster now.</exception>
    public async Task<T> StartAsync<T>(Func<CancellationToken, Task<T>> start, CancellationToken cancellationToken)
    {
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var starting = start(ending.Token);
        while (await LastsAsync(Task.Delay(SwitchPatience, Own.Clock, CancellationToken.None)))
        {
            var looking = HasOtherTakenOverAsync(Facts, cancellationToken);
            if (await LastsAsync(looking) && looking.IsCompletedSuccessfully && await looking)
            {
                await ending.CancelAsync();
                await starting.Settled();
                return starting.IsCompletedSuccessfully
                    ? await starting
                    : throw new ClusterMovedException(StoreRole.Fenced, Other.Name);
            }
        }

        return await starting;

        async Task<bool> LastsAsync(Task other) => await Task.WhenAny(starting, other) == other;
    }

    /// <summary>Looks whether the other store has the cluster now. Without own facts, any open store has.</summary>
    internal async Task<bool> HasOtherTakenOverAsync(StoreFacts? own, CancellationToken cancellationToken)
    {
        var other = (await Other.LookAsync(readsAll: false, cancellationToken)).Facts;
        return own is null
            ? other.CatalogRole == StoreRole.Open
            : PairMachine.hasTakenOver(own, PairMachine.recognize(PartnerId, own, other));
    }

    /// <summary>Returns true when the standby is open for this cluster, or fails after a short time.</summary>
    internal async Task<bool> AwaitOtherAsync(string cluster)
    {
        using var late = new CancellationTokenSource(SwitchPatience, Other.Clock);
        await using var store = await Other.OpenToReadAsync(late.Token);
        var read = await TrackedStore.ReadAsync(store, Other.Url, late.Token);
        while (read.Facts.CatalogRole != StoreRole.Open || read.Facts.OfCluster != cluster)
        {
            await Task.Delay(LookPause / 2, Other.Clock, late.Token);
            await read.Catalog.RefreshAsync(late.Token);
        }

        return true;
    }

    /// <summary>Finishes a switch, unless somebody else has.</summary>
    internal static async Task FinishSwitchAsync(StorePlace closed, StorePlace standby, CancellationToken token)
    {
        await using var from = await closed.OpenAsync(token);
        await using var to = await standby.OpenAsync(token);
        var source = await TrackedStore.ReadAsync(from, closed.Url, token);
        var target = await TrackedStore.ReadAsync(to, standby.Url, token);
        try
        {
            foreach (var one in (TrackedStore[])[source, target])
            {
                if (one.Catalog.Latest.State.DataStore.TryGet(out var attached) && one.Store.Data is null)
                {
                    throw new StoreRefusedException(
                        $"the switchover needs the data store {attached.DataStorePlace}. Start a broker with all "
                        + "stores to complete it.");
                }
            }

            var options = new FollowOptions(FinishingBytes) { TimeProvider = closed.Clock };
            await new Switchover(new Follower(new(source, target, options), lookAsync: null)).FinishAsync(token);
        }
        catch (Exception failure) when (failure is RestoreException or MissingException)
        {
            throw new StoreUnavailableException(
                $"the switchover cannot finish: {failure.Message} `tansu promote {closed.Name}` makes the old store "
                + "the primary again.",
                failure);
        }
    }

    private static async Task<(StoreStep, StoreFacts? OfChosen, string Words, Guid? PartnerId)> LookAtBothAsync(
        StorePlace first, StorePlace second, CancellationToken cancellationToken)
    {
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var (one, other) = (LookAsync(first, false, ending.Token), LookAsync(second, true, ending.Token));
        await Task.WhenAny(one, other);
        var isUsable = Choose(Of(one, first), Of(other, second)) is StoreStep.UseFirst or StoreStep.UseSecond;
        var patience = isUsable ? OtherPatience : Timeout.InfiniteTimeSpan;
        await Task.WhenAll(one, other).WaitAsync(patience, first.Clock, cancellationToken).Settled();
        var (firstLook, secondLook) = (Of(one, first), Of(other, second));
        await ending.CancelAsync();
        cancellationToken.ThrowIfCancellationRequested();
        Guid? partnerId = null;
        if (firstLook.Sight is StoreSight.Seen { facts: var own }
            && secondLook.Sight is StoreSight.Seen { facts: var promoted }
            && PairMachine.mayFence(own, promoted))
        {
            await using var store = await first.OpenToReadAsync(cancellationToken);
            partnerId = (await PairLocations.ReadAsync(store, cancellationToken))?.PartnerId;
            secondLook = secondLook with { Sight = StoreSight.NewSeen(PairMachine.recognize(partnerId, own, promoted)) };
        }

        var step = Choose(firstLook, secondLook);
        if (PairMachine.joinsStores(step) && firstLook.Sight.IsSeen && secondLook.Sight.IsSeen)
        {
            await StoreLocator.RequirePartnersAsync(step, first, second, cancellationToken);
        }
        else if (step == StoreStep.UseSecond && firstLook.Sight.IsAway)
        {
            await StoreLocator.RequireRecordedAsync(first, second, cancellationToken);
        }
        else if (step == StoreStep.UseSecond && secondLook.Sight is StoreSight.Seen current)
        {
            await StoreLocator.RequireVacancyAsync(first, second, current.facts, cancellationToken);
        }

        var chosen = (step == StoreStep.UseFirst ? firstLook : secondLook).Sight as StoreSight.Seen;
        return (step, chosen?.facts, $"{firstLook.Words}; {secondLook.Words}", partnerId);

        static StoreStep Choose(Look one, Look other) => PairMachine.choose(one.Sight, other.Sight, other.IsMarked);

        static Look Of(Task<Look> look, StorePlace place) =>
            look.IsCompletedSuccessfully ? look.Result : new(StoreSight.Away, $"{place.Name} is unreachable");
    }

    private static async Task<Look> LookAsync(StorePlace place, bool isSecond, CancellationToken token)
    {
        try
        {
            await using var store = await place.OpenToReadAsync(token);
            if (await store.FindClusterAsync(token) is null && !await ClusterGuard.HasMarksAsync(store, token))
            {
                return new(StoreSight.Absent, $"{store.Description} holds no cluster");
            }

            var read = await TrackedStore.ReadAsync(store, place.Url, token);
            var isMarked = isSecond && read.Identity.StoreId == Guid.Empty && read.Catalog.Role == StoreRole.Open
                && await PairMark.ExistsAsync(store, token);
            return new(StoreSight.NewSeen(read.Facts), read.Description, isMarked);
        }
        catch (Exception failure) when (failure is StoreRefusedException or StoreUnavailableException)
        {
            var isAway = failure is StoreUnavailableException { IsDenial: false };

            // An unreadable standby may hold the cluster. The first store reports its failure again if it is chosen.
            var isUnreadable = isSecond && !isAway && failure is not StoreRefusedException { IsAbsent: true };
            var words = failure.Message.TrimEnd('.') + (isUnreadable ? Unreadable : "");
            return new(isAway ? StoreSight.Away : isUnreadable ? StoreSight.Unreadable : StoreSight.Absent, words);
        }
    }

    /// <summary>The result of a look. Only an open second store is asked for its <see cref="PairMark"/>.</summary>
    private sealed record Look(StoreSight Sight, string Words, bool IsMarked = false);
}
