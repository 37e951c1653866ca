using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Producing;

/// <summary>Builds and inspects whole Produce responses.</summary>
internal static class ProduceResponses
{
    /// <summary>Rejects every partition of a request with the same error.</summary>
    public static ProduceResponse RejectAll(ProduceRequest request, ErrorCode error, string message)
    {
        ProduceResponse.PartitionProduceResponse Reject(ProduceRequest.PartitionProduceData partition) => new()
        {
            Index = partition.Index,
            ErrorCode = error,
            ErrorMessage = message,
            BaseOffset = -1,
            LogAppendTimeMs = -1,
            LogStartOffset = -1,
        };
        var topics = Array.ConvertAll(request.TopicData, topic => new ProduceResponse.TopicProduceResponse
        {
            Name = topic.Name,
            TopicId = topic.TopicId,
            PartitionResponses = Array.ConvertAll(topic.PartitionData, Reject),
        });
        return new ProduceResponse { Responses = topics };
    }

    /// <summary>The error of the first partition that has one; null if none has.</summary>
    public static ErrorCode? FirstError(ProduceResponse response)
    {
        foreach (var topic in response.Responses)
        {
            foreach (var partition in topic.PartitionResponses)
            {
                if (partition.ErrorCode != ErrorCode.None)
                {
                    return partition.ErrorCode;
                }
            }
        }

        return null;
    }
}
