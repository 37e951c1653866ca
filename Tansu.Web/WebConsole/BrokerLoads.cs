using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Web.WebConsole;

/// <summary>
/// Measures this broker's load, tells it to the consoles of linked brokers, and asks for theirs. Safe for any thread.
/// </summary>
internal sealed class BrokerLoads : IDisposable
{
    private const string Service = "load";

    /// <summary>The time between two samples. Rates are those of the last one or two intervals.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    /// <summary>A broker that has not answered after this time is left out.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    private readonly BrokerCore _broker;
    private readonly ApiTable _apis;
    private readonly ITimer _timer;
    private volatile Sample _older;
    private volatile Sample _newer;

    /// <summary>Begins to take samples, and to answer other brokers.</summary>
    public BrokerLoads(BrokerCore broker, ApiTable apis)
    {
        (_broker, _apis) = (broker, apis);
        _older = _newer = Take();
        _timer = broker.TimeProvider.CreateTimer(_ => (_older, _newer) = (_newer, Take()), null, Interval, Interval);
        broker.Cluster.Peers?.Serve(Service, (_, _) => Task.FromResult(Describe(isSelf: false)));
    }

    /// <summary>Returns a JSON object for this broker and for each linked one that answers, by their nodes.</summary>
    public async Task<ILookup<int, ReadOnlyMemory<byte>>> AskAllAsync()
    {
        var asked = new List<(int NodeId, Task<ReadOnlyMemory<byte>> Answer)>
        {
            (_broker.Cluster.Self.Id, Task.FromResult(Describe(isSelf: true))),
        };
        if (_broker.Cluster.Peers is { } peers)
        {
            asked.AddRange(peers.Linked.OrderBy(static peer => peer.Card.Id).Select(
                peer => (peer.Card.NodeId, peers.CallAsync(peer, Service, ReadOnlyMemory<byte>.Empty, Patience))));
        }

        await Task.WhenAll(asked.Select(static one => one.Answer)).Settled();
        return asked.Where(static one => one.Answer.IsCompletedSuccessfully)
            .ToLookup(static one => one.NodeId, static one => one.Answer.Result);
    }

    /// <summary>Takes no more samples.</summary>
    public void Dispose() => _timer.Dispose();

    private Sample Take() => new(
        _broker.TimeProvider.GetTimestamp(),
        _broker.Produced.Bytes,
        _broker.Fetched.Bytes,
        _apis.All.Sum(static handler => handler.RequestCount));

    private ReadOnlyMemory<byte> Describe(bool isSelf)
    {
        var (then, now) = (_older, Take());
        var seconds = Math.Max(1, _broker.TimeProvider.GetElapsedTime(then.At, now.At).TotalSeconds);
        return JsonOutput.ObjectBytes(json =>
        {
            json.WriteBoolean("self", isSelf);
            json.WriteString("rack", _broker.Settings.Get(BrokerFlags.Rack));
            json.WriteBoolean("writesCatalog", _broker.Cluster.Logs.First().IsWriter);
            json.WriteNumbers(
                "writesShards", from shard in _broker.Cluster.Shards where shard.Replica.IsWriter select shard.Index);
            json.WriteNumber("bytesInPerSecond", Math.Round((now.BytesIn - then.BytesIn) / seconds));
            json.WriteNumber("bytesOutPerSecond", Math.Round((now.BytesOut - then.BytesOut) / seconds));
            json.WriteNumber("requestsPerSecond", Math.Round((now.Requests - then.Requests) / seconds, 1));
        });
    }

    private sealed record Sample(long At, long BytesIn, long BytesOut, long Requests);
}
