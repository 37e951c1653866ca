namespace Tansu.Adapters.Stores;

/// <summary>
/// Measures the requests to another store, and passes them on. Disposing this store also disposes the other one.
/// </summary>
/// <param name="inner">The other store.</param>
/// <param name="measures">Counts the requests.</param>
public sealed class MeasuredStore(IStore inner, StoreMeasures measures) : StoreDecorator(inner), IStore
{
    /// <summary>The measures of the requests so far.</summary>
    public override StoreMeasures Measures => measures;

    /// <inheritdoc/>
    public override IBlobStore Blobs { get; } = new MeasuredBlobs(inner.Blobs, measures);

    /// <inheritdoc/>
    public ValueTask<bool> ProveEmptyAsync(IEnumerable<string> logNames, CancellationToken cancellationToken) =>
        Inner.ProveEmptyAsync(logNames, cancellationToken);

    /// <inheritdoc/>
    public override async ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken) =>
        new MeasuredLog(await Inner.OpenLogAsync(name, cancellationToken).ConfigureAwait(false), measures);

    /// <inheritdoc/>
    public override ValueTask DisposeAsync() => Inner.DisposeAsync();
}
