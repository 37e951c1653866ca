using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Tool.Mirror;

/// <summary>Sends finished batches to the leaders of their partitions, without retries. For a single lane.</summary>
internal sealed class BatchSender(MirrorSide target, KafkaClient client, short acks)
{
    // Version 13 and later name topics by their ids.
    private const short HighestVersion = 12;

    private readonly Dictionary<string, ClusterMetadata> _metadata = [];
    private readonly List<Task> _unanswered = [];

    /// <summary>Passes on the answer for each partition.</summary>
    public static async Task ReceiveAsync(List<Task<ProduceResponse>> responses, Action<TopicPartition, ProduceResponse.PartitionProduceResponse> take)
    {
        foreach (var topic in (await Task.WhenAll(responses)).SelectMany(response => response.Responses))
        {
            Array.ForEach(topic.PartitionResponses, answer => take(new TopicPartition(topic.Name, answer.Index), answer));
        }
    }

    /// <summary>Sends requests after those of earlier calls. Waits only for those of an untried size.</summary>
    /// <param name="records">The bytes for each partition.</param>
    /// <param name="isOneBatch">Whether the records cannot be split into smaller requests.</param>
    public async Task<List<Task<ProduceResponse>>> SendAsync(
        Dictionary<TopicPartition, List<ReadOnlyMemory<byte>>> records, bool isOneBatch = false)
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
                Task<ProduceResponse> Ask() => leader.AskAsync<ProduceRequest, ProduceResponse>(
                    request, leader.VersionOf<ProduceRequest>(HighestVersion), CancellationToken.None);

                var bytes = some.Sum(partition => records[partition].Sum(piece => (long)piece.Length));
                responses.Add(target.Limit.IsUntried(bytes)
                    ? Task.FromResult(await TrySizeAsync(Ask, bytes, isOneBatch ? some[0] : null))
                    : Ask());
                _unanswered.RemoveAll(response => response.IsCompleted);
                _unanswered.Add(responses[^1]);
            }
        }

        return responses;
    }

    /// <summary>Sends a request alone, so that a lost connection is not blamed on its neighbours.</summary>
    private async Task<ProduceResponse> TrySizeAsync(Func<Task<ProduceResponse>> ask, long bytes, TopicPartition? only)
    {
        await Task.WhenAll(_unanswered);
        string reason;
        try
        {
            var response = await ask();
            var answers = response.Responses.SelectMany(topic => topic.PartitionResponses).ToList();
            if (answers.Count == 0 || answers.Exists(answer => answer.ErrorCode != ErrorCode.MessageTooLarge))
            {
                target.Limit.NoteAnswer(bytes);
                return response;
            }

            reason = answers[0].ErrorMessage ?? "raise max.message.bytes with --config";
        }
        catch (KafkaClientException failure) when (failure is { IsRetriable: true, Error: null })
        {
            if (!target.Limit.NoteLoss(only))
            {
                throw;
            }

            reason = "it closes the connection each time. Raise socket.request.max.bytes or --max-request-bytes there";
        }

        if (only is not null)
        {
            throw target.FailTopic(
                only.Topic,
                $"a batch of {bytes} bytes in partition {only.Partition} is too large for the target: {reason}");
        }

        var message = $"a request of {bytes} bytes is too large for the target: {reason}";
        throw target.Limit.Shrink(bytes)
            ? target.Setback(message)
            : new KafkaClientException(message, isRetriable: false);
    }
}
