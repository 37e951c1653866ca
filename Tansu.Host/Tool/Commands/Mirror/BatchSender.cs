using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Host.Commands.Mirror;

/// <summary>Sends finished batches to the leaders of their partitions, without retries. For a single lane.</summary>
internal sealed class BatchSender(KafkaClient client, short acks)
{
    // Version 13 and later name topics by their ids.
    private const short HighestVersion = 12;

    private readonly Dictionary<string, ClusterMetadata> _metadata = [];

    /// <summary>Passes on the answer for each partition.</summary>
    public static async Task ReceiveAsync(List<Task<ProduceResponse>> responses, Action<TopicPartition, ProduceResponse.PartitionProduceResponse> take)
    {
        foreach (var topic in (await Task.WhenAll(responses)).SelectMany(response => response.Responses))
        {
            Array.ForEach(topic.PartitionResponses, answer => take(new TopicPartition(topic.Name, answer.Index), answer));
        }
    }

    /// <summary>Sends the requests after those of earlier calls, and does not wait for the responses.</summary>
    public async Task<List<Task<ProduceResponse>>> SendAsync(Dictionary<TopicPartition, List<ReadOnlyMemory<byte>>> records)
    {
        var byLeader = new Dictionary<KafkaConnection, List<TopicPartition>>();
        foreach (var partition in records.Keys)
        {
            if (!_metadata.TryGetValue(partition.Topic, out var metadata))
            {
                _metadata[partition.Topic] = metadata = await client.MetadataAsync([partition.Topic], CancellationToken.None);
            }

            var leader = await client.NodeAsync(metadata.LeaderOf(partition.Topic, partition.Partition), CancellationToken.None);
            byLeader.TryAdd(leader, []);
            byLeader[leader].Add(partition);
        }

        var responses = new List<Task<ProduceResponse>>();
        foreach (var (leader, led) in byLeader)
        {
            foreach (var some in led.Chunk(CopiedBatches.MaxPartitions))
            {
                var request = new ProduceRequest
                {
                    Acks = acks,
                    TimeoutMs = (int)client.Options.Timeout.TotalMilliseconds,
                    TopicData = KafkaAdmin.ByTopic(some, (topic, partitions) => new ProduceRequest.TopicProduceData
                    {
                        Name = topic,
                        PartitionData = Array.ConvertAll(partitions, partition => new ProduceRequest.PartitionProduceData
                        {
                            Index = partition.Partition,
                            Records = new RecordBytes([.. records[partition]], records[partition].Count),
                        }),
                    }),
                };
                responses.Add(leader.AskAsync<ProduceRequest, ProduceResponse>(request, leader.VersionOf<ProduceRequest>(HighestVersion), CancellationToken.None));
            }
        }

        return responses;
    }
}
