using Serilog;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Settings;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Securing;

/// <summary>
/// Stores that a cluster is closed, so that a broker without the same settings does not open it. The authorizer of such
/// a broker then allows only what ACLs and super users allow.
/// </summary>
internal sealed class ClosedCluster(Cluster cluster, BrokerSettings settings, Auditor auditor, ILogger log)
{
    /// <summary>Closes or opens the cluster as the broker's settings say, or warns that they do neither.</summary>
    /// <exception cref="StoreUnavailableException">The store did not answer in time.</exception>
    public async Task SettleAsync()
    {
        var (acls, catalog) = (settings.Acls, cluster.Catalog);
        if (acls.ClosesCluster)
        {
            await StoreAsync(isClosed: true);
        }
        else if (Security.isClosed(catalog.Security) && acls.OpensCluster)
        {
            await StoreAsync(isClosed: false);
            log.Warning(
                "--open-cluster removed this cluster's authentication requirement. Unless there are ACLs, every "
                + "client that can connect may read, write and delete everything");
        }
        else if (Security.isClosed(catalog.Security))
        {
            log.Warning(
                "This cluster requires authentication because one of its brokers was configured with "
                + "authentication or ACLs, but this broker has neither. Its clients may do only what ACLs and "
                + "SUPER_USERS allow User:ANONYMOUS. Configure it like the other brokers, or remove the "
                + "requirement with --open-cluster true");
        }
    }

    private async Task StoreAsync(bool isClosed)
    {
        if (cluster.Catalog.Security.IsClosed is { IsSome: true } stored && stored.Value == isClosed)
        {
            return;
        }

        try
        {
            var command = CatalogCommand.NewAlterSecurity(SecurityCommand.NewSetClosed(isClosed), false);
            await auditor.SubmitAsAsync(auditor.Itself, command, settings.AdminTimeout);
        }
        catch (TimeoutException failure)
        {
            throw new StoreUnavailableException($"Timed out storing that authentication is {(isClosed ? "required" : "not required")}.", failure);
        }
    }
}
