using System.Buffers;
using System.Security.Cryptography;

namespace Tansu.Adapters.Stores;

/// <summary>Checks what brokers rely on in a data store. Logs are not there, so no writers race.</summary>
public static class DataStoreVerifier
{
    private const int ObjectBytes = 64 * 1024;

    /// <summary>In each round, writes an object (<c>verify-…</c>), reads and lists it, and deletes it.</summary>
    /// <exception cref="StoreRefusedException">The store broke a promise, which the message names.</exception>
    /// <exception cref="StoreUnavailableException">The store did not answer, so the check has no result.</exception>
    public static async Task VerifyAsync(IStore store, int rounds, StorePatience patience, CancellationToken cancellationToken)
    {
        for (var round = 0; round < rounds; round++)
        {
            await patience.DoAsync(() => VerifyOnceAsync(store, store, cancellationToken), cancellationToken);
        }

        StoreVerifier.RequireLasting(store);
    }

    /// <summary>
    /// Checks that two addresses of a store show each other's writes at once. Fails as <see cref="VerifyAsync"/> does.
    /// </summary>
    public static async Task VerifySameAsync(
        IStore one, IStore other, int rounds, StorePatience patience, CancellationToken cancellationToken)
    {
        for (var round = 0; round < 2 * rounds; round++)
        {
            var (writer, reader) = round % 2 == 0 ? (one, other) : (other, one);
            await patience.DoAsync(() => VerifyOnceAsync(writer, reader, cancellationToken), cancellationToken);
        }
    }

    private static async Task VerifyOnceAsync(IStore writer, IStore store, CancellationToken cancellationToken)
    {
        var name = StoreVerifier.ScratchName();
        var content = RandomNumberGenerator.GetBytes(ObjectBytes);
        var half = new byte[ObjectBytes / 2];
        await writer.Blobs.PutAsync(name, new ReadOnlySequence<byte>(content), cancellationToken);
        try
        {
            Require(await TryReadAsync() && content.AsSpan(half.Length).SequenceEqual(half),
            "fails range reads of a new object");
            var listed = await store.Blobs.ListAsync(name, cancellationToken).ToListAsync(cancellationToken);
            Require(listed is [{ Length: ObjectBytes }], "does not list a new object");
        }
        finally
        {
            await writer.Blobs.DeleteAsync([name], cancellationToken);
        }

        Require(!await TryReadAsync(), "still returns a deleted object");

        void Require(bool isKept, string otherwise)
        {
            if (!isKept)
            {
                var origin = writer == store ? "" : $" of {writer.Description}";
                throw new StoreRefusedException($"{store.Description} {otherwise}{origin}. Use a store with consistent reads.");
            }
        }

        async Task<bool> TryReadAsync()
        {
            try
            {
                await store.Blobs.ReadAsync(name, half.Length, half, cancellationToken);
                return true;
            }
            catch (BlobMissingException)
            {
                return false;
            }
        }
    }
}
