
namespace Tansu.Adapters.Stores;

/// <summary>Decides how many entries to request at once.</summary>
/// <remarks>
/// The number is one more than the last read found, so that a single round trip also shows the end of the log. It
/// doubles as long as all requested entries exist.
/// </remarks>
internal sealed class S3ReadAhead(S3Entries entries)
{
    private const int InitialCount = 16;
    private const int MaxCount = 64;

    private int _count = InitialCount;
    private Ahead? _ahead;

    /// <summary>Begins to read entries that the caller will request soon.</summary>
    public void Start(long first, CancellationToken cancellationToken)
    {
        if (Volatile.Read(ref _ahead) is { } ahead && ahead.First == first && entries.IsRecent(ahead.StartedAt))
        {
            // A read of these entries is under way already. The caller tries again because a concurrent request failed.
            return;
        }

        var reading = entries.ReadHeadsAsync(first, InitialCount, cancellationToken);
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
    public async Task<EntryHeads> ReadAsync(long first, int maxEntries, CancellationToken cancellationToken)
    {
        if (Interlocked.Exchange(ref _ahead, null) is { } ahead
            && ahead.First == first
            && entries.IsRecent(ahead.StartedAt)
            && await FoundAsync(ahead.Reading, cancellationToken).ConfigureAwait(false) is { Count: > 0 } found)
        {
            var wasEnd = found.IsEnd && found.Count <= maxEntries;
            Volatile.Write(ref _count, wasEnd ? 1 : InitialCount);
            return new([.. found.Take(maxEntries)], isEnd: false) { WasEnd = wasEnd, IsCutShort = found.IsCutShort };
        }

        var count = Math.Clamp(Volatile.Read(ref _count), 1, Math.Min(MaxCount, maxEntries));
        var heads = await entries.ReadHeadsAsync(first, count, cancellationToken).ConfigureAwait(false);
        if (!heads.IsCutShort)
        {
            Volatile.Write(ref _count, Math.Min(heads.Count < count ? heads.Count + 1 : count * 2, MaxCount));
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

    private sealed record Ahead(long First, long StartedAt, Task<EntryHeads> Reading);
}
