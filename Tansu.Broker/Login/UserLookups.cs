namespace Tansu.Broker.Login;

/// <summary>
/// Reads the catalog's end for clients who may have got their password from another broker a moment ago. Anybody can
/// cause these reads, so their rate has a limit, beyond which clients share the next read. Any thread may use it.
/// </summary>
/// <param name="read">Reads to the catalog's end. Never fails, and gives up soon if the store does not answer.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class UserLookups(Func<Task> read, TimeProvider timeProvider)
{
    /// <summary>The number of reads that may follow each other at once after a quiet time.</summary>
    public const int Burst = 20;

    /// <summary>The time between two reads after that.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(50);

    private readonly Lock _lock = new();
    private readonly long _createdAt = timeProvider.GetTimestamp();

    /// <summary>The time since the creation from which the next read may begin.</summary>
    private TimeSpan _allowedFrom = TimeSpan.MinValue;

    /// <summary>The read that waits for its turn; null if there is none.</summary>
    private Task? _next;

    /// <summary>Completes after a read that began after this call.</summary>
    public Task LookAsync()
    {
        lock (_lock)
        {
            var wait = _allowedFrom > Now ? _allowedFrom - Now : TimeSpan.Zero;
            return _next ?? (wait > TimeSpan.Zero ? _next = ReadAfterAsync(wait) : Read());
        }
    }

    private TimeSpan Now => timeProvider.GetElapsedTime(_createdAt);

    private async Task ReadAfterAsync(TimeSpan wait)
    {
        // Yield even if the time is over, since the caller has yet to set the field that is cleared below.
        await Task.Delay(wait, timeProvider).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        Task reading;
        lock (_lock)
        {
            _next = null;
            reading = Read();
        }

        await reading.ConfigureAwait(false);
    }

    private Task Read()
    {
        var reading = read();

        // A store of one broker needs no read, so its clients never wait.
        if (!reading.IsCompleted)
        {
            var earliest = Now - (Burst - 1) * Interval;
            _allowedFrom = (_allowedFrom > earliest ? _allowedFrom : earliest) + Interval;
        }

        return reading;
    }
}
