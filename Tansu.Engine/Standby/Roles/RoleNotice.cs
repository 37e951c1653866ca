using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Standby;

/// <summary>Warns the user of a command that works in any role, if the store is not the open one of its pair.</summary>
public static class RoleNotice
{
    private static readonly TimeSpan MaxPrimaryWait = TimeSpan.FromSeconds(10);

    /// <summary>Reports the role unless it is open. The command itself reports an unreadable store.</summary>
    public static async Task ReportAsync(string url, Action<string> onNotice, CancellationToken token)
    {
        var looking = new StorePlace(url, null, new(), StoreUrl.OpenAsync).LookAsync(readsAll: false, token);
        await looking.Settled();
        if (looking.IsCompletedSuccessfully && await looking is { Facts.CatalogRole: not StoreRole.Open } store)
        {
            onNotice($"{store.Description}; this command covers only the store that you specified");
        }
    }

    /// <summary>Whether its primary has detached or replaced a standby; false if the primary is unreadable.</summary>
    public static async Task<bool> IsDetachedAsync(string standbyUrl, string primaryUrl, CancellationToken token)
    {
        var standby = new StorePlace(standbyUrl, null, new(), StoreUrl.OpenAsync);
        var reading = ReadAsync().WaitAsync(MaxPrimaryWait, standby.Clock, token);
        await reading.Settled();
        return reading.IsCompletedSuccessfully && await reading is { } pair
            && Array.Exists(pair.FormerUrls, url => StoreLocator.IsAt(standby, url));

        async Task<PairLocations?> ReadAsync()
        {
            await using var primary = await standby.Beside(primaryUrl).OpenToReadAsync(token);
            return await PairLocations.ReadAsync(primary, token);
        }
    }
}
