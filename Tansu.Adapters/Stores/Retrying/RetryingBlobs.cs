using System.Buffers;
using System.Runtime.CompilerServices;

namespace Tansu.Adapters.Stores;

/// <summary>The objects of a <see cref="RetryingStore"/>.</summary>
internal sealed class RetryingBlobs(IBlobStore inner, StorePatience patience) : IBlobStore
{
    public ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.PutAsync(name, content, cancellationToken), cancellationToken);

    public ValueTask ReadAsync(
        string name, long position, Memory<byte> destination, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.ReadAsync(name, position, destination, cancellationToken), cancellationToken);

    public ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.DeleteAsync(names, cancellationToken), cancellationToken);

    /// <summary>Restarts a failed listing after its last name. Names are ordered only within one folder.</summary>
    public async IAsyncEnumerable<BlobInfo> ListAsync(
        string prefix, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var listing = inner.ListAsync(prefix, cancellationToken).GetAsyncEnumerator(cancellationToken);
        string? last = null;
        try
        {
            while (await patience.RunAsync(MoveNextAsync, cancellationToken))
            {
                last = listing.Current.Name;
                yield return listing.Current;
            }
        }
        finally
        {
            await listing.DisposeAsync();
        }

        async Task<bool> MoveNextAsync()
        {
            try
            {
                return await listing.MoveNextAsync();
            }
            catch (StoreUnavailableException)
            {
                await listing.DisposeAsync();
                listing = inner.ListAsync(prefix, cancellationToken)
                    .SkipWhile(found => string.CompareOrdinal(found.Name, last) <= 0)
                    .GetAsyncEnumerator(cancellationToken);
                throw;
            }
        }
    }
}
