namespace Tansu.Engine.Nodes;

/// <summary>
/// Reads the catalog's new entries for requests that need recent topics, configurations or nodes. A broker without such
/// requests reads nothing. Safe to use from any thread.
/// </summary>
/// <param name="age">Returns the time since this broker last read to the end of the catalog.</param>
/// <param name="catchUp">
/// Learns an end of the catalog that is no older than the first time. Throws <see cref="TimeoutException"/> after the
/// second. An end that the catalog's writer has just seen costs no read.
/// </param>
/// <param name="storeTimeout">The longest time that a read in the background may take.</param>
internal sealed class CatalogNews(Func<TimeSpan> age, Func<TimeSpan, TimeSpan, Task> catchUp, TimeSpan storeTimeout)
{
    /// <summary>
    /// Requests wait this long for a store that does not answer. Then they go on with the known catalog.
    /// </summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// Requests wait longer after a suspension. Catching up then takes new connections and perhaps a snapshot.
    /// </summary>
    private static readonly TimeSpan PatienceAfterSuspension = TimeSpan.FromSeconds(3);

    /// <summary>A running broker reads the catalog more often than this.</summary>
    private static readonly TimeSpan AgeAfterSuspension = TimeSpan.FromMinutes(5);

    private volatile bool _isStoreSilent;
    private int _isLooking;

    /// <summary>
    /// Completes once the known catalog is at most <paramref name="maxAge"/> old. From half that age on, a read starts
    /// in the background, so that frequent requests never wait. A store that does not answer delays one request, not
    /// each of them.
    /// </summary>
    public Task NotOlderThanAsync(TimeSpan maxAge)
    {
        var known = age();
        if (known <= maxAge / 2)
        {
            return Task.CompletedTask;
        }

        if (known > maxAge && !_isStoreSilent)
        {
            return LookAsync(maxAge / 2, known > AgeAfterSuspension ? PatienceAfterSuspension : Patience);
        }

        if (Interlocked.Exchange(ref _isLooking, 1) == 0)
        {
            _ = LookInBackgroundAsync(maxAge / 2);
        }

        return Task.CompletedTask;
    }

    private async Task LookInBackgroundAsync(TimeSpan maxAge)
    {
        await LookAsync(maxAge, storeTimeout);
        Volatile.Write(ref _isLooking, 0);
    }

    private async Task LookAsync(TimeSpan maxAge, TimeSpan timeout)
    {
        try
        {
            await catchUp(maxAge, timeout);
            _isStoreSilent = false;
        }
#pragma warning disable CA1031 // Requests go on with the known catalog. The replica's loop reports the failure.
        catch (Exception)
#pragma warning restore CA1031
        {
            _isStoreSilent = true;
        }
    }
}
