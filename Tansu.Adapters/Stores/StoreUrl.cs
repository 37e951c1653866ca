using Tansu.Codec;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>Opens the store of a URL, as <see cref="StoreUrl.OpenAsync"/> does.</summary>
public delegate Task<IStore> StoreOpener(string url, StoreOptions options, CancellationToken cancellationToken);

/// <summary>Chooses and opens a store by its URL (<c>--storage-engine</c>).</summary>
public static class StoreUrl
{
    private const string Allowed =
        "supported URLs are file:///absolute/directory, file://./relative/directory, s3://bucket/prefix, "
        + "azure://account/container/prefix, postgres://user:password@host:port/database, memory:// and null://";

    /// <summary>Returns the patience for a store and its data store, if any: none if both are on this host.</summary>
    public static StorePatience PatienceWith(
        string url, string? dataUrl, TimeSpan limit, Action<string>? onTrouble, TimeProvider timeProvider) =>
        StoreKinds.Of(dataUrl is null || DirectoryOf(dataUrl) is not null ? url : dataUrl).IsLocal()
            ? StorePatience.None
            : new StorePatience(limit, onTrouble, timeProvider);

    /// <summary>Opens the store that <paramref name="url"/> names.</summary>
    /// <param name="url">
    /// <c>file:///absolute/directory</c>, <c>file://./relative/directory</c>, <c>s3://bucket/prefix</c>,
    /// <c>azure://account/container/prefix</c>, <c>postgres://user:password@host:port/database</c>, <c>memory://</c> or
    /// <c>null://</c>. <c>?env=NAME</c> gives a store behind a network its own variables.
    /// </param>
    /// <param name="options">The store's options.</param>
    /// <param name="cancellationToken">Abandons the opening.</param>
    /// <exception cref="StoreRefusedException">
    /// The URL has an unknown form (the message lists the known ones), or the store refuses.
    /// </exception>
    public static async Task<IStore> OpenAsync(string url, StoreOptions options, CancellationToken cancellationToken)
    {
        if (url.Split("://", 2) is not [var scheme, var rest])
        {
            throw new StoreRefusedException($"The storage engine is not a URL; {Allowed}.");
        }

        return StoreKinds.Of(url) switch
        {
            StoreKind.Memory when rest.Length == 0 => new MemoryStore(new MemorySpace(), options),
            StoreKind.Null when rest.Length == 0 => new NullStore(),
            StoreKind.Memory or StoreKind.Null => throw new StoreRefusedException(
                $"The storage engine {scheme}:// does not accept a path or parameters; {Allowed}."),
            StoreKind.Postgres => await PostgresStore.OpenAsync(url, options, cancellationToken).ConfigureAwait(false),
            StoreKind.Directory when LocalPaths.OfUrl(rest) is { } directory =>
                await FileStore.OpenAsync(directory, options, cancellationToken).ConfigureAwait(false),
            StoreKind.Directory => throw new StoreRefusedException(
                $"The storage engine '{url}' has a host where the directory should begin with '/' or './'; {Allowed}."),
            StoreKind.S3 => await S3Store.OpenAsync(rest, options, cancellationToken).ConfigureAwait(false),
            StoreKind.Azure => await S3Store.OpenAzureAsync(rest, options, cancellationToken).ConfigureAwait(false),

            // Repeat only the scheme: the rest may contain a password.
            StoreKind.Unknown => throw new StoreRefusedException(
                $"The storage engine '{scheme}://' is unknown; {Allowed}."),
        };
    }

    /// <summary>
    /// Returns a URL that may be stored and shown: without passwords, and with an absolute directory.
    /// </summary>
    /// <exception cref="StoreRefusedException">The URL is not well-formed.</exception>
    public static string ToKeep(string url) =>
        DirectoryOf(url) is { } directory ? Of(directory)
        : StoreKinds.Of(url) == StoreKind.Postgres ? PostgresUrl.WithoutPasswords(url)
        : StoreEnvironment.Split(url).Place.Split("://", 2) is [_, var place]
            && !place.AsSpan().ContainsAny('@', ':', '?') ? url
        : throw new StoreRefusedException($"The storage URL is invalid or contains credentials; {Allowed}.");

    /// <summary>
    /// Returns a text by which the places of stores are compared. It ends with <c>/</c> and lacks <c>env</c>, because
    /// two sets of variables may lead to one server.
    /// </summary>
    /// <exception cref="StoreRefusedException">The URL is not well-formed.</exception>
    public static string PlaceOf(string url) => (StoreKinds.Of(url) == StoreKind.Postgres
        ? PostgresUrl.Without(ToKeep(url), static name => name == "env")
        : StoreEnvironment.Split(ToKeep(url)).Place).TrimEnd('/') + "/";

    /// <summary>Removes the connection settings from a result of <see cref="ToKeep"/>, such as TLS options.</summary>
    public static string AddressOf(string kept)
    {
        var parts = kept.Split('?', 2);
        var selecting = parts.Skip(1).SelectMany(static query => query.Split('&')).Where(static one =>
            one.Split('=')[0] is "env" or "host" or "port" or "dbname" or "user" or "schema" or "options");
        return DirectoryOf(kept) is null
            ? string.Join('&', selecting.Prepend(parts[0].TrimEnd('/')))
            : kept.TrimEnd('/');
    }

    /// <inheritdoc cref="LocalPaths.ToStoreUrl"/>
    public static string Of(string directory) => LocalPaths.ToStoreUrl(directory);

    /// <summary>Returns the directory that the URL of a file store names; null for any other URL.</summary>
    public static string? DirectoryOf(string url) =>
        StoreKinds.Of(url) == StoreKind.Directory && url.Split("://", 2) is [_, var rest]
            ? LocalPaths.OfUrl(rest)
            : null;

    /// <summary>Reads the URL of a bucket or container, and its variables.</summary>
    /// <exception cref="StoreRefusedException">The URL or the environment is wrong.</exception>
    internal static ObjectPlace ObjectsOf(string url) => StoreKinds.Of(url) switch
    {
        StoreKind.S3 => S3Settings.Parse(url.Split("://", 2)[^1], Environment.GetEnvironmentVariable),
        StoreKind.Azure => AzureSettings.Parse(url.Split("://", 2)[^1], Environment.GetEnvironmentVariable),
        StoreKind.Unknown or StoreKind.Memory or StoreKind.Null or StoreKind.Directory or StoreKind.Postgres =>
            throw new StoreRefusedException("The URL is not s3://bucket/prefix or azure://account/container/prefix."),
    };
}
