
namespace Tansu.Adapters.Stores;

/// <summary>Decides how many entries to request at once.</summary>
/// <remarks>
/// The number is one more than the last read found, so that a single round trip also shows the end of the log. It
/// doubles as long as all requested entries exist. A start requests the entries that a listing has found.
/// </remarks>
internal sealed class S3ReadAhead(S3Entries entries)
{
    private const int InitialCount = 16;
    private const int MaxCount = 64;

    private int _count = InitialCount;

    /// <summary>The entries that a start has listed; null once a read has found the end.</summary>
    private volatile Listed? _listed;
    private Ahead? _ahead;

    /// <summary>Lists the entries that the caller will request soon. Returns true if there are none.</summary>
    public async Task<bool> ListAsync(long first, CancellationToken cancellationToken)
    {
        if (await entries.TryCountAsync(first, cancellationToken).ConfigureAwait(false) is not { } count)
        {
            return false;
        }

        _listed = new Listed(first, first + count);
        Volatile.Write(ref _count, 1);
        return count == 0;
    }

    /// <summary>Begins to read entries that the caller will request soon, where a listing would be slow.</summary>
    public void Start(long first, CancellationToken cancellationToken)
    {
        if (Volatile.Read(ref _ahead) is { } ahead && ahead.First == first && entries.IsRecent(ahead.StartedAt))
        {
            // A read of these entries is under way already. The caller tries again because a concurrent request failed.
            return;
        }

        var reading = entries.ReadHeadsAsync(first, InitialCount, isBacklog: true, cancellationToken);
        reading.ContinueWith(
            static failed => _ = failed.Exception,
            CancellationToken.None,
            TaskContinuationOptions.OnlyOnFaulted | TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default);
        Volatile.Write(ref _ahead, new Ahead(first, entries.Now, reading));
    }

    /// <summary>
    /// Reads heads from a number on. Returns none only if there was none at some moment since the call began.
    /// </summary>
    public async Task<EntryHeads> ReadAsync(
        long first, int maxEntries, bool isCatchingUp, CancellationToken cancellationToken)
    {
        if (Interlocked.Exchange(ref _ahead, null) is { } ahead
            && ahead.First == first
            && entries.IsRecent(ahead.StartedAt)
            && await FoundAsync(ahead.Reading, cancellationToken).ConfigureAwait(false) is { Count: > 0 } found)
        {
            var wasEnd = found.IsEnd && found.Count <= maxEntries;
            Volatile.Write(ref _count, wasEnd ? 1 : MaxCount);
            return new([.. found.Take(maxEntries)], isEnd: false) { WasEnd = wasEnd, IsCutShort = found.IsCutShort };
        }

        var known = _listed is { } listed && first >= listed.First ? Math.Max(0, listed.End - first) : 0;
        var count = (int)Math.Clamp(known > 0 ? known + 1 : Volatile.Read(ref _count), 1, maxEntries);
        EntryHeads heads;
        try
        {
            heads = await entries.ReadHeadsAsync(first, count, isCatchingUp || known > 0, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (StoreUnavailableException) when (!entries.HasKeptEntries)
        {
            // The end shows only if every request of one read succeeds, which is rare for many at a throttling store.
            Volatile.Write(ref _count, 1);
            throw;
        }

        if (!heads.IsCutShort)
        {
            // The backlog of a start says nothing about the rate of new entries.
            var next = heads.Count == count ? count * 2 : known > 0 ? 1 : heads.Count + 1;
            Volatile.Write(ref _count, Math.Min(next, MaxCount));
        }

        if (heads.IsEnd)
        {
            _listed = null;
        }

        return heads;
    }

    /// <summary>
    /// Returns the result of an early read, or null if it failed. Callers must ignore an empty result, because entries
    /// may have been created since.
    /// </summary>
    private static async Task<EntryHeads?> FoundAsync(Task<EntryHeads> reading, CancellationToken cancellationToken)
    {
        try
        {
            return await reading.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception failure) when (failure is StoreUnavailableException or OperationCanceledException or ObjectDisposedException
            && !cancellationToken.IsCancellationRequested)
        {
            return null;
        }
    }

    private sealed record Listed(long First, long End);

    private sealed record Ahead(long First, long StartedAt, Task<EntryHeads> Reading);
}
