using System.Buffers;
using System.Net;
using Amazon;
using Amazon.Runtime;
using Amazon.S3;

namespace Tansu.Adapters.Stores;

/// <summary>The settings for a bucket, from the URL and the environment.</summary>
/// <param name="Bucket">The bucket's name.</param>
/// <param name="Prefix">The beginning of every key.</param>
/// <param name="Endpoint">Scheme, host and port of a server that is not AWS; null for AWS.</param>
/// <param name="Region">The region for which requests are signed; null if the driver has to find it.</param>
/// <param name="Credentials">
/// Credentials from the environment; null if <see cref="S3Credentials"/> has to find others.
/// </param>
/// <param name="Provider">The form of requests that the provider wants.</param>
internal sealed record S3Settings(string Bucket, string Prefix, Uri? Endpoint, string? Region, AWSCredentials? Credentials, S3Provider Provider)
    : ObjectPlace(Prefix)
{
    private const string Form = "s3://bucket or s3://bucket/prefix";
    private const string Fips = "AWS_USE_FIPS_ENDPOINT";
    private const string DualStack = "AWS_USE_DUALSTACK_ENDPOINT";

    private static readonly SearchValues<char> BucketChars = SearchValues.Create("abcdefghijklmnopqrstuvwxyz0123456789.-_");

    /// <summary>The tokens of a Google workload identity, which replace signatures; otherwise null.</summary>
    public TokenSource? GoogleTokens { get; init; }

    public override string Holder => $"bucket {Bucket}";

    public override string Name => $"s3 {(Bucket + "/" + Prefix).TrimEnd('/')}";

    public override bool LimitsWritesOfAnObject => Provider.LimitsWritesOfAnObject;

    /// <summary>
    /// Whether requests name the bucket in the path although the provider wants it in the host. Over https, no
    /// certificate covers a host with a dotted bucket name.
    /// </summary>
    public bool IsNamedInPathForItsDots => Provider.IsVirtualHosted && Bucket.Contains('.', StringComparison.Ordinal) && Endpoint?.Scheme == "https";

    public override string Where => Endpoint is null ? $"AWS {Region}" : Endpoint.GetLeftPart(UriPartial.Authority);

    /// <summary>Reads the part of the URL after <c>s3://</c>, and the environment.</summary>
    /// <exception cref="StoreRefusedException">
    /// The URL or the environment is wrong. The message says which and how.
    /// </exception>
    public static S3Settings Parse(string bucketAndPrefix, Func<string, string?> environment) =>
        StoreEnvironment.Read(bucketAndPrefix, environment, Read);

    private static S3Settings Read(string bucketAndPrefix, StoreEnvironment environment)
    {
        var slash = bucketAndPrefix.IndexOf('/', StringComparison.Ordinal);
        var bucket = slash < 0 ? bucketAndPrefix : bucketAndPrefix[..slash];
        var prefix = slash < 0 ? string.Empty : bucketAndPrefix[(slash + 1)..].TrimEnd('/');
        if (bucketAndPrefix.AsSpan().ContainsAny('@', ':', '?'))
        {
            // Do not repeat the URL: it may contain a password.
            throw new StoreRefusedException(
                "An s3:// storage URL cannot contain a host, credentials or parameters other than ?env=NAME. Use "
                + $"{Form}, and set AWS_ENDPOINT_URL and AWS_ACCESS_KEY_ID.");
        }

        if (bucket.Length is < 3 or > 63 || bucket.AsSpan().ContainsAnyExcept(BucketChars))
        {
            throw new StoreRefusedException(
                $"The storage URL s3://{bucketAndPrefix} has an invalid bucket name (3 to 63 lower-case letters, "
                + $"digits, '.' and '-'); expected {Form}.");
        }

        if (prefix.Length > 0 && !StoreNames.IsBlob(prefix))
        {
            throw new StoreRefusedException(
                $"The prefix in s3://{bucketAndPrefix} is invalid: use letters, digits, '-', '_', '.' and '/'; "
                + $"expected {Form}.");
        }

        var tokens = GoogleIdentity.Of(environment.Credentials, TimeProvider.System);
        var endpoint = EndpointOf(environment) ?? (tokens is null ? null : GoogleIdentity.Endpoint);
        var region = environment.Get("AWS_REGION") ?? environment.Get("AWS_DEFAULT_REGION") ?? (endpoint is null ? null : "us-east-1");
        if (region is null && environment.HasPrefix)
        {
            throw new StoreRefusedException(
                $"Neither AWS_REGION nor AWS_ENDPOINT_URL is set; set one for s3://{bucketAndPrefix}.");
        }

        // Google's tokens are for Google alone, also at a private address.
        var provider = S3Provider.At(tokens is null ? endpoint : GoogleIdentity.Endpoint, bucket).With(environment);
        if (tokens is not null && provider.Headers.Any(static header => S3Google.IsAmazons(header.Name)))
        {
            throw new StoreRefusedException("S3_HEADERS has an x-amz- header; a Google identity needs its x-goog- name.");
        }

        if (provider.IsStyleGiven && provider.IsVirtualHosted && endpoint?.Host.StartsWith(bucket + ".", StringComparison.OrdinalIgnoreCase) == true)
        {
            // With the Rust Tansu, the endpoint had to contain the bucket as well. Here the driver adds the bucket to
            // each request.
            endpoint = new UriBuilder(endpoint) { Host = endpoint.Host[(bucket.Length + 1)..] }.Uri;
        }

        AwsVariables.CheckEncryption(environment, provider, isAws: endpoint is null);
        if (endpoint is not null
            && Array.Find([Fips, DualStack], name => AwsVariables.IsTrue(environment, name)) is { } variant)
        {
            throw new StoreRefusedException($"{variant} cannot be combined with a custom endpoint; unset one of them.");
        }

        return new S3Settings(
            bucket,
            prefix.Length == 0 ? string.Empty : prefix + "/",
            endpoint,
            region,
            tokens is null ? CredentialsOf(environment.Credentials) : new AnonymousAWSCredentials(),
            provider)
        {
            Variables = environment,
            GoogleTokens = tokens,
            IgnoredLocation = AwsVariables.FindIgnoredLocation(environment, endpoint),
            Trust = endpoint?.Scheme == "http" ? null : AwsVariables.TrustOf(environment),
        };
    }

    public override IObjectServer Connect(S3Http http)
    {
        var settings = Endpoint is null ? this with { Region = RegionOf(Region) } : this;
        var credentials = Credentials ?? S3Credentials.Find(Variables.Credentials);
        var sender = new S3OpaqueTags(
            Provider.HasGenerations ? new S3Google(http, credentials, GoogleTokens, http.Clock) : http);
        var form = new S3Form(Provider, Bucket, http, CreateDriver) { Reloadable = credentials as S3NamedCredentials };
        return new S3Bucket(form, settings);

        S3Driver CreateDriver(S3Provider provider, S3Sessions sessions)
        {
            var config = settings.ConfigFor(provider, sender);
            config.S3ExpressCredentialProvider = sessions;
            return new S3Driver(credentials, config, provider);
        }
    }

    /// <summary>Returns the given region, or else that of the profile or the instance.</summary>
    private static string RegionOf(string? given) =>
        (given is null ? FallbackRegionFactory.GetRegionEndpoint() : RegionEndpoint.GetBySystemName(given))?.SystemName
        ?? AwsVariables.ProfileRegionOf(StoreEnvironment.OfProcess)
        ?? throw new StoreRefusedException("No AWS region is configured; set AWS_REGION to the bucket's region.");

    private void SetLocation(AmazonS3Config config)
    {
        try
        {
            if (Endpoint is null)
            {
                config.RegionEndpoint = RegionEndpoint.GetBySystemName(Region);
            }
            else
            {
                config.ServiceURL = Endpoint.AbsoluteUri;
                config.AuthenticationRegion = Region;
            }
        }
        catch (AmazonClientException invalid)
        {
            throw new StoreRefusedException(Variables.WithPrefixes(
                $"{invalid.Message} Set the bucket's region, such as us-east-1, in AWS_REGION."));
        }
    }

    private AmazonS3Config ConfigFor(S3Provider provider, HttpMessageHandler sender)
    {
        var config = new AmazonS3Config
        {
            // The environment must not choose these. The driver fails on some documented defaults modes, and its
            // adaptive retry mode throttles all requests after one SlowDown.
            DefaultConfigurationMode = DefaultConfigurationMode.Standard,
            RetryMode = RequestRetryMode.Standard,
            MaxErrorRetry = 0,

            // The driver counts these retries separately. A PUT that was carried out before its connection was lost
            // would conflict with itself (412), and look like another broker's.
            MaxStaleConnectionRetries = 0,
            Timeout = Timeout.InfiniteTimeSpan,
            HttpClientFactory = new S3HttpClientFactory(sender),
            ForcePathStyle = !provider.IsVirtualHosted,
            RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
            ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
            IgnoreConfiguredEndpointUrls = true,

            // The number of bytes that the driver sends at a time.
            BufferSize = 128 * 1024,
        };
        SetLocation(config);

        // The driver reads these variables only without a prefix.
        if (Variables.HasPrefix)
        {
            config.UseFIPSEndpoint = UsesVariant(Fips, unprefixed: config.UseFIPSEndpoint);
            config.UseDualstackEndpoint = UsesVariant(DualStack, unprefixed: config.UseDualstackEndpoint);
        }

        config.EndpointProvider = new S3ObjectEndpoint(config.EndpointProvider);
        return config;
    }

    /// <summary>Whether a store with a prefix uses an endpoint variant. Only stores at AWS inherit one.</summary>
    private bool UsesVariant(string variable, bool unprefixed) =>
        Variables.Get(variable) is null ? unprefixed && Endpoint is null : AwsVariables.IsTrue(Variables, variable);

    private static Uri? EndpointOf(StoreEnvironment environment)
    {
        foreach (var name in (ReadOnlySpan<string>)["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"])
        {
            if (environment.Get(name) is not { } text)
            {
                continue;
            }

            if (!Uri.TryCreate(text, UriKind.Absolute, out var endpoint) || endpoint.Scheme is not ("http" or "https") || endpoint.UserInfo.Length > 0)
            {
                throw new StoreRefusedException($"{name} is not a URL such as https://host:port; correct it.");
            }

            var isAllowed = endpoint.Scheme == "https"
                || IsLoopback(endpoint)
                || string.Equals(environment.Get("AWS_ALLOW_HTTP"), "true", StringComparison.OrdinalIgnoreCase);
            return isAllowed
                ? endpoint
                : throw new StoreRefusedException(
                    $"{name} is {endpoint.GetLeftPart(UriPartial.Authority)}, which is not encrypted; use https, or set AWS_ALLOW_HTTP=true.");
        }

        return null;
    }

    private static bool IsLoopback(Uri endpoint) =>
        endpoint.IsLoopback || (IPAddress.TryParse(endpoint.Host.Trim('[', ']'), out var address) && IPAddress.IsLoopback(address));

    /// <summary>Reads the keys in the environment; null if there are none.</summary>
    public static AWSCredentials? CredentialsOf(StoreEnvironment environment)
    {
        var id = environment.Get("AWS_ACCESS_KEY_ID");
        var secret = environment.Get("AWS_SECRET_ACCESS_KEY");
        if (id is null != secret is null)
        {
            throw new StoreRefusedException("Only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set; set both or neither.");
        }

        return (id, environment.Get("AWS_SESSION_TOKEN")) switch
        {
            (null, _) => null,
            (_, { } token) => new SessionAWSCredentials(id, secret, token),
            _ => new BasicAWSCredentials(id, secret),
        };
    }
}
