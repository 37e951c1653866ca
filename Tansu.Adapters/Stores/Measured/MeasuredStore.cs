using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Measures the requests to another store, and passes them on. Disposing this store also disposes the other one.
/// </summary>
/// <param name="inner">The other store.</param>
/// <param name="measures">Counts the requests.</param>
public sealed class MeasuredStore(IStore inner, StoreMeasures measures) : IStore, ILogSignal
{
    /// <summary>The measures of the requests so far.</summary>
    public StoreMeasures Measures => measures;

    /// <inheritdoc/>
    public string Description => inner.Description;

    /// <inheritdoc/>
    public StoreLimits Limits => inner.Limits;

    /// <inheritdoc/>
    public Speed Speed => inner.Speed;

    /// <inheritdoc/>
    public IBlobStore Blobs { get; } = new MeasuredBlobs(inner.Blobs, measures);

    /// <inheritdoc/>
    public IEnumerable<BucketPolicies> Buckets => inner.Buckets;

    /// <inheritdoc/>
    public IBlobStore? Marks => inner.Marks;

    /// <inheritdoc/>
    public ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        inner.FindClusterAsync(cancellationToken);

    /// <inheritdoc/>
    public ValueTask<bool> ProveEmptyAsync(IEnumerable<string> logNames, CancellationToken cancellationToken) =>
        inner.ProveEmptyAsync(logNames, cancellationToken);

    /// <inheritdoc/>
    public async ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken) =>
        new MeasuredLog(await inner.OpenLogAsync(name, cancellationToken).ConfigureAwait(false), measures);

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken) =>
        inner.GetOrCreateClusterAsync(proposed, cancellationToken);

    /// <inheritdoc/>
    public IDisposable Subscribe(Action<string> onAppended, Func<int>? linked = null) =>
        (inner as ILogSignal)?.Subscribe(onAppended, linked) ?? NoSubscription.Instance;

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
