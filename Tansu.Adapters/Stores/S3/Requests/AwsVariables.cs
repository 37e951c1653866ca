using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Amazon.Runtime;
using Amazon.Runtime.CredentialManagement;
using Amazon.S3;

namespace Tansu.Adapters.Stores;

/// <summary>Handles the AWS variables for security and data location that the driver would silently ignore.</summary>
internal static class AwsVariables
{
    public const string CaBundle = "AWS_CA_BUNDLE";

    private const string Encryption = "x-amz-server-side-encryption";

    /// <summary>Returns the policy that trusts only the CAs in <see cref="CaBundle"/>; null if it is not set.</summary>
    /// <exception cref="StoreRefusedException">The file is unusable.</exception>
    public static X509ChainPolicy? TrustOf(StoreEnvironment environment)
    {
        if (environment.Get(CaBundle) is not { } file)
        {
            return null;
        }

        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
        };
        try
        {
            policy.CustomTrustStore.ImportFromPemFile(file);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or CryptographicException)
        {
            throw new StoreRefusedException(
                $"Cannot read {CaBundle} ({S3Errors.OneLine(error.Message)}); correct or unset it.", error);
        }

        return policy.CustomTrustStore.Count > 0
            ? policy
            : throw new StoreRefusedException($"{CaBundle} contains no PEM certificate; correct or unset it.");
    }

    /// <summary>Rejects encryption variables of Rust's object_store that have no corresponding header.</summary>
    public static void CheckEncryption(StoreEnvironment environment, S3Provider provider, bool isAws)
    {
        // AWS encrypts every object at least with AES256.
        if (!isAws || environment.Get("AWS_SERVER_SIDE_ENCRYPTION") != "AES256")
        {
            Require("AWS_SERVER_SIDE_ENCRYPTION", Encryption);
        }

        Require("AWS_SSE_KMS_KEY_ID", $"{Encryption}-aws-kms-key-id");
        Require("AWS_SSE_CUSTOMER_KEY_BASE64", $"{Encryption}-customer-key");

        void Require(string variable, string header)
        {
            if (environment.Get(variable) is not null
                && !provider.Headers.Any(sent => sent.Name.StartsWith(header, StringComparison.OrdinalIgnoreCase)))
            {
                throw new StoreRefusedException(
                    $"{variable} is not supported; set the header {header} in S3_HEADERS, or unset the variable.");
            }
        }
    }

    /// <summary>Rejects prefixed variables that the driver reads only without a prefix.</summary>
    public static void RejectPrefixed(StoreEnvironment environment, params ReadOnlySpan<string> names)
    {
        foreach (var name in names)
        {
            if (environment.Get(name) is { } value && value != environment.Unprefixed.Get(name))
            {
                throw new StoreRefusedException($"{name} cannot differ between stores; set it without the prefix.");
            }
        }
    }

    /// <summary>Finds the setting with which the AWS CLI would use another endpoint.</summary>
    public static IgnoredLocation? FindIgnoredLocation(StoreEnvironment environment, Uri? endpoint)
    {
        const string Ignore = "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS";
        if (IsTrue(environment, Ignore))
        {
            return (environment.Get("AWS_ENDPOINT_URL_S3") ?? environment.Get("AWS_ENDPOINT_URL")) is null
                ? null
                : new(environment.NameOf(Ignore), "unset it to use the custom endpoint, or the endpoint to use AWS");
        }

        return endpoint is null && HasProfileEndpoint(environment)
            ? new(
                environment.WithPrefixes("the endpoint_url of the profile (AWS_PROFILE, AWS_CONFIG_FILE)"),
                environment.WithPrefixes($"set AWS_ENDPOINT_URL to use it, or {Ignore}=true to use AWS"))
            : null;
    }

    /// <summary>Returns the name of the selected profile; null for the default one.</summary>
    public static string? ProfileOf(StoreEnvironment environment) =>
        environment.Get("AWS_PROFILE") ?? environment.Get("AWS_DEFAULT_PROFILE");

    /// <summary>Returns the selected profile's region, which the driver misses with AWS_DEFAULT_PROFILE.</summary>
    public static string? ProfileRegionOf(StoreEnvironment environment) =>
        ProfileOf(environment) is { } name && new CredentialProfileStoreChain().TryGetProfile(name, out var profile)
            ? profile.Region?.SystemName
            : null;

    /// <summary>Reads a switch as AWS's tools do, for which any other value means false.</summary>
    public static bool IsTrue(StoreEnvironment environment, string name) =>
        string.Equals(environment.Get(name), "true", StringComparison.OrdinalIgnoreCase);

    private static bool HasProfileEndpoint(StoreEnvironment environment)
    {
        var name = ProfileOf(environment) ?? (environment.HasPrefix ? null : "default");
        try
        {
            // Only the driver can read a profile's services section, and only for the process's own profile.
            return name is not null
                && new CredentialProfileStoreChain().TryGetProfile(name, out var profile)
                && profile.IgnoreConfiguredEndpointUrls != true
                && (profile.EndpointUrl is not null
                    || (!environment.HasPrefix && new AmazonS3Config().ServiceURL is not null));
        }
        catch (Exception error) when (
            error is IOException or UnauthorizedAccessException or InvalidDataException or AmazonClientException)
        {
            // A store with static keys does not need these files.
            return false;
        }
    }
}
