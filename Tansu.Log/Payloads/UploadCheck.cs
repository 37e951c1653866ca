using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>
/// Keeps an entry from referring to an upload that a restore of the store has removed. Such a restore may lose no
/// entry, so the log itself does not show it. Uploads that are too recent for a restore cost no request.
/// </summary>
/// <param name="log">The entry's log.</param>
/// <param name="blobs">The store's objects.</param>
/// <param name="number">The entry's number.</param>
/// <param name="names">The objects that were uploaded for the entry.</param>
/// <param name="sinceMs">Objects with an earlier time in their name belong to earlier entries.</param>
internal sealed class UploadCheck(IEventLog log, IBlobStore blobs, long number, string[] names, long sinceMs)
{
    /// <summary>The outage of a separate data store must not block a log whose own store works.</summary>
    private const int MaxFailures = 3;

    private const int LookupsAtOnce = 16;

    private int _failures;

    /// <summary>Looks up the old uploads. Call this before each attempt to append.</summary>
    /// <exception cref="StoreRolledBackException">An upload is lost.</exception>
    /// <exception cref="StoreUnavailableException">The store does not respond.</exception>
    public async Task VerifyAsync(long nowMs, CancellationToken cancellationToken)
    {
        // Halve the time that a restore takes, since the uploader's clock may be ahead.
        var untilMs = nowMs - ((long)S3Continuity.Interruption.TotalMilliseconds / 2);
        var old = names.Where(name => DataObjectName.TimeOf(name) is var ms && ms >= sinceMs && ms <= untilMs);
        try
        {
            foreach (var some in old.Chunk(LookupsAtOnce))
            {
                await Task.WhenAll(some.Select(name => blobs.ReadAsync(name, 0, default, cancellationToken).AsTask()));
            }
        }
        catch (BlobMissingException missing)
        {
            // Garbage collection commits an entry before it deletes an upload. The append then ends in a conflict.
            if (await IsNextAsync(cancellationToken))
            {
                throw new StoreRolledBackException(
                    $"the store has lost the upload {missing.Name} in a failover or a restore");
            }
        }
        catch (StoreUnavailableException)
        {
            if (await IsNextAsync(cancellationToken) && ++_failures < MaxFailures)
            {
                throw;
            }
        }
    }

    private async Task<bool> IsNextAsync(CancellationToken cancellationToken) =>
        (await log.ReadHeadsAsync(number - 1, 1, cancellationToken)).Count == 0;
}
