namespace Tansu.Adapters.Stores;

/// <summary>Finds the source of tokens for a storage account.</summary>
/// <remarks>
/// The rules for a managed identity are those of
/// https://learn.microsoft.com/entra/identity/managed-identities-azure-resources/how-to-use-vm-token.
/// </remarks>
internal static class AzureTokenSource
{
    public const string ManagedIdentity = "ManagedIdentityCredential";
    public const string WorkloadIdentity = "WorkloadIdentityCredential";

    private const string ClientSecret = "EnvironmentCredential";
    private const string Resource = "https://storage.azure.com/";

    /// <summary>Returns the source of tokens that the environment names.</summary>
    /// <remarks>
    /// The first choice is a workload identity, for which Kubernetes puts a token of its own into a file. Then come an
    /// application with a secret, and the managed identity of the machine or container.
    /// </remarks>
    /// <exception cref="StoreRefusedException">
    /// Some of the necessary variables are set, and others are missing.
    /// </exception>
    public static TokenSource Of(Func<string, string?> environment, TimeProvider time)
    {
        var client = environment("AZURE_CLIENT_ID");
        var file = environment("AZURE_FEDERATED_TOKEN_FILE");
        var secret = environment("AZURE_CLIENT_SECRET");
        if (file is null && secret is null)
        {
            AzureVariables.CheckIdentity(environment, ManagedIdentity);
            return Managed(client, environment, time);
        }

        var tenant = environment("AZURE_TENANT_ID");
        if (client is null || tenant is null)
        {
            throw new StoreRefusedException(
                $"{(file is null ? "AZURE_CLIENT_SECRET" : "AZURE_FEDERATED_TOKEN_FILE")} is set without AZURE_CLIENT_ID and AZURE_TENANT_ID; set these as well.");
        }

        AzureVariables.CheckIdentity(environment, file is null ? ClientSecret : WorkloadIdentity);
        var authority = AzureVariables.AuthorityOf(environment);
        return new TokenSource($"the application {client} (AZURE_CLIENT_ID)", isManaged: false, Request, time);

        HttpRequestMessage Request()
        {
            var fields = new Dictionary<string, string>
            {
                ["client_id"] = client,
                ["grant_type"] = "client_credentials",
                ["scope"] = Resource + ".default",
            };
            if (file is not null)
            {
                // Read the file each time, because its token is replaced before it expires.
                fields["client_assertion_type"] = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
                fields["client_assertion"] = File.ReadAllText(file).Trim();
            }
            else
            {
                fields["client_secret"] = secret!;
            }

            return new HttpRequestMessage(HttpMethod.Post, $"{authority}/{tenant}/oauth2/v2.0/token") { Content = new FormUrlEncodedContent(fields) };
        }
    }

    private static TokenSource Managed(string? client, Func<string, string?> environment, TimeProvider time)
    {
        var parameters = $"resource={Uri.EscapeDataString(Resource)}" + (client is null ? string.Empty : $"&client_id={Uri.EscapeDataString(client)}");
        var (url, header, value) = environment("IDENTITY_ENDPOINT") is { } endpoint && environment("IDENTITY_HEADER") is { } secret
            ? ($"{endpoint}?api-version=2019-08-01&{parameters}", "X-IDENTITY-HEADER", secret)
            : ($"{MachineEndpoint(environment)}/metadata/identity/oauth2/token?api-version=2018-02-01&{parameters}", "Metadata", "true");
        const string Name =
            "this machine's managed identity (used because no other credentials, such as AZURE_STORAGE_KEY, are set)";
        return new TokenSource(Name, isManaged: true, Request, time);

        HttpRequestMessage Request()
        {
            var request = new HttpRequestMessage(HttpMethod.Get, url);
            request.Headers.Add(header, value);
            return request;
        }
    }

    private static string MachineEndpoint(Func<string, string?> environment) =>
        (environment("AZURE_POD_IDENTITY_AUTHORITY_HOST") ?? "http://169.254.169.254").TrimEnd('/');
}
