using Tansu.Adapters.Stores;
using Tansu.Lake;
using Tansu.Lake.Catalogs;

namespace Tansu.Adapters.Lake;

/// <summary>A broker's lake (<c>--lake-url</c>) and external catalog. Opening them makes no request.</summary>
public sealed class LakeConnection : IAsyncDisposable
{
    private readonly HttpClient? _http;

    internal LakeConnection(ILakeFiles files, RestCatalogSettings? catalog, TimeProvider timeProvider)
    {
        Files = files;
        if (catalog is not null)
        {
            _http = new HttpClient(S3Http.Connections(TimeSpan.FromSeconds(10))) { Timeout = TimeSpan.FromSeconds(30) };
            Catalog = new RestCatalog(_http, catalog, timeProvider);
        }
    }

    /// <summary>The lake's files.</summary>
    public ILakeFiles Files { get; }

    /// <summary>The catalog that gets the commits of Iceberg tables; null if the files alone decide.</summary>
    public RestCatalog? Catalog { get; }

    /// <summary>Opens the lake of a URL.</summary>
    /// <param name="url">A URL with the scheme file, s3 or azure, and without secrets.</param>
    /// <param name="storeUrls">The cluster's stores, whose objects a table must never take for its own.</param>
    /// <param name="catalog">The external catalog, if any.</param>
    /// <param name="options">The clock and the time limit of requests.</param>
    /// <exception cref="StoreRefusedException">The URL or the environment is wrong. The message says how.</exception>
    public static LakeConnection Open(
        string url, IEnumerable<string> storeUrls, RestCatalogSettings? catalog, StoreOptions options)
    {
        var lake = PlaceOf(url);
        foreach (var store in storeUrls.Select(PlaceOf))
        {
            if (store.StartsWith(lake, StringComparison.Ordinal)
                || (lake.StartsWith(store, StringComparison.Ordinal) && !lake.StartsWith(store + "lake", StringComparison.Ordinal)))
            {
                throw new StoreRefusedException(
                    $"--lake-url: {url} overlaps the cluster's store. Choose a folder beside the store, or the folder lake in it.");
            }
        }

        try
        {
            ILakeFiles files = (StoreUrl.DirectoryOf(url), url.Split("://", 2)) switch
            {
                ({ } directory, _) => new DirectoryLake(directory),
                (_, ["azure", var rest]) => new BucketLake(AzureSettings.Parse(rest, Environment.GetEnvironmentVariable), options),
                (_, var parts) => new BucketLake(S3Settings.Parse(parts[^1], Environment.GetEnvironmentVariable), options),
            };
            return new LakeConnection(files, catalog, options.TimeProvider);
        }
        catch (StoreRefusedException refusal)
        {
            throw new StoreRefusedException($"--lake-url: {refusal.Message}", refusal);
        }
    }

    /// <summary>Finds AWS credentials as the S3 store does, for signing requests to a catalog.</summary>
    /// <exception cref="StoreRefusedException">There are none.</exception>
    public static Func<CancellationToken, Task<AwsKeys>> FindAwsKeys()
    {
        var credentials = S3Settings.CredentialsOf(Environment.GetEnvironmentVariable)
            ?? S3Credentials.Find(Environment.GetEnvironmentVariable);
        return async cancellationToken =>
        {
            var keys = await credentials.GetCredentialsAsync().WaitAsync(cancellationToken);
            return new AwsKeys(keys.AccessKey, keys.SecretKey, keys.UseToken ? keys.Token : null);
        };
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        _http?.Dispose();
        return (Files as IAsyncDisposable)?.DisposeAsync() ?? default;
    }

    private static string PlaceOf(string url) =>
        (StoreUrl.DirectoryOf(url) is { } directory ? Path.GetFullPath(directory).Replace('\\', '/') : url).TrimEnd('/') + "/";
}
