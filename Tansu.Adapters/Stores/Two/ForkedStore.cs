using System.Buffers;
using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The store of a fork, which reads its parent's objects as well. It writes, lists and deletes only its own, so the
/// parent never changes. Disposing this store disposes both.
/// </summary>
/// <param name="own">The fork's own store.</param>
/// <param name="parent">The parent's first store.</param>
/// <param name="parentBlobs">All objects that the parent reads.</param>
/// <param name="newestParentObjectMs">The newest time in the name of a parent's object that the fork needs.</param>
/// <param name="parentOwner">Closes the parent's stores.</param>
internal sealed class ForkedStore(
    IStore own, IStore parent, IBlobStore parentBlobs, long newestParentObjectMs, IAsyncDisposable parentOwner)
    : IStore, ILogSignal, IBlobStore
{
    public string Description => $"{own.Description}, a fork of {parent.Description}";

    public StoreLimits Limits { get; } =
        own.Limits with { ReadAheadBytes = Math.Max(own.Limits.ReadAheadBytes, parent.Limits.ReadAheadBytes) };

    public Speed Speed => own.Speed;

    public IBlobStore Blobs => this;

    public IEnumerable<BucketPolicies> Buckets => own.Buckets;

    public IBlobStore? Marks => own.Marks;

    public StoreMeasures? Measures => own.Measures;

    public ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        own.FindClusterAsync(cancellationToken);

    public ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken) =>
        own.OpenLogAsync(name, cancellationToken);

    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken) =>
        own.GetOrCreateClusterAsync(proposed, cancellationToken);

    public IDisposable Subscribe(Action<string> onAppended, Func<int>? linked = null) =>
        (own as ILogSignal)?.Subscribe(onAppended, linked) ?? NoSubscription.Instance;

    public ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        own.Blobs.PutAsync(name, content, cancellationToken);

    public async ValueTask ReadAsync(
        string name, long position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        // The time in a name saves a request in vain. The fork's first objects may be as old as the parent's last.
        if (DataObjectName.TimeOf(name) is > 0 and var namedAtMs && namedAtMs <= newestParentObjectMs)
        {
            try
            {
                await parentBlobs.ReadAsync(name, position, destination, cancellationToken);
                return;
            }
            catch (BlobMissingException)
            {
                // The fork's own store has the object, or reports it as missing.
            }
        }

        await own.Blobs.ReadAsync(name, position, destination, cancellationToken);
    }

    public ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        own.Blobs.DeleteAsync(names, cancellationToken);

    public IAsyncEnumerable<BlobInfo> ListAsync(string prefix, CancellationToken cancellationToken) =>
        own.Blobs.ListAsync(prefix, cancellationToken);

    public async ValueTask DisposeAsync()
    {
        await parentOwner.DisposeAsync();
        await own.DisposeAsync();
    }
}
