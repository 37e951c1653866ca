namespace Tansu.Adapters.Stores;

/// <summary>
/// Retries the requests to another store while it is unavailable, so that commands need no retry loops. Disposing this
/// store also disposes the other one.
/// </summary>
/// <remarks>
/// An append is sent only once, because its caller must resolve an unknown outcome. A running broker does not use this
/// store: it must notice an outage, to reject requests in time or to hand over leadership.
/// </remarks>
internal sealed class RetryingStore(IStore inner, StorePatience patience) : IStore
{
    public string Description => inner.Description;

    public StoreLimits Limits => inner.Limits;

    public IBlobStore Blobs { get; } = new RetryingBlobs(inner.Blobs, patience);

    public IBlobStore FirstBlobs { get; } = new RetryingBlobs(inner.FirstBlobs, patience);

    public IBlobStore? Marks { get; } = inner.Marks is { } marks ? new RetryingBlobs(marks, patience) : null;

    public ValueTask<byte[]?> FindClusterAsync(CancellationToken token) =>
        patience.SendAsync(() => inner.FindClusterAsync(token), token);

    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed, CancellationToken token) =>
        patience.SendAsync(() => inner.GetOrCreateClusterAsync(proposed, token), token);

    public async ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken token) =>
        new RetryingLog(await patience.SendAsync(() => inner.OpenLogAsync(name, token), token), patience);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
