using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Keeps a cluster's logs in a first store, and its objects in a data store (<c>--data-store</c>). Disposing this store
/// disposes both.
/// </summary>
public sealed class TwoStores : IStore, ILogSignal
{
    /// <summary>A read from the data store costs a round trip, whatever the first store is.</summary>
    private const int ReadAheadBytes = 4 * 1024 * 1024;

    /// <summary>Joins two stores. The data store has to be connected before objects are used.</summary>
    /// <param name="first">The store of the logs, the marks and the cluster object.</param>
    /// <param name="data">The data store.</param>
    public TwoStores(IStore first, DataStoreConnection data)
    {
        (First, Data) = (first, data);
        PayloadBlobs = new LargePayloadBlobs(first.Blobs, data, data.Clock, first.Limits.LargePayloadBytes);
        BypassBlobs = new LargePayloadBlobs(first.Blobs, data, data.Clock, largeBytes: 0);
        Blobs = new TwoStoreBlobs(first.Blobs, data);
        Limits = first.Limits with { ReadAheadBytes = Math.Max(first.Limits.ReadAheadBytes, ReadAheadBytes) };
    }

    /// <summary>The store of the logs.</summary>
    public IStore First { get; }

    /// <inheritdoc/>
    public DataStoreConnection Data { get; }

    /// <inheritdoc/>
    public StoreMeasures? Measures => First.Measures;

    /// <inheritdoc/>
    public string Description => $"{First.Description} with data store {Data.Description}";

    /// <inheritdoc/>
    public StoreLimits Limits { get; }

    /// <inheritdoc/>
    public Speed Speed => First.Speed;

    /// <inheritdoc/>
    public IBlobStore Blobs { get; }

    /// <inheritdoc/>
    public IBlobStore FirstBlobs => First.Blobs;

    /// <inheritdoc/>
    public IBlobStore PayloadBlobs { get; }

    /// <inheritdoc/>
    public IBlobStore BypassBlobs { get; }

    /// <inheritdoc/>
    public IEnumerable<BucketPolicies> Buckets => First.Buckets.Concat(Data.Buckets);

    /// <inheritdoc/>
    public IBlobStore? Marks => First.Marks;

    /// <inheritdoc/>
    public ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        First.FindClusterAsync(cancellationToken);

    /// <inheritdoc/>
    public ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken) =>
        First.OpenLogAsync(name, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken) =>
        First.GetOrCreateClusterAsync(proposed, cancellationToken);

    /// <inheritdoc/>
    public IDisposable Subscribe(Action<string> onAppended, Func<int>? linked = null) =>
        (First as ILogSignal)?.Subscribe(onAppended, linked) ?? NoSubscription.Instance;

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await Data.DisposeAsync();
        await First.DisposeAsync();
    }
}
