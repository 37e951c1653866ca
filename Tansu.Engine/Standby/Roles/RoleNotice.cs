using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Standby;

/// <summary>Warns the user of a command that works in any role, if the store is not the open one of its pair.</summary>
public static class RoleNotice
{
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
}
