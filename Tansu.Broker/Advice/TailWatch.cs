using Tansu.Broker.Requests;
using Tansu.Domain;

namespace Tansu.Broker.Advice;

/// <summary>
/// Finds a topic whose bytes make the log store of tiered storage slow for all producers, and advises
/// <c>tansu.bypass.log.store</c>. Thread-safe.
/// </summary>
internal sealed class TailWatch(ClientAdvice advice, TimeProvider clock)
{
    /// <summary>A log store takes less than this without effort.</summary>
    private const double BulkBytesPerSecond = 5e6;

    /// <summary>Advice needs this many periods in a row, so that a checkpoint or a burst causes none.</summary>
    private const int Periods = 2;

    private const int MaxTopics = 1000;

    private static readonly TimeSpan Period = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan SlowTime = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, long> _bytes = [];
    private long _periodAt = clock.GetTimestamp();
    private int _requests;
    private int _slowRequests;
    private string? _suspect;
    private int _streak;
    private bool _isAdviceDue;

    /// <summary>Notes a produce request that has gone through the log store, with its first topic.</summary>
    public void Note(RequestContext context, string topic, int requestBytes, TimeSpan latency)
    {
        lock (_lock)
        {
            _requests++;
            _slowRequests += latency > SlowTime ? 1 : 0;
            if (_bytes.Count < MaxTopics || _bytes.ContainsKey(topic))
            {
                _bytes[topic] = _bytes.GetValueOrDefault(topic) + requestBytes;
            }

            if (clock.GetElapsedTime(_periodAt) is var elapsed && elapsed >= Period)
            {
                EndPeriod(elapsed);
            }

            if (!_isAdviceDue || topic != _suspect)
            {
                return;
            }

            _isAdviceDue = false;
        }

        advice.Give(
            context,
            "producer",
            $"writes so much to topic {topic} that the log store delays all producers.",
            $"Set {TopicConfig.BypassLogStore}=true on that topic, if its records may take as long as the data store.");
    }

    private void EndPeriod(TimeSpan elapsed)
    {
        var (topic, bytes) = _bytes.MaxBy(static one => one.Value);
        var isCause = _slowRequests * 100L >= _requests
            && bytes >= BulkBytesPerSecond * elapsed.TotalSeconds
            && bytes * 2 >= _bytes.Values.Sum();
        _streak = !isCause ? 0 : topic == _suspect ? _streak + 1 : 1;
        _suspect = topic;
        _isAdviceDue = _streak >= Periods;
        _periodAt = clock.GetTimestamp();
        _requests = 0;
        _slowRequests = 0;
        _bytes.Clear();
    }
}
