using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;

namespace Tansu.Tool.Admin;

/// <summary>Finds the partitions and offsets that a command names: all of them, or it throws.</summary>
internal sealed class PositionLookup(KafkaClient client)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Lists the partitions of topics.</summary>
    public async Task<SortedSet<TopicPartition>> PartitionsOfAsync(TopicScope[] topics, CancellationToken cancellationToken)
    {
        var names = Array.ConvertAll(topics, topic => topic.Topic);
        var metadata = await client.RetryAsync(token => client.MetadataAsync(names, token), cancellationToken);
        var partitions = new SortedSet<TopicPartition>(TopicPartition.InOrder);
        foreach (var scope in topics)
        {
            var known = Known(metadata, scope.Topic);
            foreach (var partition in scope.Partitions.Length == 0 ? known : scope.Partitions)
            {
                partitions.Add(Array.IndexOf(known, partition) >= 0
                    ? new TopicPartition(scope.Topic, partition)
                    : throw new KafkaClientException(new KafkaError(ErrorCode.UnknownTopicOrPartition, $"topic {scope.Topic} has no partition {partition}")));
            }
        }

        return partitions;
    }

    private static int[] Known(ClusterMetadata metadata, string topic)
    {
        try
        {
            return Array.ConvertAll(metadata.Topic(topic).Partitions, partition => partition.PartitionIndex);
        }
        catch (KafkaClientException failure) when (failure.Error is { } error)
        {
            throw new KafkaClientException(error with { Message = $"topic {topic}: {error.Message}" });
        }
    }

    /// <summary>Looks up the same kind of offset for several partitions.</summary>
    public async Task<Dictionary<TopicPartition, long>> OffsetsAsync(
        SortedSet<TopicPartition> partitions, long time, CancellationToken cancellationToken)
    {
        var answers = await _admin.ListOffsetsAsync(partitions, time, cancellationToken);
        var offsets = new Dictionary<TopicPartition, long>();
        foreach (var (partition, found) in answers)
        {
            offsets[partition] = found.Error is not { } failure
                ? found.Offset
                : throw new KafkaClientException(
                    failure with { Message = $"topic {partition.Topic}, partition {partition.Partition}: {failure.Message}" });
        }

        return offsets;
    }

    /// <summary>The time of a target, or null. Never negative: ListOffsets has other meanings for that.</summary>
    public long? TimeOf(ResetTarget target) => target switch
    {
        ResetTarget.ToTime to => Math.Max(0, to.timestampMs),
        ResetTarget.ByDuration by => Math.Max(0, client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds() - by.milliseconds),
        _ => null,
    };
}
