
namespace Tansu.Adapters.Stores;

/// <summary>Decides how many entries to request at once.</summary>
/// <remarks>
/// The number is one more than the last read found, so that a single round trip also shows the end of the log. It
/// doubles as long as all requested entries exist. At a start it rises at once, since clients wait for each round trip.
/// </remarks>
internal sealed class S3ReadAhead(S3Entries entries)
{
    private const int InitialCount = 16;
    private const int MaxCount = 64;

    /// <summary>The most entries of a read at a start: the usual distance between two snapshots.</summary>
    private const int MaxStartCount = StoreLimits.DefaultSnapshotEveryEntries;

    /// <summary>A read at a start should bring no more bytes than any other read can, for slow networks.</summary>
    private const int MaxStartBytes = MaxCount * S3Entries.FirstBytes;

    private int _count = InitialCount;

    /// <summary>The count for the next read of a start; 0 once a read has found the end, or has failed.</summary>
    private int _startCount;
    private Ahead? _ahead;

    /// <summary>Notes that the caller will read all entries after the newest snapshot.</summary>
    public void ExpectBacklog() => Volatile.Write(ref _startCount, Volatile.Read(ref _count));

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
        var startCount = Interlocked.Exchange(ref _startCount, 0);
        if (Interlocked.Exchange(ref _ahead, null) is { } ahead
            && ahead.First == first
            && entries.IsRecent(ahead.StartedAt)
            && await FoundAsync(ahead.Reading, cancellationToken).ConfigureAwait(false) is { Count: > 0 } found)
        {
            var wasEnd = found.IsEnd && found.Count <= maxEntries;
            Volatile.Write(ref _count, wasEnd ? 1 : InitialCount);
            ContinueStart(startCount, found);
            return new([.. found.Take(maxEntries)], isEnd: false) { WasEnd = wasEnd, IsCutShort = found.IsCutShort };
        }

        var count = Math.Clamp(startCount > 0 ? startCount : Volatile.Read(ref _count), 1, maxEntries);
        var heads = await entries.ReadHeadsAsync(first, count, cancellationToken).ConfigureAwait(false);
        if (!heads.IsCutShort)
        {
            // The backlog of a start says nothing about the rate of new entries.
            var next = heads.Count == count ? count * 2 : startCount > InitialCount ? 1 : heads.Count + 1;
            Volatile.Write(ref _count, Math.Min(next, MaxCount));
        }

        ContinueStart(startCount, heads);
        return heads;
    }

    /// <summary>Plans a large read if a start has found all entries that it asked for.</summary>
    private void ContinueStart(int startCount, EntryHeads heads)
    {
        if (startCount > 0 && heads is { Count: >= InitialCount, IsEnd: false, IsCutShort: false })
        {
            var meanBytes = heads.Average(
                static head => Math.Min((long)head.Head.Length + head.PayloadLength, S3Entries.FirstBytes));
            Volatile.Write(ref _startCount, (int)Math.Min(MaxStartBytes / meanBytes, MaxStartCount));
        }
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
