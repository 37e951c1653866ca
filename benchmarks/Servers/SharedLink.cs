using System.Diagnostics;

namespace Tansu.Benchmarks;

/// <summary>Computes the times of one direction of a network link, which its transfers share in turns.</summary>
internal sealed class SharedLink
{
    /// <summary>A turn lasts this many seconds at most.</summary>
    private const double Turn = 0.008;

    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly Lock _lock = new();
    private double _freeAt;

    /// <summary>Completes when the bytes would have passed. Slack lets a late caller catch up.</summary>
    public async Task CarryAsync(int bytes, double bytesPerSecond, double slackSeconds = 0)
    {
        // Count from the end of the last turn, since timers are late.
        var at = _clock.Elapsed.TotalSeconds - slackSeconds;
        for (var left = bytes / bytesPerSecond; left > 0; left -= Turn)
        {
            lock (_lock)
            {
                at = _freeAt = Math.Max(_freeAt, at) + Math.Min(left, Turn);
            }

            await Task.Delay(TimeSpan.FromSeconds(Math.Max(0, at - _clock.Elapsed.TotalSeconds)));
        }
    }
}
