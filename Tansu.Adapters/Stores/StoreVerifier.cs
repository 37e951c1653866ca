using System.Buffers;
using System.Security.Cryptography;

namespace Tansu.Adapters.Stores;

/// <summary>Checks the promise that every broker relies on: of several writers of an entry, exactly one wins.</summary>
public static class StoreVerifier
{
    /// <summary>The beginning of the names of scratch logs.</summary>
    internal const string ScratchPrefix = "verify-";

    private const int Writers = 32;
    private const int WritersAtStart = 16;

    /// <summary>Each writer needs a TLS handshake, which a broker that scales to zero pays for at every wake.</summary>
    private const int WritersAtRestart = 4;

    /// <summary>The second snapshot replaces a hint that was read, and not one that was written.</summary>
    private const int Restarts = 2;

    /// <summary>More than the first read of an object brings.</summary>
    private const int SnapshotBytes = 300_000;

    /// <summary>How long to retry cleaning up while the store is unavailable.</summary>
    private static readonly StorePatience CleaningUp = new(TimeSpan.FromSeconds(30), null, TimeProvider.System);

    /// <summary>
    /// Checks a store at the start of a broker, while the broker reads its logs. Finds servers that ignore conditions.
    /// </summary>
    /// <remarks>
    /// Where the store allows only one write a second to an object, the writers take turns, which takes a second.
    /// </remarks>
    /// <param name="store">The store to check.</param>
    /// <param name="patience">How long to retry while the store is unavailable.</param>
    /// <param name="cancellationToken">Abandons the check. The scratch log may then stay.</param>
    /// <exception cref="StoreRefusedException">The store broke a promise, which the message names.</exception>
    /// <exception cref="StoreUnavailableException">The store did not answer, so the check has no result.</exception>
    public static Task CheckAsync(IStore store, StorePatience patience, CancellationToken cancellationToken)
    {
        var writers = store switch
        {
            IScratchLogs { LimitsWritesOfAnObject: true } => 1,
            IScratchLogs { HasCluster: true } => WritersAtRestart,
            _ => WritersAtStart,
        };
        return RunAsync(store, rounds: 1, writers, waitsForCleanUp: false, patience, cancellationToken);
    }

    /// <summary>
    /// Lets 32 writers race for an entry in each round. The races use a scratch log (<c>verify-…</c>), which is deleted
    /// afterwards where the store can.
    /// </summary>
    /// <param name="store">The store to check.</param>
    /// <param name="rounds">How many races. A single race finds a store that ignores conditions.</param>
    /// <param name="patience">How long to retry while the store is unavailable.</param>
    /// <param name="cancellationToken">Abandons the check. The scratch log may then stay.</param>
    /// <exception cref="StoreRefusedException">The store broke a promise, which the message names.</exception>
    /// <exception cref="StoreUnavailableException">The store did not answer, so the check has no result.</exception>
    public static async Task VerifyAsync(
        IStore store, int rounds, StorePatience patience, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(rounds, 1);
        await RunAsync(store, rounds, Writers, waitsForCleanUp: true, patience, cancellationToken)
            .ConfigureAwait(false);
        RequireLasting(store);
    }

    /// <summary>Rejects a store whose settings would lose records. An earlier write has revealed them.</summary>
    internal static void RequireLasting(IStore store)
    {
        foreach (var bucket in store.Buckets)
        {
            bucket.RequireNoExpiry();
        }

        store.Standbys?.RequireSynchronous();
    }

    /// <summary>
    /// Checks the reads that a restart needs: lists new entries of a scratch log, saves snapshots, opens the log anew,
    /// and loads them. Then writes, reads, lists and deletes an object. Fails as <see cref="VerifyAsync"/> does.
    /// </summary>
    public static async Task VerifyRestartAsync(
        IStore store, StorePatience patience, CancellationToken cancellationToken)
    {
        if (store.Limits.Forgets)
        {
            return;
        }

        var name = ScratchName();
        try
        {
            for (var number = 1; number <= Restarts; number++)
            {
                var content = RandomNumberGenerator.GetBytes(SnapshotBytes);
                await patience.DoAsync(() => SaveAsync(number, content), cancellationToken).ConfigureAwait(false);
                await patience.DoAsync(() => LoadAsync(number, content), cancellationToken).ConfigureAwait(false);
            }
        }
        finally
        {
            if (store is IScratchLogs scratch)
            {
                await CleanUpAsync(scratch, name, Restarts, Restarts, attempts: 0, cancellationToken)
                    .ConfigureAwait(false);
            }
        }

        await DataStoreVerifier.VerifyAsync(store, rounds: 1, patience, cancellationToken).ConfigureAwait(false);

        async Task SaveAsync(long number, byte[] content)
        {
            await using var log = await store.OpenLogAsync(name, cancellationToken).ConfigureAwait(false);
            if ((await log.ReadHeadsAsync(number - 1, 1, cancellationToken).ConfigureAwait(false)).Count == 0
                && await log.TryAppendAsync(number, new(content, 0, 1), default, cancellationToken)
                    .ConfigureAwait(false)
                    != AppendOutcome.Appended)
            {
                throw new StoreUnavailableException($"{store.Description} did not confirm an entry; try again.");
            }

            if (store is IScratchLogs listing
                && !await listing.ListsEntryAsync(name, number, cancellationToken).ConfigureAwait(false))
            {
                throw new StoreRefusedException(
                    $"{store.Description} does not list a new entry of a log, so a starting broker could miss a gap "
                    + "in the log. Use a store with consistent listings.");
            }

            await log.SaveSnapshotAsync(number, new ReadOnlySequence<byte>(content), cancellationToken)
                .ConfigureAwait(false);
        }

        async Task LoadAsync(long number, byte[] content)
        {
            await using var log = await store.OpenLogAsync(name, cancellationToken).ConfigureAwait(false);
            var loaded = await log.LoadSnapshotAsync(long.MaxValue, cancellationToken).ConfigureAwait(false);
            var heads = await log.ReadHeadsAsync(0, Restarts, cancellationToken).ConfigureAwait(false);
            if (loaded is not { } snapshot || !snapshot.Content.Span.SequenceEqual(content) || heads.Count == 0)
            {
                throw new StoreRefusedException(
                    $"{store.Description} does not return snapshot {number} of a log, or its entries, as they were "
                    + "written, so a broker could not restart. Use a store with consistent reads.");
            }
        }
    }

    /// <summary>Makes a name for a scratch log or object.</summary>
    internal static string ScratchName() => ScratchPrefix + Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(8));

    private static async Task RunAsync(
        IStore store,
        int rounds,
        int writers,
        bool waitsForCleanUp,
        StorePatience patience,
        CancellationToken cancellationToken)
    {
        var name = ScratchName();
        var scratch = store as IScratchLogs;
        scratch?.ThrowIfKnownToBeUnsafe();
        var log = scratch?.OpenScratch(name) ?? await store.OpenLogAsync(name, cancellationToken).ConfigureAwait(false);
        var attempts = 0;
        try
        {
            var replacing = scratch is null
                ? Task.FromResult(true)
                : patience.RunAsync(() => scratch.ReplacesOnlyWhatWasReadAsync(name, ++attempts, cancellationToken), cancellationToken);
            var racing = RaceAsync(store, log, rounds, writers, patience, cancellationToken);
            var both = Task.WhenAll(racing, replacing);
            await both.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

            // Proof that the store is unsafe counts even if the other check could not finish.
            if (racing.Exception?.InnerException is not StoreRefusedException
                && replacing.IsCompletedSuccessfully
                && !await replacing.ConfigureAwait(false))
            {
                throw new StoreRefusedException(
                    $"{store.Description} does not honour If-Match: it accepted an outdated ETag or rejected the "
                    + "current one, so brokers could not trim logs safely. Use a store with conditional writes.");
            }

            await both.ConfigureAwait(false);
        }
        finally
        {
            await log.DisposeAsync().ConfigureAwait(false);
            if (scratch is not null)
            {
                var cleaning = CleanUpAsync(scratch, name, rounds, snapshots: 0, attempts, cancellationToken);
                if (waitsForCleanUp)
                {
                    await cleaning.ConfigureAwait(false);
                }
            }
        }
    }

    private static async Task RaceAsync(IStore store, IEventLog log, int rounds, int writers, StorePatience patience, CancellationToken cancellationToken)
    {
        for (var number = 1L; number <= rounds; number++)
        {
            var race = new EntryRace(store, log, number, writers);
            while (!await patience.RunAsync(() => race.GoOnAsync(cancellationToken), cancellationToken).ConfigureAwait(false))
            {
                // Each further call lets one more writer try.
            }
        }
    }

    private static async Task CleanUpAsync(
        IScratchLogs scratch, string name, int rounds, int snapshots, int attempts, CancellationToken cancellationToken)
    {
        try
        {
            await CleaningUp.RunAsync(
                async () =>
                {
                    await scratch.DropAsync(name, rounds, snapshots, attempts, cancellationToken).ConfigureAwait(false);
                    return true;
                },
                cancellationToken).ConfigureAwait(false);
        }
        catch (Exception failure) when (failure is StoreException or ObjectDisposedException or OperationCanceledException)
        {
            // A few small objects stay behind. The result of the check still counts.
        }
    }
}
