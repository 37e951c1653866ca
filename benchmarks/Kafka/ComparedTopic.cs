using System.Diagnostics;
using System.Net.Sockets;
using Tansu.Codec.Messages;

namespace Tansu.Benchmarks;

/// <summary>A topic on one of the compared brokers.</summary>
internal sealed record ComparedTopic(OtherProcess Broker, string Name, int Partitions)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    /// <summary>Creates a topic, as soon as the broker has started, and waits until all its partitions serve.</summary>
    public static ComparedTopic Create(
        OtherProcess broker, string name, int partitions, params (string Name, string Value)[] configs)
    {
        var topic = new ComparedTopic(broker, name, partitions);
        Retry(() => new LimitRun(broker, 0).CreateTopics([name], partitions, configs));
        Retry(() => topic.EndOffsets());
        return topic;
    }

    /// <summary>Asks for the next offset of each partition.</summary>
    public long[] EndOffsets()
    {
        var partitions = Enumerable.Range(0, Partitions).Select(static index => new ListOffsetsRequest.ListOffsetsPartition { PartitionIndex = index, Timestamp = -1 });
        var request = new ListOffsetsRequest { ReplicaId = -1, Topics = [new() { Name = Name, Partitions = [.. partitions] }] };
        var response = new LimitRun(Broker, 0).Ask<ListOffsetsRequest, ListOffsetsResponse>(request, version: 2);
        MessageFrames.Check(response);
        return [.. response.Topics[0].Partitions.OrderBy(static partition => partition.PartitionIndex).Select(static partition => partition.Offset)];
    }

    private static void Retry(Action ask)
    {
        for (var clock = Stopwatch.StartNew(); ; Thread.Sleep(50))
        {
            try
            {
                ask();
                return;
            }
            catch (Exception failure) when (failure is SocketException or InvalidOperationException && clock.Elapsed < Patience)
            {
                // The broker does not listen yet, or a partition has no leader yet.
            }
        }
    }
}
