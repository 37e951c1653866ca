namespace Tansu.Codec.Messages;

/// <summary>Reads a Metadata response topic by topic, since its objects take several times its bytes.</summary>
public static class MetadataReader
{
    /// <summary>The fewest bytes of a broker and of a topic.</summary>
    private const int LeastElementBytes = 8;

    /// <summary>Gives each topic to a visitor, and returns the response without topics.</summary>
    /// <exception cref="KafkaFormatException">The response is malformed.</exception>
    public static MetadataResponse Read(
        ref KafkaReader reader, short version, Action<MetadataResponse.MetadataResponseTopic> visit)
    {
        ArgumentNullException.ThrowIfNull(visit);
        var flexible = version >= MetadataResponse.FirstFlexibleVersion;
        var response = new MetadataResponse { ThrottleTimeMs = version >= 3 ? reader.ReadInt32() : 0 };
        var brokerCount = reader.ReadArrayCount(flexible, LeastElementBytes);
        response.Brokers = new MetadataResponse.MetadataResponseBroker[Math.Max(0, brokerCount)];
        for (var index = 0; index < brokerCount; index++)
        {
            response.Brokers[index] = MetadataResponse.MetadataResponseBroker.Read(ref reader, version);
        }

        response.ClusterId = version >= 2 ? reader.ReadNullableString(flexible) : null;
        response.ControllerId = version >= 1 ? reader.ReadInt32() : -1;
        for (var left = reader.ReadArrayCount(flexible, LeastElementBytes); left > 0; left--)
        {
            visit(MetadataResponse.MetadataResponseTopic.Read(ref reader, version));
        }

        if (version is >= 8 and <= 10)
        {
            response.ClusterAuthorizedOperations = reader.ReadInt32();
        }

        if (version >= 13)
        {
            response.ErrorCode = (ErrorCode)reader.ReadInt16();
        }

        if (flexible)
        {
            reader.SkipTags();
        }

        return response;
    }
}
