using System.Diagnostics;
using System.Globalization;

namespace Tansu.Tool.Perf;

/// <summary>Counts the records of several clients, and prints their speed every second.</summary>
/// <param name="progress">Gets a line each second.</param>
internal sealed class PerfMeter(TextWriter progress)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly LatencyHistogram _recent = new();
    private long _startedAt = Stopwatch.GetTimestamp();
    private long _lastAt;
    private long _toldAt;
    private long _toldRecords;
    private long _toldBytes;

    /// <summary>The number of records.</summary>
    public long Records { get; private set; }

    /// <summary>The number of bytes.</summary>
    public long Bytes { get; private set; }

    /// <summary>The latencies of the records.</summary>
    public LatencyHistogram Latency { get; } = new();

    /// <summary>The time from the start to the last record, in seconds; never zero.</summary>
    public double Seconds => Math.Max(1e-6, Stopwatch.GetElapsedTime(_startedAt, _lastAt).TotalSeconds);

    /// <summary>Starts to count.</summary>
    public void Start()
    {
        lock (_lock)
        {
            _startedAt = _toldAt = _lastAt = Stopwatch.GetTimestamp();
        }
    }

    /// <summary>Adds records with their latency, in ticks of <see cref="Stopwatch"/>.</summary>
    public void Add(long records, long bytes, long ticks)
    {
        lock (_lock)
        {
            Records += records;
            Bytes += bytes;
            _recent.Add((long)(ticks * 1e6 / Stopwatch.Frequency), Math.Max(1, records));
            _lastAt = Stopwatch.GetTimestamp();
        }
    }

    /// <summary>Adds the latencies since the last line of progress to the total.</summary>
    public void Finish()
    {
        lock (_lock)
        {
            Latency.TakeFrom(_recent);
        }
    }

    /// <summary>Prints a line every second until it is cancelled.</summary>
    public async Task ReportAsync(CancellationToken cancellationToken)
    {
        using var timer = new PeriodicTimer(Interval);
        try
        {
            while (await timer.WaitForNextTickAsync(cancellationToken))
            {
                await progress.WriteLineAsync(Line());
            }
        }
        catch (OperationCanceledException)
        {
            // The summary follows.
        }
    }

    /// <summary>Formats latencies, such as `p50 1.2 ms, p95 3 ms, p99 4 ms, max 7 ms`.</summary>
    public static string Describe(LatencyHistogram latency) => string.Create(
        CultureInfo.InvariantCulture,
        $"p50 {latency.PercentileMs(0.5):0.##} ms, p95 {latency.PercentileMs(0.95):0.##} ms, p99 {latency.PercentileMs(0.99):0.##} ms, max {latency.MaxMs:0.##} ms");

    private string Line()
    {
        lock (_lock)
        {
            var now = Stopwatch.GetTimestamp();
            var seconds = Math.Max(1e-6, Stopwatch.GetElapsedTime(_toldAt, now).TotalSeconds);
            var line = string.Create(
                CultureInfo.InvariantCulture,
                $"{Records} records, {(Records - _toldRecords) / seconds:F0} records/s, {(Bytes - _toldBytes) / seconds / 1e6:F1} MB/s, {Describe(_recent)}");
            Latency.TakeFrom(_recent);
            _toldAt = now;
            _toldRecords = Records;
            _toldBytes = Bytes;
            return line;
        }
    }
}
