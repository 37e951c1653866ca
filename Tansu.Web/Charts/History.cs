using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Engine;

namespace Tansu.Web.Charts;

/// <summary>Keeps this broker's counters of the last hour in 70 kB, without the store. Safe for any thread.</summary>
internal sealed class History : IDisposable
{
    public const int MaxSamples = 720;
    public const int IntervalMs = 5000;

    /// <summary>The names of a sample's values. The time comes first.</summary>
    public static readonly string[] Columns =
        ["timeMs", "recordsIn", "recordsOut", "bytesIn", "bytesOut", "commits", "commitMicroseconds", "errors"];

    private readonly Queue<long[]> _samples = [];
    private readonly Lock _lock = new();
    private readonly Cluster _cluster;
    private readonly RecordTraffic _produced;
    private readonly RecordTraffic _fetched;
    private readonly StoreMeasures? _measures;
    private readonly TimeProvider _clock;
    private readonly ApiTable _apis;
    private readonly ITimer _timer;

    /// <summary>Begins to take samples.</summary>
    public History(
        Cluster cluster,
        RecordTraffic produced,
        RecordTraffic fetched,
        StoreMeasures? measures,
        TimeProvider clock,
        ApiTable apis)
    {
        _cluster = cluster;
        _produced = produced;
        _fetched = fetched;
        _measures = measures;
        _clock = clock;
        _apis = apis;
        _timer = _clock.CreateTimer(_ => Keep(), null, TimeSpan.Zero, TimeSpan.FromMilliseconds(IntervalMs));
    }

    /// <summary>Returns the samples, oldest first. The last one is current.</summary>
    public long[][] Read()
    {
        lock (_lock)
        {
            return [.. _samples, Sample()];
        }
    }

    /// <summary>Takes no more samples.</summary>
    public void Dispose() => _timer.Dispose();

    private void Keep()
    {
        lock (_lock)
        {
            _samples.Enqueue(Sample());
            if (_samples.Count > MaxSamples)
            {
                _samples.Dequeue();
            }
        }
    }

    private long[] Sample()
    {
        long commits = 0, commitMicroseconds = 0, errors = 0;
        foreach (var log in _cluster.Logs)
        {
            commits += log.Commits.Latency.Cumulated()[^1];
            commitMicroseconds += log.Commits.Latency.Sum;
        }

        // Other APIs have errors in their usual course, such as REBALANCE_IN_PROGRESS.
        foreach (var handler in _apis.All.Where(static handler => handler.ApiKey is ApiKeys.Produce or ApiKeys.Fetch))
        {
            foreach (var (_, count) in handler.ErrorCounts)
            {
                errors += count;
            }
        }

        foreach (var kind in StoreMeasures.Kinds)
        {
            errors += _measures?.Of(kind).Errors ?? 0;
        }

        return
        [
            _clock.NowMs(), _produced.Records, _fetched.Records, _produced.Bytes, _fetched.Bytes,
            commits, commitMicroseconds, errors,
        ];
    }
}
