namespace Tansu.Adapters.Stores;

/// <summary>
/// Keeps a cluster's logs in a first store, and its objects in a data store (<c>--data-store</c>). Disposing this store
/// disposes both.
/// </summary>
public sealed class TwoStores : StoreDecorator, IStore
{
    /// <summary>A read from the data store costs a round trip, whatever the first store is.</summary>
    private const int ReadAheadBytes = 4 * 1024 * 1024;

    /// <summary>Joins two stores. The data store has to be connected before objects are used.</summary>
    /// <param name="first">The store of the logs, the marks and the cluster object.</param>
    /// <param name="data">The data store.</param>
    public TwoStores(IStore first, DataStoreConnection data)
        : base(first)
    {
        Data = data;
        PayloadBlobs = new LargePayloadBlobs(first.Blobs, data, data.Clock, first.Limits.LargePayloadBytes);
        BypassBlobs = new LargePayloadBlobs(first.Blobs, data, data.Clock, largeBytes: 0);
        Blobs = new TwoStoreBlobs(first.Blobs, data);
        Limits = first.Limits with { ReadAheadBytes = Math.Max(first.Limits.ReadAheadBytes, ReadAheadBytes) };
    }

    /// <summary>The store of the logs.</summary>
    public IStore First => Inner;

    /// <inheritdoc/>
    public DataStoreConnection Data { get; }

    /// <inheritdoc/>
    public override string Description => $"{First.Description} with data store {Data.Description}";

    /// <inheritdoc/>
    public override StoreLimits Limits { get; }

    /// <inheritdoc/>
    public override IBlobStore Blobs { get; }

    /// <inheritdoc/>
    public IBlobStore FirstBlobs => First.Blobs;

    /// <inheritdoc/>
    public IBlobStore PayloadBlobs { get; }

    /// <inheritdoc/>
    public IBlobStore BypassBlobs { get; }

    /// <inheritdoc/>
    public override IEnumerable<BucketPolicies> Buckets => First.Buckets.Concat(Data.Buckets);

    /// <inheritdoc/>
    public override async ValueTask DisposeAsync()
    {
        await Data.DisposeAsync();
        await First.DisposeAsync();
    }
}
