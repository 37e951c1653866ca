namespace Tansu.Codec;

/// <summary>
/// The kind of store that a URL's scheme selects. A switch lists every kind and has no default case, so that the
/// compiler finds each place that a new kind needs.
/// </summary>
public enum StoreKind
{
    /// <summary>An unknown scheme, or none.</summary>
    Unknown,

    /// <summary><c>memory://</c>.</summary>
    Memory,

    /// <summary><c>null://</c>, which discards all data.</summary>
    Null,

    /// <summary><c>file://</c>.</summary>
    Directory,

    /// <summary><c>postgres://</c> or <c>postgresql://</c>.</summary>
    Postgres,

    /// <summary><c>s3://</c>.</summary>
    S3,

    /// <summary><c>azure://</c>.</summary>
    Azure,
}

/// <summary>Parses and classifies the kinds of stores.</summary>
public static class StoreKinds
{
    /// <summary>Returns the kind of a URL, without validating the rest of it.</summary>
    public static StoreKind Of(string? url) => url?.Split(':', 2)[0] switch
    {
        "memory" => StoreKind.Memory,
        "null" => StoreKind.Null,
        "file" => StoreKind.Directory,
        "postgres" or "postgresql" => StoreKind.Postgres,
        "s3" => StoreKind.S3,
        "azure" => StoreKind.Azure,
        _ => StoreKind.Unknown,
    };

    /// <summary>Whether the store is a bucket or container, where each request is slow and has a price.</summary>
    public static bool IsObjectStore(this StoreKind kind) => kind switch
    {
        StoreKind.S3 or StoreKind.Azure => true,
        StoreKind.Unknown or StoreKind.Memory or StoreKind.Null or StoreKind.Directory or StoreKind.Postgres => false,
    };

    /// <summary>Whether the store is on this machine, so that a failure is not worth waiting out.</summary>
    public static bool IsLocal(this StoreKind kind) => kind switch
    {
        StoreKind.Memory or StoreKind.Null or StoreKind.Directory => true,
        StoreKind.Unknown or StoreKind.Postgres or StoreKind.S3 or StoreKind.Azure => false,
    };

    /// <summary>Whether the store's data is lost when the process exits.</summary>
    public static bool IsTransient(this StoreKind kind) => kind switch
    {
        StoreKind.Memory or StoreKind.Null => true,
        StoreKind.Unknown or StoreKind.Directory or StoreKind.Postgres or StoreKind.S3 or StoreKind.Azure => false,
    };
}
