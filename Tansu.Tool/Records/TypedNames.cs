using Tansu.Client;
using Tansu.Codec;
using Tansu.Tool.Admin;

namespace Tansu.Tool.Records;

/// <summary>Looks up the topics and groups that the user typed. A new name may be mistyped, so it is told.</summary>
internal sealed class TypedNames(KafkaClient client, TextWriter errors)
{
    /// <summary>Lets the broker create a topic that does not exist, and says so.</summary>
    /// <exception cref="KafkaClientException">The broker does not create the topic, or does not answer.</exception>
    public async Task CreateIfNewTopicAsync(string topic, CancellationToken cancellationToken)
    {
        var before = await client.RetryAsync(token => client.MetadataAsync([topic], token), cancellationToken);
        if (before.Topics.GetValueOrDefault(topic)?.ErrorCode == ErrorCode.UnknownTopicOrPartition)
        {
            var count = (await client.CreatedTopicAsync(topic, cancellationToken)).Topic(topic).Partitions.Length;
            await errors.WriteLineAsync($"note: topic {topic} did not exist, and was created with {count} "
                + $"{(count == 1 ? "partition" : "partitions")}");
        }
    }

    /// <summary>Says so if a group does not exist, which the caller is about to use.</summary>
    /// <exception cref="KafkaClientException">No broker answers.</exception>
    public async Task TellIfNewGroupAsync(string group, CancellationToken cancellationToken)
    {
        try
        {
            await new KafkaAdmin(client).DescribeGroupAsync(group, cancellationToken);
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.GroupIdNotFound)
        {
            await errors.WriteLineAsync($"note: group {group} did not exist, and was created");
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            // Using the group reports the refusal, if it matters.
        }
    }

    /// <summary>Returns the wanted partitions of each topic, or all if none is wanted.</summary>
    /// <exception cref="KafkaClientException">A topic or partition does not exist.</exception>
    public async Task<List<TopicPartition>> PartitionsAsync(string[] topics, int[] wanted, CancellationToken cancellationToken)
    {
        var metadata = await client.RetryAsync(token => client.MetadataAsync(topics, token), cancellationToken);
        var partitions = new List<TopicPartition>();
        foreach (var topic in topics)
        {
            try
            {
                var known = metadata.PartitionsOf(topic);
                foreach (var partition in wanted.Length > 0 ? wanted : known)
                {
                    partitions.Add(partition < known.Length
                        ? new TopicPartition(topic, partition)
                        : throw new KafkaClientException($"topic {topic} has no partition {partition}", isRetriable: false));
                }
            }
            catch (KafkaClientException failure) when (failure.Error is { } error)
            {
                var hint = error.Code == ErrorCode.UnknownTopicOrPartition ? await NameHints.ForTopicAsync(client, topic, cancellationToken) : "";
                throw new KafkaClientException(error with { Message = $"topic {topic}: {error.Message}{hint}" });
            }
        }

        return partitions;
    }
}
