namespace Tansu.Broker.Access;

/// <summary>Keeps fetches within their clients' timeouts while the link to the store is slow. Thread-safe.</summary>
/// <param name="readAheadBytes">The capacity of the read-ahead buffer.</param>
/// <param name="clock">The clock.</param>
internal sealed class FetchPace(long readAheadBytes, TimeProvider clock)
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan Memory = TimeSpan.FromMinutes(1);

    private volatile Lateness? _last;

    /// <summary>
    /// The maximum size of a response. After a late fetch it fits into the read-ahead buffer, since only reads into
    /// that buffer can outlive their fetch.
    /// </summary>
    public int MaxBytes => _last is { } last && clock.GetElapsedTime(last.Timestamp) < Memory
        ? (int)Math.Clamp(readAheadBytes / 4, 1 << 20, int.MaxValue)
        : int.MaxValue;

    /// <summary>Starts the time after which a fetch responds with the records that have arrived.</summary>
    public CancellationTokenSource StartDeadline()
    {
        var deadline = new CancellationTokenSource(MaxWait, clock);
        deadline.Token.Register(() => _last = new Lateness(clock.GetTimestamp()));
        return deadline;
    }

    private sealed record Lateness(long Timestamp);
}
