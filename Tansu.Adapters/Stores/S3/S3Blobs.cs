using System.Buffers;
using System.Runtime.CompilerServices;

namespace Tansu.Adapters.Stores;

/// <summary>Stores objects outside the logs, without a frame. An object's key is the folder and its name.</summary>
internal sealed class S3Blobs(S3Client client, string folder) : IBlobStore
{
    private const int KeysPerPage = 1000;

    private string Prefix { get; } = client.Settings.Prefix + folder;

    public async ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        StoreNames.CheckBlob(name);
        cancellationToken.ThrowIfCancellationRequested();

        // Only objects with a time in their name never change, and are collected again if a late twin writes them.
        var mayHaveTwin = DataObjectName.TimeOf(name) > 0;
        await client.PutAsync(Prefix + name, content, mayHaveTwin, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask ReadAsync(string name, long position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        StoreNames.CheckBlob(name);
        ArgumentOutOfRangeException.ThrowIfNegative(position);
        cancellationToken.ThrowIfCancellationRequested();
        if (destination.IsEmpty)
        {
            // HTTP has no empty ranges.
            var length = await client.LengthAsync(Prefix + name, cancellationToken).ConfigureAwait(false);
            ThrowIfMissing(name, length < 0);
            ThrowIfShort(name, position > length);
            return;
        }

        var filled = await client.ReadAsync(Prefix + name, position, destination, cancellationToken).ConfigureAwait(false);
        ThrowIfMissing(name, filled < 0);
        ThrowIfShort(name, filled < destination.Length);
    }

    public async ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken)
    {
        foreach (var name in names)
        {
            StoreNames.CheckBlob(name);
        }

        cancellationToken.ThrowIfCancellationRequested();
        await client.DeleteAsync([.. names.Select(name => Prefix + name)], cancellationToken).ConfigureAwait(false);
    }

    public async IAsyncEnumerable<BlobInfo> ListAsync(
        string prefix,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var found in client.ListAsync(Prefix + prefix, null, KeysPerPage, cancellationToken).ConfigureAwait(false))
        {
            yield return new BlobInfo(found.Key[Prefix.Length..], found.Length, found.LastModified);
        }
    }

    private static void ThrowIfMissing(string name, bool isMissing)
    {
        if (isMissing)
        {
            throw new BlobMissingException(name, $"There is no object {name}.");
        }
    }

    private static void ThrowIfShort(string name, bool isShort)
    {
        if (isShort)
        {
            throw new BlobMissingException(name, $"Object {name} is too short for the requested range.");
        }
    }
}
