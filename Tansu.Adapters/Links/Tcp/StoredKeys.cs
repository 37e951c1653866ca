using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Links;

/// <summary>Puts the keys of links and the probes of health into the store, and deletes them again.</summary>
/// <param name="blobs">The objects of one store. Links use the log store: a data store may be unavailable.</param>
/// <param name="clock">The clock.</param>
public sealed class StoredKeys(IBlobStore blobs, TimeProvider clock)
{
    /// <summary>The time for a key and its handshake, which includes two requests to the store.</summary>
    internal static readonly TimeSpan Life = TimeSpan.FromSeconds(10);

    private const string Folder = "links/";

    /// <summary>The number of reasons for a sweep that no listing has followed yet.</summary>
    private int _suspicions;
    private volatile bool _isStopped;

    internal ValueTask PutAsync(Guid id, byte[] key, CancellationToken cancellationToken) =>
        blobs.PutAsync(NameOf(id), new ReadOnlySequence<byte>(key), cancellationToken);

    internal ValueTask ReadAsync(Guid id, byte[] key, CancellationToken cancellationToken) =>
        blobs.ReadAsync(NameOf(id), 0, key, cancellationToken);

    /// <summary>Sends one small request. False if the store has not answered it.</summary>
    internal Task<bool> ProbeAsync(bool isWrite, CancellationToken stopping) =>
        ProbeAsync(isWrite ? [0] : null, isWrite ? null : [], stopping);

    /// <summary>Writes an object and reads it back, so that full packets travel in both directions.</summary>
    internal Task<bool> ProbeLargeAsync(CancellationToken stopping) =>
        ProbeAsync(new byte[Peers.FullPacketBytes], new byte[Peers.FullPacketBytes], stopping);

    /// <summary>Deletes a key. Both sides of a link do so, since either may die. Never fails.</summary>
    internal async Task DeleteAsync(Guid id)
    {
        async Task RunAsync() => await blobs.DeleteAsync([NameOf(id)], CancellationToken.None);
        var deleting = RunAsync();
        await deleting.Settled();
        if (!deleting.IsCompletedSuccessfully)
        {
            Sweep();
        }
    }

    /// <summary>Begins to delete the keys that a failure may have left, and goes on until there are none.</summary>
    internal void Sweep()
    {
        if (Interlocked.Increment(ref _suspicions) == 1)
        {
            _ = SweepAsync();
        }
    }

    internal void Stop() => _isStopped = true;

    private static string NameOf(Guid id) => $"{Folder}{id:N}";

    private async Task<bool> ProbeAsync(byte[]? written, byte[]? read, CancellationToken stopping)
    {
        var key = RandomGuid.Next();
        try
        {
            await (written is null ? default : PutAsync(key, written, stopping));
            await (read is null ? default : ReadAsync(key, read, stopping));
            _ = DeleteAsync(key);
            return true;
        }
        catch (Exception failure)
            when (failure is StoreException or OperationCanceledException or ObjectDisposedException)
        {
            if (written is not null)
            {
                Sweep();
            }

            return failure is BlobMissingException or StoreUnavailableException { IsFull: true };
        }
    }

    private async Task SweepAsync()
    {
        List<string> seen = [];
        for (var left = 1; left > 0;)
        {
            var suspicions = Volatile.Read(ref _suspicions);
            await Task.Delay(Life, clock);
            if (_isStopped)
            {
                return;
            }

            var sweeping = SweepOnceAsync();
            await sweeping.Settled();
            var isClean = sweeping.IsCompletedSuccessfully && seen.Count == 0;
            left = Interlocked.Add(ref _suspicions, isClean ? -suspicions : 0);
        }

        // A key that was listed a whole life ago is not in use.
        async Task SweepOnceAsync()
        {
            await blobs.DeleteAsync(seen, CancellationToken.None);
            seen = await blobs.ListAsync(Folder, CancellationToken.None).Select(static key => key.Name).ToListAsync();
        }
    }
}
