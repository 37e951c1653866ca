using System.Diagnostics;
using Tansu.Client;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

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
                var share = Math.Min(1, _offsets / _allOffsets);
                _output.Notice($"{_activity}: {ValueText.Progress(share, _bytes, seconds)}");
            }
        }
    }
}
