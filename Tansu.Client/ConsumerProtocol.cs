using Tansu.Codec;

namespace Tansu.Client;

/// <summary>Reads the metadata and assignments that members of a classic consumer group exchange.</summary>
internal static class ConsumerProtocol
{
    /// <summary>Reads the partitions of an assignment; none if the bytes are not a consumer's assignment.</summary>
    public static IReadOnlyList<TopicPartition> ReadAssignment(ReadOnlyMemory<byte> bytes)
    {
        if (bytes.IsEmpty)
        {
            return [];
        }

        try
        {
            var partitions = new List<TopicPartition>();
            var reader = new KafkaReader(bytes);
            // Later versions only add fields after these.
            reader.ReadInt16();
            for (var topics = reader.ReadArrayCount(compact: false, elementBytes: 6); topics > 0; topics--)
            {
                var topic = reader.ReadString(compact: false);

                // A group's leader chooses these bytes, and a long name would be hashed for each partition.
                const int LongestTopicName = 249;
                if (topic.Length > LongestTopicName)
                {
                    return [];
                }

                for (var left = reader.ReadArrayCount(compact: false, elementBytes: 4); left > 0; left--)
                {
                    partitions.Add(new TopicPartition(topic, reader.ReadInt32()));
                }
            }

            return partitions;
        }
        catch (KafkaFormatException)
        {
            return [];
        }
    }

    /// <summary>Reads the topics of a subscription; none if the bytes are not a consumer's subscription.</summary>
    public static IReadOnlyList<string> ReadSubscription(ReadOnlyMemory<byte> bytes)
    {
        try
        {
            var topics = new List<string>();
            var reader = new KafkaReader(bytes);
            // Later versions only add fields after these.
            reader.ReadInt16();
            for (var left = reader.ReadArrayCount(compact: false, elementBytes: 2); left > 0; left--)
            {
                topics.Add(reader.ReadString(compact: false));
            }

            return topics;
        }
        catch (KafkaFormatException)
        {
            return [];
        }
    }
}
