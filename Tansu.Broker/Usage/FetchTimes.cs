using System.Collections.Concurrent;

namespace Tansu.Broker.Usage;

/// <summary>
/// Remembers when clients last fetched each topic from this broker, which is the only trace of a consumer without a
/// group. Safe for any thread.
/// </summary>
internal sealed class FetchTimes(TimeProvider clock)
{
    /// <summary>A larger table keeps only the topics that are being read.</summary>
    private const int MaxTopics = 10_000;

    private const long ReadingMs = 60_000;

    /// <summary>A time is renewed only after this interval, so that most fetches take no lock.</summary>
    private const long PrecisionMs = 250;

    private readonly ConcurrentDictionary<string, long> _timesMs = [];
    private readonly long _startedAt = clock.GetTimestamp();

    /// <summary>The time since the broker's start, before which no fetch is known.</summary>
    public long WatchedMs => (long)clock.GetElapsedTime(_startedAt).TotalMilliseconds;

    private long NowMs => clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Notes a fetch of an existing topic, with or without records.</summary>
    public void Note(string topic)
    {
        var nowMs = NowMs;
        if (!_timesMs.TryGetValue(topic, out var lastMs) || nowMs - lastMs >= PrecisionMs)
        {
            _timesMs[topic] = nowMs;
        }
    }

    /// <summary>The time since each topic's last fetch.</summary>
    public Dictionary<string, long> AgesMs()
    {
        var nowMs = NowMs;
        return _timesMs.ToDictionary(static one => one.Key, one => Math.Max(0, nowMs - one.Value));
    }

    /// <summary>Makes room in a full table.</summary>
    public void Roll()
    {
        if (_timesMs.Count > MaxTopics)
        {
            var oldestMs = NowMs - ReadingMs;
            foreach (var idle in _timesMs.Where(one => one.Value < oldestMs))
            {
                _timesMs.TryRemove(idle);
            }
        }
    }
}
