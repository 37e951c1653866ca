namespace Tansu.Adapters.Stores;

/// <summary>
/// Finds the oldest entry that a log still has. A listing from the first key also finds the entries of late writes, but
/// a versioned bucket has to pass a delete marker for each deleted entry. If that is slow, a binary search replaces it.
/// </summary>
internal sealed class S3FirstEntry(S3Client client, S3Keys keys, S3Hints hints)
{
    /// <summary>An interrupted deletion leaves gaps among this many entries, since its requests overlap.</summary>
    private const int GapEntries = 32;

    /// <summary>Shorter than the silence after which a connection counts as dropped.</summary>
    private static readonly TimeSpan ListTimeout = TimeSpan.FromSeconds(2);

    /// <summary>After this time a listing is tried again, since a lifecycle rule may remove markers.</summary>
    private static readonly TimeSpan SearchTime = TimeSpan.FromMinutes(30);

    private long _lateAt;
    private volatile bool _wasLate;

    /// <summary>Whether a listing from the first key has been too slow lately.</summary>
    public bool SkipsMarkers =>
        _wasLate && client.Options.TimeProvider.GetElapsedTime(Volatile.Read(ref _lateAt)) < SearchTime;

    /// <summary>Returns the number of the first entry; null unless it is below a number.</summary>
    public async Task<long?> FindAsync(long below, CancellationToken cancellationToken)
    {
        if (!SkipsMarkers)
        {
            var clock = client.Options.TimeProvider;
            var timeout = client.SeeksInListings ? ListTimeout : Timeout.InfiniteTimeSpan;
            using var late = new CancellationTokenSource(timeout, clock);
            using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, cancellationToken);
            try
            {
                return await ListAsync(startAfter: null, below, either.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                Volatile.Write(ref _lateAt, clock.GetTimestamp());
                _wasLate = true;
            }
        }

        // Entries are deleted in ascending order, so the missing ones come first.
        var (missing, kept) = (0L, below);
        for (var next = below - 1; next > missing; next = missing + ((kept - missing) / 2))
        {
            if (await client.LengthAsync(keys.Entry(next), cancellationToken).ConfigureAwait(false) >= 0)
            {
                kept = next;
            }
            else
            {
                missing = next;
            }
        }

        var startAfter = keys.Entry(Math.Max(0, missing - GapEntries));
        return await ListAsync(startAfter, below, cancellationToken).ConfigureAwait(false);
    }

    private async Task<long?> ListAsync(string? startAfter, long below, CancellationToken token)
    {
        var first = await hints.FirstEntryAsync(startAfter, token).ConfigureAwait(false);
        return first > 0 && first < below ? first : null;
    }
}
