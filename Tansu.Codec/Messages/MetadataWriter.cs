using System.Buffers;

namespace Tansu.Codec.Messages;

/// <summary>Writes a Metadata response in two steps, so that many replies can share the bytes of its topics.</summary>
public static class MetadataWriter
{
    /// <summary>Writes topics one after the other, into memory that belongs to the garbage collector.</summary>
    public static ReadOnlySequence<byte> WriteTopics(IEnumerable<MetadataResponse.MetadataResponseTopic> topics, short version)
    {
        // The writer is not disposed, so its chunks never return to the pool.
        var writer = new KafkaWriter();
        foreach (var topic in topics)
        {
            topic.Write(writer, version);
        }

        return writer.Payload();
    }

    /// <summary>Writes a response with a number of written topics before its own. Their bytes are not copied.</summary>
    public static void Write(KafkaWriter writer, MetadataResponse response, ReadOnlySequence<byte> topics, int count, short version)
    {
        var flexible = version >= MetadataResponse.FirstFlexibleVersion;
        if (version >= 3)
        {
            writer.WriteInt32(response.ThrottleTimeMs);
        }

        writer.WriteCount(response.Brokers.Length, flexible);
        Array.ForEach(response.Brokers, broker => broker.Write(writer, version));
        if (version >= 2)
        {
            writer.WriteNullableString(response.ClusterId, flexible);
        }

        if (version >= 1)
        {
            writer.WriteInt32(response.ControllerId);
        }

        writer.WriteCount(count + response.Topics.Length, flexible);
        foreach (var piece in topics)
        {
            writer.WriteRaw(piece);
        }

        Array.ForEach(response.Topics, topic => topic.Write(writer, version));
        if (version is >= 8 and <= 10)
        {
            writer.WriteInt32(response.ClusterAuthorizedOperations);
        }

        if (version >= 13)
        {
            writer.WriteInt16((short)response.ErrorCode);
        }

        if (flexible)
        {
            writer.WriteUnsignedVarint(0);
        }
    }
}
