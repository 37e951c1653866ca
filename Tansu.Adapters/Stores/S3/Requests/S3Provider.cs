
namespace Tansu.Adapters.Stores;

/// <summary>The form of requests that a provider of S3 wants. The endpoint's host identifies the provider.</summary>
/// <remarks>docs/guides/storage-s3.md names the providers' documentation.</remarks>
internal sealed record S3Provider
{
    /// <summary>Servers without requirements of their own, such as Ceph and MinIO.</summary>
    public static S3Provider Other { get; } = new();

    private static readonly (string Domain, S3Provider Provider)[] ByDomain =
    [
        ("amazonaws.com", AwsByAddress),
        ("amazonaws.com.cn", AwsByAddress),
        ("storage.googleapis.com", Google),
        ("tigris.dev", Tigris),
        ("storage.dev", Tigris),
        ("digitaloceanspaces.com", DigitalOcean),
        ("r2.cloudflarestorage.com", Cloudflare),
    ];

    /// <summary>Headers for all requests that take them.</summary>
    public IReadOnlyList<S3Header> Headers { get; init; } = [];

    /// <summary>
    /// Whether requests name the bucket in the host (<c>https://bucket.host/key</c>) and not in the path
    /// (<c>https://host/bucket/key</c>).
    /// </summary>
    /// <remarks>
    /// The driver still names it in the path where the host cannot contain it. That is so at a numeric address, and
    /// over https for a name with dots, which no certificate covers.
    /// </remarks>
    public bool IsVirtualHosted { get; init; }

    /// <summary>Whether the operator has set where requests name the bucket, so that nothing else is tried.</summary>
    public bool IsStyleGiven { get; init; }

    /// <summary>Whether the signature of a PUT covers its content, which costs a SHA-256 of it.</summary>
    public bool SignsPayloads { get; init; }

    /// <summary>
    /// Whether a PUT carries a checksum of its content. Always over http, where the connection has none. Over https
    /// only if the provider wants it, because some servers refuse it.
    /// </summary>
    public bool SendsChecksums { get; init; }

    /// <summary>Whether the provider documents quotes in <c>If-Match</c> (<see cref="S3IfMatch"/>).</summary>
    public bool QuotesETags { get; init; }

    /// <summary>Whether conditions of a PUT must be on an object's generation (<see cref="S3Google"/>).</summary>
    public bool HasGenerations { get; init; }

    /// <summary>
    /// Whether the server lists objects in the order of their keys, for any prefix and from any key on.
    /// </summary>
    public bool ListsInOrder { get; init; } = true;

    /// <summary>Whether the server allows only one write a second to an object (<see cref="S3KeyWrites"/>).</summary>
    public bool LimitsWritesOfAnObject { get; init; }

    /// <summary>Whether buckets have a location type, on which the safety of several regions depends.</summary>
    public bool IsTigris { get; init; }

    /// <summary>Tigris: the header asks the object's leading region to answer. Reads need it too.</summary>
    /// <remarks>
    /// Tigris no longer documents the header, so nothing is promised for it. It stays for clusters that already use a
    /// bucket of type Global from several regions.
    /// </remarks>
    private static S3Provider Tigris =>
        new() { Headers = [new("X-Tigris-Consistent", "true")], IsVirtualHosted = true, IsTigris = true };

    /// <summary>DigitalOcean: the server calls the signature of a PUT wrong if it does not cover the content.</summary>
    private static S3Provider DigitalOcean => new() { SignsPayloads = true };

    private static S3Provider Cloudflare => new() { LimitsWritesOfAnObject = true, QuotesETags = true };

    /// <summary>Google Cloud Storage: the server ignores the usual conditions of a PUT.</summary>
    private static S3Provider Google => new() { HasGenerations = true, LimitsWritesOfAnObject = true };

    /// <summary>
    /// AWS: a bucket that locks new objects (Object Lock) wants a checksum with every PUT, over https too.
    /// </summary>
    private static S3Provider Aws => new() { IsVirtualHosted = true, SendsChecksums = true };

    /// <summary>
    /// AWS at an explicit endpoint. The endpoint may belong to a private network, where only the path can name the
    /// bucket.
    /// </summary>
    private static S3Provider AwsByAddress => Aws with { IsVirtualHosted = false };

    /// <summary>Returns the provider of a bucket at an endpoint; null stands for AWS.</summary>
    public static S3Provider At(Uri? endpoint, string bucket)
    {
        var provider = endpoint is null
            ? Aws
            : Array.Find(ByDomain, known => IsIn(endpoint.Host, known.Domain)).Provider ?? Other;

        // Directory buckets (S3 Express One Zone) and their access points list in no order. The driver knows them by
        // these endings too, at any endpoint, and opens the sessions that they need.
        var isDirectory = bucket.EndsWith("--x-s3", StringComparison.Ordinal)
            || bucket.EndsWith("--xa-s3", StringComparison.Ordinal);
        return provider with
        {
            SendsChecksums = provider.SendsChecksums || endpoint?.Scheme == "http",
            ListsInOrder = !isDirectory,
        };
    }

    /// <summary>Returns this form of requests, changed as the environment says.</summary>
    /// <exception cref="StoreRefusedException">A variable is malformed.</exception>
    public S3Provider With(StoreEnvironment environment)
    {
        var changed = this;
        if (environment.Get("S3_HEADERS") is { } text)
        {
            var added = S3Header.Parse(text);
            var kept = Headers.Where(known => !added.Exists(header => header.Name.Equals(known.Name, StringComparison.OrdinalIgnoreCase)));
            changed = changed with { Headers = [.. kept, .. added] };
        }

        const string Style = "AWS_VIRTUAL_HOSTED_STYLE_REQUEST";
        return environment.Get(Style) is null
            ? changed
            : changed with { IsVirtualHosted = environment.IsOn(Style), IsStyleGiven = true };
    }

    private static bool IsIn(string host, string domain) =>
        host.EndsWith(domain, StringComparison.OrdinalIgnoreCase)
        && (host.Length == domain.Length || host[^(domain.Length + 1)] == '.');
}
