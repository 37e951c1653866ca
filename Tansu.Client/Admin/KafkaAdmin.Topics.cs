using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Topics. Each request goes to the controller.</content>
internal sealed partial class KafkaAdmin
{
    private const short FirstWithDefaults = 4;
    private const short FirstWithTopicStates = 6;

    /// <summary>Creates topics.</summary>
    /// <param name="topics">
    /// The topics. -1 partitions or replicas mean the broker's default, and 1 before version 4 (KIP-464).
    /// </param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public Task<Outcome<string>[]> CreateTopicsAsync(
        CreateTopicsRequest.CreatableTopic[] topics, CancellationToken cancellationToken)
    {
        return ForEachAsync(Array.ConvertAll(topics, topic => topic.Name), AskAsync, cancellationToken);

        async Task<Outcome<string>[]> AskAsync(string[] names, CancellationToken token)
        {
            var connection = await client.ControllerAsync(token);
            var version = connection.VersionOf<CreateTopicsRequest>();
            var request = new CreateTopicsRequest
            {
                TimeoutMs = TimeoutMs,
                Topics = Array.ConvertAll(
                    Array.FindAll(topics, topic => names.AsSpan().Contains(topic.Name)),
                    topic => version < FirstWithDefaults ? WithoutDefaults(topic) : topic),
            };
            var response = await connection.AskAsync(request, token, version);
            return [.. response.Topics.Select(one => OutcomeOf(one.Name, one.ErrorCode, one.ErrorMessage))];
        }
    }

    /// <summary>Deletes topics.</summary>
    public Task<Outcome<string>[]> DeleteTopicsAsync(string[] topics, CancellationToken cancellationToken)
    {
        return ForEachAsync(topics, AskAsync, cancellationToken);

        async Task<Outcome<string>[]> AskAsync(string[] names, CancellationToken token)
        {
            var connection = await client.ControllerAsync(token);
            var version = connection.VersionOf<DeleteTopicsRequest>();
            var request = version >= FirstWithTopicStates
                ? new DeleteTopicsRequest { Topics = Array.ConvertAll(names, name => new DeleteTopicsRequest.DeleteTopicState { Name = name }) }
                : new DeleteTopicsRequest { TopicNames = names };
            request.TimeoutMs = TimeoutMs;
            var response = await connection.AskAsync(request, token, version);
            return [.. response.Responses.Select(one => OutcomeOf(one.Name ?? "", one.ErrorCode, one.ErrorMessage))];
        }
    }

    /// <summary>Adds partitions to topics.</summary>
    /// <param name="topics">The names of the topics.</param>
    /// <param name="count">The new total number of partitions of each topic.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public Task<Outcome<string>[]> CreatePartitionsAsync(
        string[] topics, int count, CancellationToken cancellationToken) => ForEachAsync(
        topics,
        client.ControllerAsync,
        names => new CreatePartitionsRequest
        {
            TimeoutMs = TimeoutMs,
            Topics = Array.ConvertAll(names, name =>
                new CreatePartitionsRequest.CreatePartitionsTopic { Name = name, Count = count, Assignments = null }),
        },
        (_, response) => response.Results.Select(topic => OutcomeOf(topic.Name, topic.ErrorCode, topic.ErrorMessage)),
        cancellationToken);

    private static CreateTopicsRequest.CreatableTopic WithoutDefaults(CreateTopicsRequest.CreatableTopic topic) => new()
    {
        Name = topic.Name,
        NumPartitions = topic.NumPartitions < 0 && topic.Assignments.Length == 0 ? 1 : topic.NumPartitions,
        ReplicationFactor = topic.ReplicationFactor < 0 && topic.Assignments.Length == 0 ? (short)1 : topic.ReplicationFactor,
        Assignments = topic.Assignments,
        Configs = topic.Configs,
    };
}
