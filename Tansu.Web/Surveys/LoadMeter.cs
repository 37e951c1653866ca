using Tansu.Client.Operations;
using Tansu.Engine;

namespace Tansu.Web.Surveys;

/// <summary>A broker's counters since its start, at a timestamp.</summary>
internal sealed record LoadSample(long At, long BytesIn, long BytesOut, long Requests);

/// <summary>Measures this broker's load over the last one or two intervals. Safe for any thread.</summary>
internal sealed class LoadMeter(Cluster cluster, string? rack, Func<LoadSample> sample, TimeProvider clock)
{
    private volatile LoadSample _older = sample();
    private volatile LoadSample _newer = sample();

    /// <summary>Ends an interval.</summary>
    public void Roll()
    {
        _older = _newer;
        _newer = sample();
    }

    /// <summary>Reports the load, for this broker's console or for that of another.</summary>
    public LoadReport Report(bool isSelf)
    {
        var (then, now) = (_older, sample());
        var seconds = Math.Max(1, clock.GetElapsedTime(then.At, now.At).TotalSeconds);
        return new(
            isSelf,
            rack,
            cluster.Logs.First().IsWriter,
            [.. from shard in cluster.Shards where shard.Replica.IsWriter select shard.Index],
            Math.Round((now.BytesIn - then.BytesIn) / seconds),
            Math.Round((now.BytesOut - then.BytesOut) / seconds),
            Math.Round((now.Requests - then.Requests) / seconds, 1));
    }
}
