using System.Buffers;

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
    : StoreDecorator(own), IBlobStore
{
    public override string Description => $"{Inner.Description}, a fork of {parent.Description}";

    public override StoreLimits Limits { get; } =
        own.Limits with { ReadAheadBytes = Math.Max(own.Limits.ReadAheadBytes, parent.Limits.ReadAheadBytes) };

    public override IBlobStore Blobs => this;

    public ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        Inner.Blobs.PutAsync(name, content, cancellationToken);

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

        await Inner.Blobs.ReadAsync(name, position, destination, cancellationToken);
    }

    public ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        Inner.Blobs.DeleteAsync(names, cancellationToken);

    public IAsyncEnumerable<BlobInfo> ListAsync(string prefix, CancellationToken cancellationToken) =>
        Inner.Blobs.ListAsync(prefix, cancellationToken);

    public override async ValueTask DisposeAsync()
    {
        await parentOwner.DisposeAsync();
        await Inner.DisposeAsync();
    }
}
