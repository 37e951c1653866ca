using Tansu.Codec;

namespace Tansu.Adapters.Stores;

/// <summary>A store's list prices in US dollars, as docs/operations/cost.md states them.</summary>
/// <param name="Source">The provider and the offer that have these prices.</param>
/// <param name="Put">The price of 1,000 PUT or LIST requests.</param>
/// <param name="Get">The price of 1,000 GET or HEAD requests.</param>
/// <param name="Storage">The price of keeping one GB for a month.</param>
/// <param name="Upload">The price of writing one GB.</param>
/// <param name="Download">The price of reading one GB.</param>
public sealed record StorePrices(
    string Source, double Put, double Get, double Storage, double Upload = 0, double Download = 0)
{
    /// <summary>The bytes of the GB by which providers charge.</summary>
    public const double GigabyteBytes = 1 << 30;

    /// <summary>The prices of S3, which also stand in for those of object stores that are not listed.</summary>
    public static StorePrices S3 { get; } = new("AWS S3 Standard, us-east-1", 0.005, 0.0004, 0.023);

    /// <summary>Finds the prices of a store by its URL or its <see cref="IStore.Description"/>.</summary>
    public static StorePrices Of(string store)
    {
        bool Has(string part) => store.Contains(part, StringComparison.Ordinal);

        // A description starts with the URL, or with its scheme as a word.
        return StoreKinds.Of(store.Split(' ')[0]) switch
        {
            StoreKind.Memory or StoreKind.Null => new("no store", 0, 0, 0),
            StoreKind.Directory => new("AWS EBS gp3", 0, 0, 0.08),
            StoreKind.Postgres => new("AWS RDS, gp3 storage in one zone", 0, 0, 0.115),
            StoreKind.S3 when Has("--x-s3") || Has("--xa-s3") =>
                new("AWS S3 Express One Zone", 0.00113, 0.00003, 0.11, 0.0032, 0.0006),
            StoreKind.S3 when Has(".tigris.dev") || Has(".storage.dev") => new("Tigris", 0.005, 0.0005, 0.02),
            StoreKind.S3 or StoreKind.Azure or StoreKind.Unknown => S3,
        };
    }

    /// <summary>The price of requests, and of the bytes that they have moved. Deletions are free.</summary>
    public double PriceOf(S3RequestCounts requests, long writtenBytes = 0, long readBytes = 0) =>
        ((((requests.Put + requests.List) * Put) + ((requests.Get + requests.Head) * Get)) / 1000)
        + (((writtenBytes * Upload) + (readBytes * Download)) / GigabyteBytes);
}
