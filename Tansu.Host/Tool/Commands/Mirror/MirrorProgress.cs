using System.Diagnostics;
using Tansu.Client;

namespace Tansu.Host.Commands.Mirror;

/// <summary>Tells once a second how far the reading of ranges is. Safe for several lanes.</summary>
internal sealed class MirrorProgress
{
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly Lock _lock = new();
    private readonly string _activity;
    private readonly CommandOutput _output;
    private readonly double _allOffsets;
    private long _offsets;
    private long _bytes;
    private double _toldAtSeconds;

    public MirrorProgress(string activity, List<OffsetRange> ranges, CommandOutput output)
    {
        (_activity, _output) = (activity, output);
        foreach (var range in ranges)
        {
            _allOffsets += Math.Max(0, range.Until - range.From);
        }
    }

    /// <summary>Describes the progress, with an estimate of the rest.</summary>
    /// <param name="share">The share of the offsets that is done, above 0 and up to 1.</param>
    /// <param name="bytes">The bytes so far.</param>
    /// <param name="seconds">The time so far.</param>
    public static string Describe(double share, long bytes, double seconds)
    {
        var left = Math.Ceiling(seconds * (1 - share) / share);
        var estimate = left < 120 ? $"{left:F0} s" : left < 7200 ? $"{left / 60:F0} min" : $"{left / 3600:F0} h";
        return $"{Math.Floor(100 * share):F0}%, {bytes / 1e6:F0} MB, {bytes / 1e6 / seconds:F0} MB/s, about {estimate} left";
    }

    public void Add(FetchedBatches fetched)
    {
        lock (_lock)
        {
            _offsets += fetched.Offsets;
            _bytes += fetched.Bytes;
            var seconds = _clock.Elapsed.TotalSeconds;
            if (seconds >= _toldAtSeconds + 1 && _offsets > 0)
            {
                _toldAtSeconds = seconds;
                _output.Notice($"{_activity}: {Describe(Math.Min(1, _offsets / _allOffsets), _bytes, seconds)}");
            }
        }
    }
}
