using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Offsets of partitions. Each request goes to the partition's leader.</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>Stands for the offset of the first record.</summary>
    public const long Earliest = -2;

    /// <summary>Stands for the offset that the next record will get (the high watermark).</summary>
    public const long Latest = -1;

    private const int NoReplica = -1;

    /// <summary>Whether look-ups end at the last stable offset.</summary>
    public bool IsReadCommitted { get; init; }

    /// <summary>Looks up an offset of each partition.</summary>
    /// <param name="partitions">
    /// For each partition <see cref="Earliest"/>, <see cref="Latest"/>, or a time in milliseconds since 1970, which
    /// finds the first record that is not older.
    /// </param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <returns>The offset or error of each partition. The offset is -1 if all records are older.</returns>
    public async Task<IReadOnlyDictionary<TopicPartition, FoundOffset>> ListOffsetsAsync(
        IReadOnlyDictionary<TopicPartition, long> partitions, CancellationToken cancellationToken)
    {
        var answered = new Dictionary<TopicPartition, FoundOffset>();
        var found = new Dictionary<TopicPartition, long>();
        var outcomes = await ForEachAsync([.. partitions.Keys], AskAsync, cancellationToken);
        foreach (var (partition, error) in outcomes)
        {
            answered[partition] = new FoundOffset(found.GetValueOrDefault(partition, -1), error);
        }

        return answered;

        async Task<Outcome<TopicPartition>[]> AskAsync(TopicPartition[] left, CancellationToken token)
        {
            var metadata = await client.MetadataAsync(ByTopic(left, (topic, _) => topic), token);
            var answers = new List<Outcome<TopicPartition>>();
            foreach (var ofLeader in LeadersOf(left, metadata, answers))
            {
                var connection = await client.NodeAsync(ofLeader.Key, token);
                answers.AddRange(await ListOffsetsAsync(connection, ofLeader.Value, partitions, found, token));
            }

            return [.. answers];
        }
    }

    /// <summary>Looks up the same kind of offset for several partitions.</summary>
    public Task<IReadOnlyDictionary<TopicPartition, FoundOffset>> ListOffsetsAsync(
        IEnumerable<TopicPartition> partitions, long timestamp, CancellationToken cancellationToken)
    {
        var timestamps = new Dictionary<TopicPartition, long>();
        foreach (var partition in partitions)
        {
            timestamps[partition] = timestamp;
        }

        return ListOffsetsAsync(timestamps, cancellationToken);
    }

    /// <summary>Deletes the records of each partition before an offset.</summary>
    public Task<Outcome<TopicPartition>[]> DeleteRecordsAsync(
        IReadOnlyDictionary<TopicPartition, long> offsets, CancellationToken cancellationToken)
    {
        return ForEachAsync<TopicPartition>([.. offsets.Keys], AskAsync, cancellationToken);

        async Task<Outcome<TopicPartition>[]> AskAsync(TopicPartition[] left, CancellationToken token)
        {
            var metadata = await client.MetadataAsync(ByTopic(left, (topic, _) => topic), token);
            var answers = new List<Outcome<TopicPartition>>();
            foreach (var (leader, led) in LeadersOf(left, metadata, answers))
            {
                var request = new DeleteRecordsRequest
                {
                    TimeoutMs = TimeoutMs,
                    Topics = ByTopic(led, (topic, partitions) => new DeleteRecordsRequest.DeleteRecordsTopic
                    {
                        Name = topic,
                        Partitions = Array.ConvertAll(partitions, partition =>
                            new DeleteRecordsRequest.DeleteRecordsPartition { PartitionIndex = partition.Partition, Offset = offsets[partition] }),
                    }),
                };
                var connection = await client.NodeAsync(leader, token);
                var response = await connection.AskAsync<DeleteRecordsRequest, DeleteRecordsResponse>(
                    request, connection.VersionOf<DeleteRecordsRequest>(), token);
                foreach (var topic in response.Topics)
                {
                    foreach (var answer in topic.Partitions)
                    {
                        var reason = answer.ErrorCode == ErrorCode.PolicyViolation ? "the topic's cleanup.policy does not have delete" : null;
                        answers.Add(new(new TopicPartition(topic.Name, answer.PartitionIndex), KafkaError.Of(answer.ErrorCode, reason)));
                    }
                }
            }

            return [.. answers];
        }
    }

    /// <summary>Groups partitions by the id of the broker that leads them.</summary>
    /// <param name="partitions">The partitions.</param>
    /// <param name="metadata">The metadata with the leaders.</param>
    /// <param name="failures">Gets the partitions without a leader.</param>
    private static Dictionary<int, List<TopicPartition>> LeadersOf(
        TopicPartition[] partitions, ClusterMetadata metadata, List<Outcome<TopicPartition>> failures)
    {
        var byLeader = new Dictionary<int, List<TopicPartition>>();
        foreach (var partition in partitions)
        {
            try
            {
                var leader = metadata.LeaderOf(partition.Topic, partition.Partition);
                if (!byLeader.TryGetValue(leader, out var led))
                {
                    byLeader.Add(leader, led = []);
                }

                led.Add(partition);
            }
            catch (KafkaClientException failure)
            {
                failures.Add(new Outcome<TopicPartition>(partition, failure.Error));
            }
        }

        return byLeader;
    }

    private async Task<List<Outcome<TopicPartition>>> ListOffsetsAsync(
        KafkaConnection connection,
        List<TopicPartition> asked,
        IReadOnlyDictionary<TopicPartition, long> timestamps,
        Dictionary<TopicPartition, long> found,
        CancellationToken cancellationToken)
    {
        var request = new ListOffsetsRequest
        {
            ReplicaId = NoReplica,
            IsolationLevel = IsReadCommitted ? (sbyte)1 : (sbyte)0,
            Topics = ByTopic(asked, (topic, partitions) => new ListOffsetsRequest.ListOffsetsTopic
            {
                Name = topic,
                Partitions = Array.ConvertAll(partitions, partition => new ListOffsetsRequest.ListOffsetsPartition
                {
                    PartitionIndex = partition.Partition,
                    Timestamp = timestamps[partition],
                }),
            }),
        };
        var version = connection.VersionOf<ListOffsetsRequest>();
        var response = await connection.AskAsync<ListOffsetsRequest, ListOffsetsResponse>(request, version, cancellationToken);
        var answers = new List<Outcome<TopicPartition>>();
        foreach (var topic in response.Topics)
        {
            foreach (var answer in topic.Partitions)
            {
                var partition = new TopicPartition(topic.Name, answer.PartitionIndex);
                answers.Add(new Outcome<TopicPartition>(partition, KafkaError.Of(answer.ErrorCode)));
                if (answer.ErrorCode == ErrorCode.None)
                {
                    found[partition] = answer.Offset;
                }
            }
        }

        return answers;
    }
}
