namespace Tansu.Adapters.Stores;

/// <summary>
/// Estimates a link's throughput from completed transfers, which no buffer can distort. Not thread-safe.
/// </summary>
internal sealed class Throughput(TimeProvider clock)
{
    private const double MinBytesPerSecond = 128 * 1024;

    /// <summary>A quicker transfer is limited by latency, and only proves a lower bound.</summary>
    private const double QuickSeconds = 1;

    private const double RecentSeconds = 2;

    private double _bytes;
    private double _busySeconds;
    private long _busySince = clock.GetTimestamp();
    private long _sampledAt = clock.GetTimestamp();

    public double BytesPerSecond { get; private set; } = 2 * MinBytesPerSecond;

    /// <summary>Whether any transfer was slow enough to reveal a limit.</summary>
    public bool HasMetLimit { get; private set; }

    /// <summary>The bytes that were delivered in the two seconds or so before the last event.</summary>
    public double RecentBytes { get; private set; }

    /// <summary>Notes the end of an idle period, which does not count.</summary>
    public void OnBusy()
    {
        var now = clock.GetTimestamp();
        AgeRecentBytes(now);
        _busySince = now;
    }

    /// <summary>Notes the end of a transfer.</summary>
    /// <param name="bytes">The delivered bytes; 0 after a timeout.</param>
    /// <param name="seconds">The transfer's duration.</param>
    /// <param name="wasLoaded">Whether enough bytes were in flight to explain a delay.</param>
    public void Add(long bytes, double seconds, bool wasLoaded)
    {
        var now = clock.GetTimestamp();
        seconds = Math.Max(seconds, 0.001);
        var weight = Math.Exp(-clock.GetElapsedTime(_sampledAt, now).TotalSeconds / (2 * Math.Max(1, seconds)));
        AgeRecentBytes(now);
        RecentBytes += bytes;
        _bytes = (_bytes * weight) + bytes;
        _busySeconds = Math.Max(seconds, (_busySeconds * weight) + clock.GetElapsedTime(_busySince, now).TotalSeconds);
        _sampledAt = _busySince = now;
        var measured = Math.Max(_bytes / _busySeconds, bytes / seconds);
        if (seconds > QuickSeconds && wasLoaded)
        {
            HasMetLimit = true;
            BytesPerSecond = Math.Max(measured, MinBytesPerSecond);
        }
        else if (measured > BytesPerSecond)
        {
            // A traffic shaper lets a single burst pass at full speed.
            BytesPerSecond = HasMetLimit ? Math.Min(measured, 2 * BytesPerSecond) : measured;
        }
    }

    private void AgeRecentBytes(long now) =>
        RecentBytes *= Math.Exp(-clock.GetElapsedTime(_busySince, now).TotalSeconds / RecentSeconds);
}
