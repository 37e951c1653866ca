using System.Buffers;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Memory;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Shows the objects of two stores as those of one. An object may begin in the first store, and then moves to the data
/// store under the same name. So no state says where an object is.
/// </summary>
/// <remarks>
/// A move writes to the data store before it deletes from the first. Every other request asks the first store before
/// the data store, and so cannot miss an object that moves meanwhile.
/// </remarks>
/// <param name="first">The objects of the first store.</param>
/// <param name="data">The objects of the data store.</param>
internal sealed class TwoStoreBlobs(IBlobStore first, IBlobStore data) : IBlobStore
{
    public ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        data.PutAsync(name, content, cancellationToken);

    public async ValueTask ReadAsync(
        string name, long position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        try
        {
            await first.ReadAsync(name, position, destination, cancellationToken);
        }
        catch (BlobMissingException)
        {
            await data.ReadAsync(name, position, destination, cancellationToken);
        }
    }

    public async ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken)
    {
        await first.DeleteAsync(names, cancellationToken);
        await data.DeleteAsync(names, cancellationToken);
    }

    public async IAsyncEnumerable<BlobInfo> ListAsync(
        string prefix, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // Finish the first listing before the second begins. The first store has few objects, except while a cluster
        // gains its data store.
        var unmoved = new Queue<BlobInfo>();
        await foreach (var found in first.ListAsync(prefix, cancellationToken))
        {
            unmoved.Enqueue(found);
        }

        await foreach (var found in data.ListAsync(prefix, cancellationToken))
        {
            while (unmoved.TryPeek(out var next) && string.CompareOrdinal(next.Name, found.Name) <= 0)
            {
                if (unmoved.Dequeue().Name != found.Name)
                {
                    yield return next;
                }
            }

            yield return found;
        }

        foreach (var found in unmoved)
        {
            yield return found;
        }
    }

    /// <summary>Moves the oldest objects of the first store to the data store. Any number of brokers may.</summary>
    /// <param name="prefix">The beginning of the objects' names.</param>
    /// <param name="mayMove">Whether an object may leave the first store.</param>
    /// <param name="memoryBytes">The most bytes to move, unless a single object has more.</param>
    /// <param name="cancellationToken">Abandons the move. Objects may then be in both stores.</param>
    /// <returns>The number of the moved objects, and their bytes.</returns>
    public async Task<(int Objects, long Bytes)> MoveAsync(
        string prefix, Func<BlobInfo, bool> mayMove, long memoryBytes, CancellationToken cancellationToken)
    {
        const int MostAtOnce = 16;
        var (chosen, bytes) = (new List<BlobInfo>(), 0L);
        await foreach (var found in first.ListAsync(prefix, cancellationToken))
        {
            if (chosen.Count == MostAtOnce || (chosen.Count > 0 && bytes + found.Length > memoryBytes))
            {
                break;
            }

            if (mayMove(found) && !DataObjectName.IsForeign(found.Name))
            {
                chosen.Add(found);
                bytes += found.Length;
            }
        }

        await Task.WhenAll(chosen.Select(found => MoveAsync(found, cancellationToken)));
        return (chosen.Count, bytes);
    }

    /// <summary>Copies those of some objects, given with their lengths, to the first store that it lacks.</summary>
    public async Task CopyBackAsync(string prefix, Dictionary<string, int> lengths, CancellationToken token)
    {
        await foreach (var found in first.ListAsync(prefix, token))
        {
            lengths.Remove(found.Name);
        }

        foreach (var (name, length) in lengths)
        {
            var content = new byte[length];
            await data.ReadAsync(name, 0, content, token);
            await first.PutAsync(name, new(content), token);
        }
    }

    private async Task MoveAsync(BlobInfo found, CancellationToken cancellationToken)
    {
        using var block = new NativeBlock((int)Math.Max(1, found.Length));
        var content = block.Memory[..(int)found.Length];
        try
        {
            await first.ReadAsync(found.Name, 0, content, cancellationToken);
        }
        catch (BlobMissingException)
        {
            // Another broker has moved or deleted the object since the listing.
            return;
        }

        await data.PutAsync(found.Name, new ReadOnlySequence<byte>(content), cancellationToken);
        await first.DeleteAsync([found.Name], cancellationToken);
    }
}
