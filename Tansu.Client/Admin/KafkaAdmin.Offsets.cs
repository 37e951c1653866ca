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
        var found = new Dictionary<TopicPartition, long>();
        var outcomes = await AskLeadersAsync<ListOffsetsRequest, ListOffsetsResponse>(
            [.. partitions.Keys], RequestOf, OutcomesOf, cancellationToken);
        return outcomes.ToDictionary(
            one => one.Key, one => new FoundOffset(found.GetValueOrDefault(one.Key, -1), one.Error));

        ListOffsetsRequest RequestOf(List<TopicPartition> led) => new()
        {
            ReplicaId = NoReplica,
            IsolationLevel = IsReadCommitted ? (sbyte)1 : (sbyte)0,
            Topics = ByTopic(led, (topic, ofTopic) => new ListOffsetsRequest.ListOffsetsTopic
            {
                Name = topic,
                Partitions = Array.ConvertAll(ofTopic, partition => new ListOffsetsRequest.ListOffsetsPartition
                {
                    PartitionIndex = partition.Partition,
                    Timestamp = partitions[partition],
                }),
            }),
        };

        IEnumerable<Outcome<TopicPartition>> OutcomesOf(ListOffsetsResponse response) =>
            response.Topics.SelectMany(topic => topic.Partitions, (topic, answer) =>
            {
                var partition = new TopicPartition(topic.Name, answer.PartitionIndex);
                if (answer.ErrorCode == ErrorCode.None)
                {
                    found[partition] = answer.Offset;
                }

                return OutcomeOf(partition, answer.ErrorCode);
            });
    }

    /// <summary>Looks up the same kind of offset for several partitions.</summary>
    public Task<IReadOnlyDictionary<TopicPartition, FoundOffset>> ListOffsetsAsync(
        IEnumerable<TopicPartition> partitions, long timestamp, CancellationToken cancellationToken) =>
        ListOffsetsAsync(partitions.Distinct().ToDictionary(one => one, _ => timestamp), cancellationToken);

    /// <summary>Deletes the records of each partition before an offset.</summary>
    public Task<Outcome<TopicPartition>[]> DeleteRecordsAsync(
        IReadOnlyDictionary<TopicPartition, long> offsets, CancellationToken cancellationToken) => AskLeadersAsync(
        [.. offsets.Keys],
        led => new DeleteRecordsRequest
        {
            TimeoutMs = TimeoutMs,
            Topics = ByTopic(led, (topic, partitions) => new DeleteRecordsRequest.DeleteRecordsTopic
            {
                Name = topic,
                Partitions = Array.ConvertAll(partitions, partition => new DeleteRecordsRequest.DeleteRecordsPartition
                {
                    PartitionIndex = partition.Partition,
                    Offset = offsets[partition],
                }),
            }),
        },
        response => response.Topics.SelectMany(topic => topic.Partitions, (topic, answer) => OutcomeOf(
            new TopicPartition(topic.Name, answer.PartitionIndex),
            answer.ErrorCode,
            answer.ErrorCode == ErrorCode.PolicyViolation
                ? "the topic's cleanup.policy does not include delete, or the broker runs on a standby"
                : null)),
        cancellationToken);

    /// <summary>Sends each leader a request for its partitions. A partition without a leader gets an error.</summary>
    private Task<Outcome<TopicPartition>[]> AskLeadersAsync<TRequest, TResponse>(
        TopicPartition[] partitions,
        RequestFor<List<TopicPartition>, TRequest, TResponse> requestFor,
        Func<TResponse, IEnumerable<Outcome<TopicPartition>>> outcomesOf,
        CancellationToken cancellationToken)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        return ForEachAsync(partitions, AskAsync, cancellationToken);

        async Task<Outcome<TopicPartition>[]> AskAsync(TopicPartition[] left, CancellationToken token)
        {
            var metadata = await client.MetadataAsync(ByTopic(left, (topic, _) => topic), token);
            var answers = new List<Outcome<TopicPartition>>();
            var byLeader = new Dictionary<int, List<TopicPartition>>();
            foreach (var partition in left)
            {
                try
                {
                    var leader = metadata.LeaderOf(partition.Topic, partition.Partition);
                    (byLeader[leader] = byLeader.GetValueOrDefault(leader) ?? []).Add(partition);
                }
                catch (KafkaClientException failure)
                {
                    answers.Add(new(partition, failure.Error));
                }
            }

            foreach (var (leader, led) in byLeader)
            {
                var connection = await client.NodeAsync(leader, token);
                answers.AddRange(outcomesOf(await connection.AskAsync(requestFor(led), token)));
            }

            return [.. answers];
        }
    }
}
