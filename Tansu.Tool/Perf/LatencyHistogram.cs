using System.Numerics;

namespace Tansu.Tool.Perf;

/// <summary>Counts durations, each with a precision of two per cent. Not safe for several threads.</summary>
internal sealed class LatencyHistogram
{
    // There is a bucket for each microsecond up to 128, then 64 buckets for each doubling.
    private const int PreciseBits = 6;
    private const int MostDoublings = 36;

    private readonly long[] _counts = new long[(MostDoublings + 2) << PreciseBits];
    private long _maxMicroseconds;
    private double _sumMicroseconds;

    /// <summary>The number of durations.</summary>
    public long Count { get; private set; }

    /// <summary>The longest duration, in milliseconds.</summary>
    public double MaxMs => _maxMicroseconds / 1000.0;

    /// <summary>The mean duration, in milliseconds; 0 if there are none.</summary>
    public double MeanMs => Count == 0 ? 0 : _sumMicroseconds / Count / 1000;

    /// <summary>Adds a duration for a number of records.</summary>
    public void Add(long microseconds, long records)
    {
        microseconds = Math.Max(0, microseconds);
        _counts[BucketOf(microseconds)] += records;
        _maxMicroseconds = Math.Max(_maxMicroseconds, microseconds);
        _sumMicroseconds += (double)microseconds * records;
        Count += records;
    }

    /// <summary>Returns a percentile of the durations, in milliseconds; 0 if there are none.</summary>
    /// <param name="share">The share of durations that are not longer, such as 0.99.</param>
    public double PercentileMs(double share)
    {
        var wanted = (long)Math.Ceiling(share * Count);
        var seen = 0L;
        for (var bucket = 0; bucket < _counts.Length; bucket++)
        {
            seen += _counts[bucket];
            if (seen >= wanted && seen > 0)
            {
                return Math.Min(UpperOf(bucket), _maxMicroseconds) / 1000.0;
            }
        }

        return 0;
    }

    /// <summary>Adds all durations of another histogram, and empties that one.</summary>
    public void TakeFrom(LatencyHistogram other)
    {
        for (var bucket = 0; bucket < _counts.Length; bucket++)
        {
            _counts[bucket] += other._counts[bucket];
        }

        _maxMicroseconds = Math.Max(_maxMicroseconds, other._maxMicroseconds);
        _sumMicroseconds += other._sumMicroseconds;
        Count += other.Count;
        Array.Clear(other._counts);
        other._maxMicroseconds = 0;
        other._sumMicroseconds = 0;
        other.Count = 0;
    }

    private static int BucketOf(long microseconds)
    {
        var doublings = Math.Clamp(BitOperations.Log2((ulong)microseconds | 1) - PreciseBits, 0, MostDoublings);
        return (doublings << PreciseBits) + (int)Math.Min(microseconds >> doublings, (2 << PreciseBits) - 1);
    }

    private static long UpperOf(int bucket)
    {
        var doublings = Math.Max(0, (bucket >> PreciseBits) - 1);
        return ((bucket - (doublings << PreciseBits) + 1L) << doublings) - 1;
    }
}
