using System.Text.Json;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Tool.Terminal;

namespace Tansu.Web.WebConsole;

/// <summary>Keeps this broker's counters of the last hour in 70 kB, without the store. Safe for any thread.</summary>
internal sealed class History : IDisposable
{
    private const int MaxSamples = 720;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);
    private static readonly string[] Columns = ["timeMs", "recordsIn", "recordsOut", "bytesIn", "bytesOut", "commits", "commitMicroseconds", "errors"];

    private readonly Queue<long[]> _samples = [];
    private readonly Lock _lock = new();
    private readonly BrokerCore _broker;
    private readonly ApiTable _apis;
    private readonly ITimer _timer;

    /// <summary>Begins to take samples.</summary>
    public History(BrokerCore broker, ApiTable apis)
    {
        _broker = broker;
        _apis = apis;
        _timer = broker.TimeProvider.CreateTimer(_ => Keep(), null, TimeSpan.Zero, Interval);
    }

    /// <summary>Writes an array for each counter. The last elements are of this moment.</summary>
    public void Write(Utf8JsonWriter json)
    {
        long[][] samples;
        lock (_lock)
        {
            samples = [.. _samples, Sample()];
        }

        json.WriteStartObject("history");
        for (var column = 0; column < Columns.Length; column++)
        {
            json.WriteArray(Columns[column], samples, sample => json.WriteNumberValue(sample[column]));
        }

        json.WriteEndObject();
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
        foreach (var log in _broker.Cluster.Logs)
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
            errors += _broker.StoreMeasures?.Of(kind).Errors ?? 0;
        }

        var (produced, fetched) = (_broker.Produced, _broker.Fetched);
        return [_broker.NowMs, produced.Records, fetched.Records, produced.Bytes, fetched.Bytes, commits, commitMicroseconds, errors];
    }
}
