using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>Forwards the members that all decorators of a store share.</summary>
/// <remarks>A decorator that replaces another default of <see cref="IStore"/> must list that interface again.</remarks>
/// <param name="inner">The decorated store, which the decorator disposes.</param>
public abstract class StoreDecorator(IStore inner) : IStore, ILogSignal
{
    /// <inheritdoc/>
    public virtual string Description => inner.Description;

    /// <inheritdoc/>
    public virtual StoreLimits Limits => inner.Limits;

    /// <inheritdoc/>
    public Speed Speed => inner.Speed;

    /// <inheritdoc/>
    public abstract IBlobStore Blobs { get; }

    /// <inheritdoc/>
    public virtual IEnumerable<BucketPolicies> Buckets => inner.Buckets;

    /// <inheritdoc/>
    public PostgresStandbys? Standbys => inner.Standbys;

    /// <inheritdoc/>
    public virtual IBlobStore? Marks => inner.Marks;

    /// <inheritdoc/>
    public virtual StoreMeasures? Measures => inner.Measures;

    private protected IStore Inner => inner;

    /// <inheritdoc/>
    public virtual ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        inner.FindClusterAsync(cancellationToken);

    /// <inheritdoc/>
    public virtual ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken) =>
        inner.OpenLogAsync(name, cancellationToken);

    /// <inheritdoc/>
    public virtual ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken) =>
        inner.GetOrCreateClusterAsync(proposed, cancellationToken);

    /// <inheritdoc/>
    public IDisposable Subscribe(Action<string> onAppended, Func<int>? linked = null) =>
        (inner as ILogSignal)?.Subscribe(onAppended, linked) ?? NoSubscription.Instance;

    /// <inheritdoc/>
    public abstract ValueTask DisposeAsync();
}
