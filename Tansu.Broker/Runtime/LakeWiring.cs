using Tansu.Adapters.Stores;
using Tansu.CommandLine;
using Tansu.Lake.Catalogs;
using Tansu.Lake.Storage;

namespace Tansu.Broker.Runtime;

/// <summary>Opens the lake that the flags name.</summary>
internal static class LakeWiring
{
    /// <summary>Returns null for a broker without a lake. Makes no request.</summary>
    /// <exception cref="StoreRefusedException">A flag or the environment is wrong. The message says which.</exception>
    public static LakeConnection? Open(BrokerOptions options, StoreOptions storeOptions)
    {
        if (options.Get(BrokerFlags.LakeUrl) is not { } url)
        {
            return null;
        }

        string?[] stores =
        [
            options.Get(BrokerFlags.StorageEngine),
            options.Get(BrokerFlags.DataStore),
            options.Get(BrokerFlags.StandbyStore),
        ];
        return LakeConnection.Open(url, stores.OfType<string>(), CatalogOf(options), storeOptions);
    }

    private static RestCatalogSettings? CatalogOf(BrokerOptions options)
    {
        if (options.Get(BrokerFlags.LakeCatalogUrl) is not { } url)
        {
            return null;
        }

        // The flag has allowed only known names.
        var properties = options.Get(BrokerFlags.LakeCatalogProperties);
        string? Property(string name) => properties.TryFind(name)?.Value;
        var usual = new RestCatalogSettings(url);
        return usual with
        {
            Warehouse = Property("warehouse"),
            Namespace = Property("namespace") ?? usual.Namespace,
            Token = Property("token"),
            Credential = Property("credential"),
            TokenUrl = Property("oauth2-server-uri") is { } tokens ? new Uri(tokens) : null,
            Scope = Property("scope") ?? usual.Scope,
            SigningRegion = Property("rest.signing-region"),
            SigningName = Property("rest.signing-name") ?? usual.SigningName,
            AwsKeys = Property("rest.signing-region") is null
                ? null
                : AwsKeySource.OfLake(options.Get(BrokerFlags.LakeUrl)!).GetAsync,
        };
    }
}
