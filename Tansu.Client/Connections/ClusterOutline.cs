using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <summary>A topic with the number of its partitions, and of the first partition's replicas.</summary>
internal sealed record TopicOutline(string Name, Guid Id, bool IsInternal, int Partitions, int Replicas);

/// <summary>The brokers and all topics of a cluster, without an object for each of millions of partitions.</summary>
/// <param name="Brokers">The brokers and the controller.</param>
/// <param name="Topics">The topics, ordered by name.</param>
/// <param name="Leads">The number of partitions that each broker leads.</param>
internal sealed record ClusterOutline(ClusterMetadata Brokers, TopicOutline[] Topics, Dictionary<int, int> Leads)
{
    /// <summary>The number of all partitions.</summary>
    public int PartitionCount => Topics.Sum(static topic => topic.Partitions);

    /// <summary>The names of the topics, in order.</summary>
    public IEnumerable<string> TopicNames => Topics.Select(static topic => topic.Name);

    /// <summary>Lists the partitions of topics.</summary>
    public static IEnumerable<TopicPartition> PartitionsOf(IEnumerable<TopicOutline> topics) => topics.SelectMany(
        static topic => Enumerable.Range(0, topic.Partitions),
        static (topic, partition) => new TopicPartition(topic.Name, partition));

    /// <summary>Reads a Metadata response.</summary>
    /// <exception cref="KafkaFormatException">The response is malformed.</exception>
    /// <exception cref="KafkaClientException">The response has an error.</exception>
    public static ClusterOutline Read(ref KafkaReader reader, short version)
    {
        var topics = new List<TopicOutline>();
        var leads = new Dictionary<int, int>();
        var response = MetadataReader.Read(ref reader, version, topic =>
        {
            var replicas = topic.Partitions.FirstOrDefault()?.ReplicaNodes.Length ?? 0;
            topics.Add(new(topic.Name ?? "", topic.TopicId, topic.IsInternal, topic.Partitions.Length, replicas));
            foreach (var partition in topic.Partitions)
            {
                leads[partition.LeaderId] = leads.GetValueOrDefault(partition.LeaderId) + 1;
            }
        });
        KafkaError.ThrowIf(response.ErrorCode);
        return new(new(response), [.. topics.OrderBy(static topic => topic.Name, StringComparer.Ordinal)], leads);
    }
}
