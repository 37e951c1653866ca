using Amazon.Runtime;
using Amazon.Runtime.CredentialManagement;
using Amazon.Runtime.Credentials;
using Amazon.Runtime.SharedInterfaces;
using Amazon.RuntimeDependencies;
using Amazon.SecurityToken;
using Amazon.SSO;
using Amazon.SSOOIDC;

namespace Tansu.Adapters.Stores;

/// <summary>Finds credentials for AWS if the environment contains no key.</summary>
/// <remarks>
/// <para>The sources are a web identity (EKS), a profile, a container's role and an instance's role, in the order of
/// AWS's own tools.</para>
/// <para>The vendor's driver can use all of them. This class adds messages that name the failed source and the remedy.
/// It also registers the clients that the driver would look up by reflection, which finds nothing in a native
/// program.</para>
/// </remarks>
internal static class S3Credentials
{
    /// <summary>The time after which the driver repeats a request to AWS's token services.</summary>
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(5);

    static S3Credentials()
    {
        var clients = GlobalRuntimeDependencyRegistry.Instance;
        clients.RegisterSecurityTokenServiceClient(context =>
            TokenService(new AnonymousAWSCredentials(), context.SecurityTokenServiceClientContextData.Region));
        clients.RegisterSSOClient(context => new AmazonSSOClient(
            new AnonymousAWSCredentials(),
            Configure(new AmazonSSOConfig(), context.SSOClientContextData.Region)));
        clients.RegisterSSOOIDCClient(context => new AmazonSSOOIDCClient(
            new AnonymousAWSCredentials(),
            Configure(new AmazonSSOOIDCConfig(), context.SSOOIDCClientContextData.Region)));
    }

    /// <summary>
    /// Returns the first credentials that are configured. Most sources are contacted only with the first request.
    /// </summary>
    /// <exception cref="StoreRefusedException">
    /// No credentials are configured, or they cannot be used. The message says what to do.
    /// </exception>
    public static S3NamedCredentials Find(StoreEnvironment environment, bool asksInstance = true)
    {
        try
        {
            return FirstOf(environment, asksInstance);
        }
        catch (StoreRefusedException refusal) when (environment.HasPrefix)
        {
            throw new StoreRefusedException(environment.WithPrefixes(refusal.Message), refusal);
        }
        catch (Exception wrong) when (wrong is ArgumentException or UriFormatException)
        {
            throw new StoreRefusedException(
                $"An AWS credentials environment variable is invalid ({S3Errors.OneLine(wrong.Message)}); correct "
                + "it.", wrong);
        }
    }

    private static S3NamedCredentials FirstOf(StoreEnvironment environment, bool asksInstance)
    {
        AwsVariables.RejectPrefixed(
            environment, "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_ENDPOINT_URL_STS");
        if (environment.Get("AWS_WEB_IDENTITY_TOKEN_FILE") is { Length: > 0 } file && environment.Get("AWS_ROLE_ARN") is { Length: > 0 } role)
        {
            return Validated(
                () => new AssumeRoleWithWebIdentityCredentials(
                    file, role, environment.Get("AWS_ROLE_SESSION_NAME")),
                $"The web identity in {file} cannot assume role {role}",
                "check AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE and the role's trust policy");
        }

        if (environment.HasPrefix)
        {
            // The default profile and the machine's roles belong to the stores without a prefix.
            return AwsVariables.ProfileOf(environment) is not null
                ? OfProfile(environment)!
                : throw environment.LacksCredentials("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE");
        }

        if (OfProfile(environment) is { } profile)
        {
            return profile;
        }

        // The machine's role must not silently replace an identity that was configured incompletely.
        if (environment.Get("AWS_WEB_IDENTITY_TOKEN_FILE") is not null)
        {
            throw new StoreRefusedException("AWS_WEB_IDENTITY_TOKEN_FILE is set without AWS_ROLE_ARN; set both.");
        }

        if (environment.Get("AWS_SECRET_KEY") is not null)
        {
            throw new StoreRefusedException(
                "AWS_SECRET_KEY is not supported; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or unset it.");
        }

        var container = environment.Get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") ?? environment.Get("AWS_CONTAINER_CREDENTIALS_FULL_URI");
        if (!string.IsNullOrEmpty(container))
        {
            return Validated(
                static () => new GenericContainerCredentials(),
                $"Cannot get credentials for the container's role from {container}",
                "check that the task or the pod has a role");
        }

        try
        {
            return asksInstance
                ? OfInstance(hasProfile: AwsVariables.ProfileOf(environment) is not null)
                : throw new StoreRefusedException(
                    "No AWS credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE. "
                    + "For the role of an EC2 instance, set AWS_EC2_METADATA_DISABLED=false.");
        }
        catch (Exception missing) when (missing is AmazonClientException or IOException)
        {
            throw new StoreRefusedException(
                "No AWS credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or run where a profile (AWS_PROFILE), a web identity, or a "
                + "container's or an instance's role provides them.",
                missing);
        }
    }

    /// <summary>Creates the source once, so that malformed settings fail at startup.</summary>
    private static S3NamedCredentials Validated(Func<AWSCredentials> open, string failure, string advice)
    {
        open();
        return new S3NamedCredentials(open, failure, advice);
    }

    /// <summary>The driver's default source is a singleton whose cache cannot be cleared, so it is used once.</summary>
    private static S3NamedCredentials OfInstance(bool hasProfile)
    {
        // The default source searches the profiles again, and could use the keys of one that is not selected.
        AWSCredentials? first = hasProfile
            ? ReadInstanceRole()
            : DefaultAWSCredentialsIdentityResolver.GetCredentials();
        return new S3NamedCredentials(
            () => Interlocked.Exchange(ref first, null) ?? ReadInstanceRole(),
            "Cannot get credentials for the instance's role",
            "check that the instance has a role");
    }

    private static SessionAWSCredentials ReadInstanceRole() =>
        Amazon.Util.EC2InstanceMetadata.IAMSecurityCredentials?.Values.FirstOrDefault() is { } role
            ? new SessionAWSCredentials(role.AccessKeyId, role.SecretAccessKey, role.Token)
            : throw new IOException("the metadata service lists no role");

    private static AWSCredentials ReadProfile(string name)
    {
        var profiles = new CredentialProfileStoreChain();
        return profiles.TryGetProfile(name, out var profile)
            ? Usable(AWSCredentialsFactory.GetAWSCredentials(profile, profiles, nonCallbackOnly: false))
            : throw new InvalidDataException("it no longer exists");
    }

    private static S3NamedCredentials? OfProfile(StoreEnvironment environment)
    {
        var chosen = AwsVariables.ProfileOf(environment);
        var variable = environment.Get("AWS_PROFILE") is null ? "AWS_DEFAULT_PROFILE" : "AWS_PROFILE";
        var name = chosen ?? "default";
        var profiles = new CredentialProfileStoreChain();
        if (!profiles.TryGetProfile(name, out var profile) || !profile.CanCreateAWSCredentials)
        {
            // As in the AWS CLI, a profile with only settings such as the region leaves the identity to the machine.
            var hasNoIdentity = profile?.Options is { } options
                && (options.AccessKey ?? options.SecretKey ?? options.RoleArn ?? options.WebIdentityTokenFile
                    ?? options.CredentialProcess ?? options.SsoAccountId ?? options.SsoRoleName) is null;
            return chosen is null || (hasNoIdentity && !environment.HasPrefix)
                ? null
                : throw new StoreRefusedException(
                    $"{variable} is {name}, but {SharedCredentialsFile.DefaultFilePath} and "
                    + $"{SharedCredentialsFile.DefaultConfigFilePath} have no "
                    + $"credentials for it; correct the name, or run aws configure --profile {name}.");
        }

        try
        {
            return Validated(
                () => ReadProfile(name),
                $"Profile {name} provided no credentials",
                string.IsNullOrEmpty(profile.Options.SsoAccountId) ? "correct it" : $"run aws sso login --profile {name}");
        }
        catch (Exception unusable) when (unusable is AmazonClientException or InvalidOperationException or ArgumentException or InvalidDataException)
        {
            throw new StoreRefusedException(
                $"Profile {name} uses an unsupported authentication method ({S3Errors.OneLine(unusable.Message)}); run "
                + $"aws configure export-credentials --profile {name} --format env and set the variables that it "
                + "prints.",
                unusable);
        }
    }

    /// <summary>
    /// Prepares credentials for a broker. A role is then requested with the credentials that its profile names.
    /// </summary>
    private static AWSCredentials Usable(AWSCredentials found)
    {
        if (found is AssumeRoleAWSCredentials role)
        {
            return string.IsNullOrEmpty(role.Options.MfaSerialNumber)
                ? new AssumedRole(role, Usable(role.SourceCredentials))
                : throw new InvalidOperationException("it requires an MFA code");
        }

        return found;
    }

    private static AmazonSecurityTokenServiceClient TokenService(AWSCredentials credentials, Amazon.RegionEndpoint region) =>
        new(credentials, Configure(new AmazonSecurityTokenServiceConfig(), region));

    private static T Configure<T>(T config, Amazon.RegionEndpoint region)
        where T : ClientConfig
    {
        // As for S3, AWS_DEFAULTS_MODE and AWS_RETRY_MODE have no effect.
        config.DefaultConfigurationMode = DefaultConfigurationMode.Standard;
        config.RetryMode = RequestRetryMode.Standard;
        config.RegionEndpoint = region;
        config.Timeout = AnswerTimeout;
        config.HttpClientFactory = new TokenServiceHttp();
        return config;
    }

    /// <summary>Gives each request to a token service its own connection, because these requests are rare.</summary>
    private sealed class TokenServiceHttp : HttpClientFactory
    {
        public override HttpClient CreateHttpClient(IClientConfig clientConfig) =>
            new(S3Http.Connections(AnswerTimeout, AwsVariables.TrustOf(StoreEnvironment.OfProcess)))
            {
                Timeout = AnswerTimeout,
            };

        public override bool UseSDKHttpClientCaching(IClientConfig clientConfig) => false;

        public override bool DisposeHttpClientsAfterUse(IClientConfig clientConfig) => true;
    }

    /// <summary>
    /// A role that a profile names. The driver's own class cannot pass the source's credentials to a registered client.
    /// </summary>
    private sealed class AssumedRole(AssumeRoleAWSCredentials role, AWSCredentials source)
        : AssumeRoleAWSCredentials(source, role.RoleArn, role.RoleSessionName, role.Options)
    {
        protected override CredentialsRefreshState GenerateNewCredentials() => GenerateNewCredentialsAsync().GetAwaiter().GetResult();

        protected override async Task<CredentialsRefreshState> GenerateNewCredentialsAsync()
        {
            using var service = TokenService(SourceCredentials, FallbackRegionFactory.GetRegionEndpoint() ?? Amazon.RegionEndpoint.USEast1);
            var found = await ((ICoreAmazonSTS)service)
                .CredentialsFromAssumeRoleAuthenticationAsync(RoleArn, RoleSessionName, Options)
                .ConfigureAwait(false);
            return new CredentialsRefreshState(found, found.Expiration);
        }
    }
}
