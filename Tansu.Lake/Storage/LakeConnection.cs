using System.Collections.Concurrent;
using Tansu.Adapters.Stores;
using Tansu.Lake;
using Tansu.Lake.Catalogs;

namespace Tansu.Lake.Storage;

/// <summary>A broker's lake (<c>--lake-url</c>) and external catalog. Opening them makes no request.</summary>
public sealed class LakeConnection : IAsyncDisposable
{
    private readonly HttpClient? _http;

    /// <summary>The places outside the lake at which the catalog keeps tables, by their URLs.</summary>
    private readonly ConcurrentDictionary<string, Lazy<ILakeFiles?>> _places = new();

    internal LakeConnection(ILakeFiles files, RestCatalogSettings? catalog, TimeProvider timeProvider)
    {
        Files = files;
        if (catalog is not null)
        {
            // AWS_CA_BUNDLE covers AWS's own catalogs, which are those with signed requests.
            var trust = catalog.AwsKeys is null ? null : (files as BucketLake)?.Place.Trust;
            var connections = S3Http.Connections(TimeSpan.FromSeconds(10), trust);
            _http = new HttpClient(connections) { Timeout = TimeSpan.FromSeconds(30) };
            Catalog = new RestCatalog(_http, catalog, timeProvider)
            {
                OpenFiles = url => _places.GetOrAdd(url, _ => new(() => OpenPlace?.Invoke(url))).Value,
            };
        }
    }

    /// <summary>The lake's files.</summary>
    public ILakeFiles Files { get; }

    /// <summary>The catalog that gets the commits of Iceberg tables; null if the files alone decide.</summary>
    public RestCatalog? Catalog { get; }

    /// <summary>Describes a lifecycle rule that will delete files of the lake; null if none is announced.</summary>
    public string? Expiry => (Files as BucketLake)?.Policies.Expiry;

    private Func<string, ILakeFiles>? OpenPlace { get; init; }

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
                    $"--lake-url: {url} overlaps the cluster's store. "
                    + "Use a folder outside the store, or its subfolder 'lake'.");
            }
        }

        try
        {
            var files = FilesOf(url, options);
            if (files is BucketLake { Place.IgnoredLocation: { } ignored } bucket)
            {
                options.OnNotice?.Invoke($"The lake is at {bucket.Place.Where}. {ignored.Explanation}");
            }

            // Readers name a lake otherwise than the flag does, so a place beside it takes the flag's form.
            var (bare, query) = StoreEnvironment.Split(url);
            var beside = files.Url + "_";
            return new LakeConnection(files, catalog, options.TimeProvider)
            {
                OpenPlace = place => FilesOf(
                    place.StartsWith(beside, StringComparison.Ordinal)
                        ? bare.TrimEnd('/') + place[files.Url.Length..] + query
                        : place + query,
                    options),
            };
        }
        catch (StoreRefusedException refusal)
        {
            throw new StoreRefusedException($"--lake-url: {refusal.Message}", refusal);
        }
    }

    /// <inheritdoc cref="BucketLake.RequireNoExpiryAsync"/>
    public Task RequireNoExpiryAsync(string table, CancellationToken cancellationToken) =>
        (Files as BucketLake)?.RequireNoExpiryAsync(table, cancellationToken) ?? Task.CompletedTask;

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        _http?.Dispose();
        var opened = _places.Values.Where(place => place.IsValueCreated).Select(place => place.Value);
        foreach (var files in opened.Append(Files).OfType<IAsyncDisposable>())
        {
            await files.DisposeAsync();
        }
    }

    private static ILakeFiles FilesOf(string url, StoreOptions options) =>
        StoreUrl.DirectoryOf(url) is { } directory
            ? new DirectoryLake(directory)
            : new BucketLake(StoreUrl.ObjectsOf(url), options);

    private static string PlaceOf(string url) =>
        (StoreUrl.DirectoryOf(url) is { } directory
            ? Path.GetFullPath(directory).Replace('\\', '/')
            : StoreEnvironment.Split(url).Place).TrimEnd('/') + "/";
}
