using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Domain;

namespace Tansu.Broker.Securing;

/// <summary>
/// Stores that a cluster is closed, so that a broker without the same settings does not open it. The authorizer of such
/// a broker then allows only what ACLs and super users allow.
/// </summary>
internal static class ClosedCluster
{
    /// <summary>Closes or opens the cluster as the broker's settings say, or warns that they do neither.</summary>
    /// <exception cref="StoreUnavailableException">The store did not answer in time.</exception>
    public static async Task SettleAsync(BrokerCore broker)
    {
        var (settings, catalog) = (broker.Settings.Acls, broker.Cluster.Catalog);
        if (settings.ClosesCluster)
        {
            await StoreAsync(broker, isClosed: true);
        }
        else if (Security.isClosed(catalog.Security) && settings.OpensCluster)
        {
            await StoreAsync(broker, isClosed: false);
            broker.Log.Warning(
                "--open-cluster has opened a cluster that required authentication. Unless there are ACLs, every client that can connect may read, "
                + "write and delete everything");
        }
        else if (Security.isClosed(catalog.Security))
        {
            broker.Log.Warning(
                "This cluster is closed, since one of its brokers required authentication or ACLs, and this broker requires neither. Its clients may "
                + "do only what ACLs and SUPER_USERS allow User:ANONYMOUS. Give it the settings of the other brokers, or open the cluster to "
                + "everybody with --open-cluster true");
        }
    }

    // Level 1 has no such event. A cluster of that level counts as closed once a broker with SASL has run.
    private static async Task StoreAsync(BrokerCore broker, bool isClosed)
    {
        var catalog = broker.Cluster.Catalog;
        if (catalog.Level == FormatLevel.Lowest || (catalog.Security.IsClosed is { IsSome: true } stored && stored.Value == isClosed))
        {
            return;
        }

        try
        {
            var command = CatalogCommand.NewAlterSecurity(SecurityCommand.NewSetClosed(isClosed), false);
            await broker.SubmitAsAsync(broker.Itself(), command, broker.Settings.AdminTimeout);
        }
        catch (TimeoutException failure)
        {
            throw new StoreUnavailableException($"The store has not taken in time that the cluster is {(isClosed ? "closed" : "open")}.", failure);
        }
    }
}
