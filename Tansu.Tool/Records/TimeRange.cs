using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Records;

/// <summary>
/// Selects records by the times of `--from` and `--until`. Timestamps need not rise with offsets, so reading starts at
/// the first record that is new enough, and continues to the end.
/// </summary>
/// <remarks>
/// In a group, times only stand for offsets. The group would otherwise commit past records that were not printed.
/// </remarks>
internal sealed class TimeRange
{
    private readonly ConsumeTask _task;
    private readonly long? _sinceMs;
    private readonly long? _untilMs;

    /// <summary>Fixes the task's relative times.</summary>
    public TimeRange(ConsumeTask task, TimeProvider clock)
    {
        var nowMs = clock.GetUtcNow().ToUnixTimeMilliseconds();
        _task = task;
        _sinceMs = task.Group is null ? TimeOf(task.From, nowMs) : null;
        _untilMs = task.Group is null ? TimeOf(task.Until, nowMs) : null;
    }

    /// <summary>The position at which reading starts.</summary>
    public StartPosition From => _sinceMs is { } timeMs ? StartPosition.NewFromTime(timeMs) : _task.From;

    /// <summary>The position before which reading stops.</summary>
    public StartPosition Until => _untilMs is null ? _task.Until : StartPosition.FromEnd;

    /// <summary>The flags that have a time before now, written with the time that it stands for.</summary>
    public string[] FixedFlags =>
        [.. FixedFlag("--from", _task.From, _sinceMs), .. FixedFlag("--until", _task.Until, _untilMs)];

    /// <summary>Whether a timestamp is at or after `--from`, and before `--until`.</summary>
    public bool Contains(long timestampMs) => !(timestampMs < _sinceMs || IsTooNew(timestampMs));

    /// <summary>Whether a timestamp is at or after `--until`.</summary>
    public bool IsTooNew(long timestampMs) => timestampMs >= _untilMs;

    private static string[] FixedFlag(string flag, StartPosition position, long? timeMs) =>
        position.IsFromAgo && timeMs is { } fixedMs ? [$"{flag} {HistoryText.Moment(fixedMs)}"] : [];

    private static long? TimeOf(StartPosition position, long nowMs) => position switch
    {
        StartPosition.FromTime time => time.timestampMs,
        StartPosition.FromAgo ago => Math.Max(0, nowMs - ago.milliseconds),
        _ => null,
    };
}
