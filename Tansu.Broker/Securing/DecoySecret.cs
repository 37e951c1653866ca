using System.Security.Cryptography;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Securing;

/// <summary>
/// The secret from which salts of unknown users are made. All brokers of a cluster share it: if each had its own,
/// clients could tell made-up salts from real ones by asking two brokers.
/// </summary>
internal static class DecoySecret
{
    /// <summary>Creates the secret of a cluster that has none.</summary>
    public static async Task CreateAsync(Cluster cluster, TimeSpan timeout)
    {
        if (cluster.Catalog.Security.DecoySecret.Length > 0)
        {
            return;
        }

        var command = SecurityCommand.NewCreateDecoySecret(RandomNumberGenerator.GetBytes(Security.SecretBytes));
        try
        {
            await cluster.SubmitAsync(CatalogCommand.NewAlterSecurity(command, false), timeout);
        }
        catch (TimeoutException)
        {
            // Go on with a secret that only this process knows, until the next start.
        }
    }
}
