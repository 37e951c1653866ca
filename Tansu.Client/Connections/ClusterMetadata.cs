using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <summary>The content of a Metadata response: the brokers, the controller, and the requested topics.</summary>
internal sealed class ClusterMetadata
{
    private readonly Dictionary<int, BrokerAddress> _nodes = [];
    private readonly Dictionary<string, MetadataResponse.MetadataResponseTopic> _topics = new(StringComparer.Ordinal);

    /// <summary>Reads a response.</summary>
    public ClusterMetadata(MetadataResponse response)
    {
        ClusterId = response.ClusterId;
        ControllerId = response.ControllerId;
        foreach (var broker in response.Brokers)
        {
            _nodes[broker.NodeId] = new BrokerAddress(broker.Host, broker.Port);
        }

        foreach (var topic in response.Topics)
        {
            _topics[topic.Name ?? ""] = topic;
        }
    }

    /// <summary>The cluster id; null if the broker does not tell it.</summary>
    public string? ClusterId { get; }

    /// <summary>The controller, which gets requests about topics; -1 if there is none.</summary>
    public int ControllerId { get; }

    /// <summary>The address of each broker by its id.</summary>
    public IReadOnlyDictionary<int, BrokerAddress> Nodes => _nodes;

    /// <summary>The topics by name, also those with an error.</summary>
    public IReadOnlyDictionary<string, MetadataResponse.MetadataResponseTopic> Topics => _topics;

    /// <summary>Returns a topic, which must exist.</summary>
    /// <exception cref="KafkaClientException">The topic does not exist, or the client may not see it.</exception>
    public MetadataResponse.MetadataResponseTopic Topic(string name)
    {
        if (!_topics.TryGetValue(name, out var topic))
        {
            throw new KafkaClientException(new KafkaError(ErrorCode.UnknownTopicOrPartition));
        }

        KafkaError.ThrowIf(topic.ErrorCode);
        return topic;
    }

    /// <summary>The numbers of a topic's partitions, ascending.</summary>
    /// <exception cref="KafkaClientException">The topic does not exist, or the client may not see it.</exception>
    public int[] PartitionsOf(string topic)
    {
        var numbers = Array.ConvertAll(Topic(topic).Partitions, partition => partition.PartitionIndex);
        Array.Sort(numbers);
        return numbers;
    }

    /// <summary>The broker that leads a partition.</summary>
    /// <exception cref="KafkaClientException">
    /// The partition does not exist, or has no leader at the moment (retriable).
    /// </exception>
    public int LeaderOf(string topic, int partition)
    {
        // Most brokers list partitions in order. Searching for each of thousands would take their square.
        var all = Topic(topic).Partitions;
        var isInPlace = (uint)partition < (uint)all.Length && all[partition].PartitionIndex == partition;
        foreach (var candidate in all.AsSpan(isInPlace ? partition : 0))
        {
            if (candidate.PartitionIndex == partition)
            {
                return candidate.LeaderId >= 0 && _nodes.ContainsKey(candidate.LeaderId)
                    ? candidate.LeaderId
                    : throw new KafkaClientException(new KafkaError(ErrorCode.LeaderNotAvailable));
            }
        }

        throw new KafkaClientException(new KafkaError(ErrorCode.UnknownTopicOrPartition));
    }
}
