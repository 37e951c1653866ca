namespace Tansu.Adapters.Stores;

/// <summary>
/// Retries the requests to another store while it is unavailable, so that commands need no retry loops. Disposing this
/// store also disposes the other one.
/// </summary>
/// <remarks>
/// An append is sent only once, because its caller must resolve an unknown outcome. A running broker does not use this
/// store: it must notice an outage, to reject requests in time or to hand over leadership.
/// </remarks>
internal sealed class RetryingStore(IStore inner, StorePatience patience) : StoreDecorator(inner), IStore
{
    public override IBlobStore Blobs { get; } = new RetryingBlobs(inner.Blobs, patience);

    public IBlobStore FirstBlobs { get; } = new RetryingBlobs(inner.FirstBlobs, patience);

    public override IBlobStore? Marks { get; } = inner.Marks is { } marks ? new RetryingBlobs(marks, patience) : null;

    public override ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        patience.SendAsync(() => Inner.FindClusterAsync(cancellationToken), cancellationToken);

    public override ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken) =>
        patience.SendAsync(() => Inner.GetOrCreateClusterAsync(proposed, cancellationToken), cancellationToken);

    public override async ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken) =>
        new RetryingLog(
            await patience.SendAsync(() => Inner.OpenLogAsync(name, cancellationToken), cancellationToken), patience);

    public override ValueTask DisposeAsync() => Inner.DisposeAsync();
}
